//! Keeps what several tasks report of a gossip pool in the order in which they have read it.

use std::sync::Arc;

use tokio::sync::Mutex;

/// A list of members replaces all that the agent knows. A list that arrived after newer news would therefore hide a member.
#[derive(Clone, Default)]
pub(crate) struct ReportOrder(Arc<Mutex<()>>);

impl ReportOrder {
    /// Reads something and delivers it, while no other task does.
    pub(super) async fn report<T>(&self, read: impl Future<Output = T>, deliver: impl FnOnce(T)) {
        let _turn = self.0.lock().await;
        deliver(read.await);
    }

    /// Reports a pool's list of members, unless the pool has stopped.
    ///
    /// A running pool lists at least itself. The empty list of a stopped pool would erase the members of its successor.
    pub(super) async fn report_list<T>(
        &self,
        read: impl Future<Output = Vec<T>>,
        deliver: impl FnOnce(Vec<T>),
    ) {
        let unless_stopped = |list: Vec<T>| {
            if !list.is_empty() {
                deliver(list);
            }
        };
        self.report(read, unless_stopped).await;
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::future::ready;

    use super::*;

    #[tokio::test]
    async fn a_slow_list_of_members_does_not_overwrite_a_later_join() {
        let (order, known) = (ReportOrder::default(), RefCell::new(Vec::new()));
        let slow_list = async {
            tokio::task::yield_now().await;
            vec!["first"]
        };
        tokio::join!(
            biased;
            order.report_list(slow_list, |list| *known.borrow_mut() = list),
            order.report(ready("second"), |joined| known.borrow_mut().push(joined)),
        );
        assert_eq!(known.into_inner(), ["first", "second"]);
    }

    #[tokio::test]
    async fn a_stopped_pool_does_not_erase_the_members_of_its_successor() {
        let (order, mut known) = (ReportOrder::default(), Vec::new());
        order.report_list(ready(vec!["successor"]), |list| known = list).await;
        order.report_list(ready(Vec::new()), |list| known = list).await;
        assert_eq!(known, ["successor"]);
    }
}
