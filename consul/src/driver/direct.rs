//! Lets the thread that has run the server write a few small messages to their links itself.
//!
//! Waking a task from outside the runtime wakes two of its threads, which costs several times as much as the write. So a link's
//! writer is a future that both its task and another thread can poll. That thread encodes at most four messages for a link, and leaves a
//! large write to the task.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, Wake, Waker};
use std::{io, ptr};

use futures_util::future::BoxFuture;
use futures_util::task::AtomicWaker;
use tokio::runtime::Handle;

/// Enough for the followers of five servers, and a reply. The tasks of further links are woken.
const LINKS_MAX: usize = 5;

thread_local! {
    /// The writers that were woken within [`gather`].
    static WOKEN: RefCell<Option<Vec<Arc<Shared>>>> = const { RefCell::new(None) };
    /// The writer whose task is polling its reader on this thread. It is only compared.
    static UP_NEXT: Cell<*const Shared> = const { Cell::new(ptr::null()) };
    /// While a writer is polled outside its task: whether it may still begin a write.
    static HAS_TURN: Cell<Option<bool>> = const { Cell::new(None) };
}

enum Progress {
    Running(BoxFuture<'static, io::Result<()>>),
    Ended(io::Result<()>),
}

struct Shared {
    progress: Mutex<Progress>,
    task: AtomicWaker,
    runtime: Handle,
}

impl Wake for Shared {
    fn wake(self: Arc<Self>) {
        let defer = |woken: &mut Option<Vec<Arc<Self>>>| {
            woken.as_mut().filter(|it| it.len() < LINKS_MAX).map(|it| it.push(Arc::clone(&self)))
        };
        // A thread that is ending may wake too.
        let is_deferred =
            WOKEN.try_with(|it| defer(&mut it.borrow_mut()).is_some()).unwrap_or(false);
        // A task that wakes itself makes Tokio wake a second thread.
        if !is_deferred && UP_NEXT.get() != Arc::as_ptr(&self) {
            self.task.wake();
        }
    }
}

impl Shared {
    /// Returns whether the writer has ended.
    fn poll(self: &Arc<Self>, progress: &mut Progress) -> bool {
        let waker = Waker::from(Arc::clone(self));
        if let Progress::Running(writer) = progress
            && let Poll::Ready(result) = writer.as_mut().poll(&mut Context::from_waker(&waker))
        {
            *progress = Progress::Ended(result);
        }
        matches!(progress, Progress::Ended(_))
    }

