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
