//! Returns freed memory to the operating system.

/// Releases the free pages in the middle of glibc's heaps, which `free` keeps resident. Each heap is locked meanwhile, so other
/// threads can wait for some tens of milliseconds. With another C library this does nothing.
pub fn release_free_pages() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    {
        // SAFETY: this is the signature in `malloc.h`. The function takes no pointer, and any thread may call it at any time.
        unsafe extern "C" {
            safe fn malloc_trim(pad: usize) -> core::ffi::c_int;
        }
        malloc_trim(0);
    }
}

/// Makes glibc map each buffer of a mebibyte or more by itself, and unmap it when it is freed. Call this before threads start.
///
/// By default, glibc serves buffers of up to 32 MiB from the heap of each thread once the process has freed one of that size. There
/// a buffer that grows is copied, and the free end of such a heap stays resident even after [`release_free_pages`]. That is faster,
/// but it can cost a process 64 MiB for each thread. With another C library this does nothing.
pub fn map_large_buffers() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    {
        use core::ffi::c_int;

        const M_TRIM_THRESHOLD: c_int = -1;
        const M_MMAP_THRESHOLD: c_int = -3;
        // SAFETY: this is the signature in `malloc.h`. The function takes no pointer, and ignores a value that is out of range.
        unsafe extern "C" {
            safe fn mallopt(parameter: c_int, value: c_int) -> c_int;
        }
        mallopt(M_MMAP_THRESHOLD, 1 << 20);
        // This is glibc's own ratio. At the initial 128 KiB, each medium buffer would make its heap grow and shrink.
        mallopt(M_TRIM_THRESHOLD, 2 << 20);
    }
}