    fn write_here(self: &Arc<Self>) {
        let _runtime = self.runtime.enter();
        HAS_TURN.set(Some(true));
        // A panic poisons the writer, which ends its link and not the server.
        let waits = catch_unwind(AssertUnwindSafe(|| {
            self.progress.try_lock().is_ok_and(|mut progress| !self.poll(&mut progress))
        }));
        HAS_TURN.set(None);
        if !waits.unwrap_or(false) {
            self.task.wake();
        }
    }
}

/// The task's hold on a writer. The writer holds its own waker, so it must be dropped explicitly.
struct Owner(Arc<Shared>);

impl Owner {
    fn take(&self) -> Progress {
        let mut progress = self.0.progress.lock().unwrap_or_else(PoisonError::into_inner);
        std::mem::replace(&mut progress, Progress::Ended(Ok(())))
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        self.take();
    }
}

/// Ends the time in which a writer needs no wake-up, also after a panic.
struct UpNext;

impl Drop for UpNext {
    fn drop(&mut self) {
        UP_NEXT.set(ptr::null());
    }
}

/// Runs the two halves of a link in the calling task until one of them ends, and offers the writer to [`gather`].
pub(super) async fn run(
    reader: impl Future<Output = io::Result<()>>,
    writer: BoxFuture<'static, io::Result<()>>,
) -> io::Result<()> {
    let (mut reader, progress) = (pin!(reader), Mutex::new(Progress::Running(writer)));
    let owner =
        Owner(Arc::new(Shared { progress, task: AtomicWaker::new(), runtime: Handle::current() }));
    poll_fn(|cx| {
        owner.0.task.register(cx.waker());
        UP_NEXT.set(Arc::as_ptr(&owner.0));
        let up_next = UpNext;
        if let Poll::Ready(result) = reader.as_mut().poll(cx) {
            return Poll::Ready(result);
        }
        drop(up_next);
        // A writer that has panicked is not polled again.
        if owner.0.progress.lock().is_ok_and(|mut it| !owner.0.poll(&mut it)) {
            return Poll::Pending;
        }
        Poll::Ready(match owner.take() {
            Progress::Ended(result) => result,
            Progress::Running(_) => Err(io::Error::other("the writer has panicked")),
        })
    })
    .await
}

/// Writers that have something to write, and whose tasks were not woken. Dropping this wakes the tasks.
#[derive(Default)]
pub(super) struct Woken(Vec<Arc<Shared>>);

impl Woken {
    pub(super) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Runs the writers on this thread.
    pub(super) fn write(mut self) {
        self.0.drain(..).for_each(|it| it.write_here());
    }
}

impl Drop for Woken {
    fn drop(&mut self) {
        self.0.iter().for_each(|it| it.task.wake());
    }
}

/// Wakes the tasks of the writers that a panic has left behind.
struct Scope;

impl Drop for Scope {
    fn drop(&mut self) {
        drop(WOKEN.take().map(Woken));
    }
}

/// Runs `queue`, and returns the writers that it has woken.
pub(super) fn gather(queue: impl FnOnce()) -> Woken {
    WOKEN.set(Some(Vec::new()));
    let _scope = Scope;
    queue();
    Woken(WOKEN.take().unwrap_or_default())
}

/// A writer calls this before a write. Outside its task, it gets one turn.
pub(super) async fn take_turn() {
    leave_unless(HAS_TURN.get() == Some(true)).await;
    HAS_TURN.set(HAS_TURN.get().map(|_| false));
}

/// Goes on in the writer's task, unless what follows is small.
pub(super) async fn leave_unless(is_small: bool) {
    poll_fn(|cx| {
        if is_small || HAS_TURN.get().is_none() {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "a test may stop at what must not happen")]

    use std::thread;

    use futures_util::FutureExt as _;
    use tokio::sync::mpsc;

    use super::*;

    /// Queues writes from another thread, and returns for each whether that thread has made it.
    async fn written_directly(are_small: &'static [bool]) -> Vec<bool> {
        let ((queue, mut queued), (log, logged)) =
            (mpsc::unbounded_channel(), std::sync::mpsc::channel());
        let mut task = Box::pin(run(
            std::future::pending(),
            Box::pin(async move {
                while let Some(is_small) = queued.recv().await {
                    take_turn().await;
                    leave_unless(is_small).await;
                    log.send(thread::current().id()).unwrap();
                }
                Ok(())
            }),
        ));
        assert!((&mut task).now_or_never().is_none());
        let other = thread::spawn(move || {
            gather(move || are_small.iter().for_each(|it| queue.send(*it).unwrap())).write();
        });
        let id = other.thread().id();
        other.join().unwrap();
        task.await.unwrap();
        logged.iter().map(|it| it == id).collect()
    }

    #[tokio::test]
    async fn another_thread_makes_one_small_write_and_leaves_the_rest_to_the_task() {
        assert_eq!(written_directly(&[true]).await, [true]);
        assert_eq!(written_directly(&[true, true, true]).await, [true, false, false]);
        assert_eq!(written_directly(&[false, true]).await, [false, false]);
    }

    #[tokio::test]
    async fn what_a_reader_queues_is_written_in_the_same_turn_without_a_wake_up() {
        struct Unexpected;
        impl Wake for Unexpected {
            fn wake(self: Arc<Self>) {
                panic!("the task has woken itself");
            }
        }
        let ((queue, mut queued), (log, logged)) =
            (mpsc::unbounded_channel(), std::sync::mpsc::channel());
        let reader = poll_fn(|_| queue.send(()).map_or(Poll::Ready(Ok(())), |()| Poll::Pending));
        let writer = Box::pin(async move {
            loop {
                log.send(queued.recv().await).unwrap();
            }
        });
        let (mut task, waker) = (pin!(run(reader, writer)), Waker::from(Arc::new(Unexpected)));
        for _ in 0..3 {
            assert!(task.as_mut().poll(&mut Context::from_waker(&waker)).is_pending());
            assert_eq!(logged.try_iter().count(), 1);
        }
    }
}
