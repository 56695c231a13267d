//! What the simulator sees of views.

use std::sync::Arc;

use super::Views;
use crate::agent::io::ViewState;
use crate::agent::requests::progress::Confirmations;

impl Views {
    pub(in crate::agent) fn states(
        &self,
        confirmations: &Confirmations,
    ) -> impl Iterator<Item = (ViewState, bool)> {
        self.all.iter().filter_map(|(key, view)| {
            let (topic, rows) = (key.selector.local_subject()?.topic(), view.rows.as_ref()?);
            let (store, proof) = (Arc::clone(&rows.store), view.proof(confirmations));
            let state =
                ViewState { topic, source: rows.cursor().0, rules: key.rules, store, proof };
            Some((state, view.has_readers() || view.follower.is_some()))
        })
    }
}
