//! Lets the Raft thread write a few small messages to their links itself.
//!
//! Waking a task from outside the runtime wakes two of its threads, which costs several times as much as the write. So a link's
//! writer is a future that both its task and the Raft thread can poll. The Raft thread encodes at most four messages for a link, and leaves a
//! large write to the task.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, Wake, Waker};

use futures_util::future::BoxFuture;
use futures_util::task::AtomicWaker;
use tokio::runtime::Handle;

/// Enough for the followers of five servers, and a reply. The tasks of further links are woken.
const LINKS_MAX: usize = 5;

thread_local! {
    /// The writers that were woken within [`then_write`].
    static WOKEN: RefCell<Option<Vec<Arc<Shared>>>> = const { RefCell::new(None) };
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
        if !WOKEN.try_with(|it| defer(&mut it.borrow_mut()).is_some()).unwrap_or(false) {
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

/// Runs a writer in the calling task, and offers it to [`then_write`].
pub(super) async fn share(writer: BoxFuture<'static, io::Result<()>>) -> io::Result<()> {
    let progress = Mutex::new(Progress::Running(writer));
    let owner =
        Owner(Arc::new(Shared { progress, task: AtomicWaker::new(), runtime: Handle::current() }));
    poll_fn(|cx| {
        owner.0.task.register(cx.waker());
        // A writer that has panicked is not polled again.
        let has_ended = owner.0.progress.lock().map_or(true, |mut it| owner.0.poll(&mut it));
        if has_ended { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
    match owner.take() {
        Progress::Ended(result) => result,
        Progress::Running(_) => Err(io::Error::other("the writer has panicked")),
    }
}

/// Wakes the tasks of the writers that a panic has left behind.
struct Scope;

impl Drop for Scope {
    fn drop(&mut self) {
        WOKEN.take().iter().flatten().for_each(|it| it.task.wake());
    }
}

/// Runs `queue`, and then the writers that it has woken, on this thread.
pub(super) fn then_write(queue: impl FnOnce()) {
    WOKEN.set(Some(Vec::new()));
    let _scope = Scope;
    queue();
    WOKEN.take().iter().flatten().for_each(Shared::write_here);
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
        let mut task = Box::pin(share(Box::pin(async move {
            while let Some(is_small) = queued.recv().await {
                take_turn().await;
                leave_unless(is_small).await;
                log.send(thread::current().id()).unwrap();
            }
            Ok(())
        })));
        assert!((&mut task).now_or_never().is_none());
        let other = thread::spawn(move || {
            then_write(move || are_small.iter().for_each(|it| queue.send(*it).unwrap()));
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
}
