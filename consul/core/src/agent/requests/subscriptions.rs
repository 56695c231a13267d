//! The server's side of a subscription.

use std::sync::Arc;

use bytes::Bytes;

use super::Requests;
use crate::acl::{Authorizer, RulesId};
use crate::agent::io::Feed;
use crate::api::{Cursor, DeltaCall, DeltaReply, QueryMeta};

impl Requests<'_> {
    fn source(&self) -> u64 {
        self.shared.process_id ^ self.shared.hello.cluster.unwrap_or(0)
    }

    fn misfits(&self, call: &DeltaCall, caller: &Authorizer) -> Vec<(usize, Option<RulesId>)> {
        if call.extract.as_ref().is_some_and(|it| it.failover.is_some()) {
            // The datacenter that stores the query has compared the rules.
            return Vec::new();
        }
        let others =
            call.tokens.iter().map(|token| Some(self.rights_without_lookup(token)?.rules_id()));
        let own = (!caller.is_unchecked()).then(|| caller.rules_id());
        [own]
            .into_iter()
            .chain(others)
            .enumerate()
            .filter(|(_, rules)| *rules != Some(call.rules))
            .collect()
    }

    /// Whether a subscriber has nothing to learn before the next change.
    pub(super) fn is_in_step(&self, call: &DeltaCall, caller: &Authorizer) -> bool {
        call.cursor().is_some_and(|Cursor(source, _)| source == self.source())
            && self.misfits(call, caller).is_empty()
    }

    pub(super) fn feed(&self, call: &DeltaCall, caller: Authorizer, meta: QueryMeta) -> Feed {
        let (store, source, misfits) =
            (Arc::clone(&self.shared.view.store), self.source(), self.misfits(call, &caller));
        let caller = misfits.first().is_none_or(|(at, _)| *at > 0).then_some(caller);
        let reply = DeltaReply {
            misfits,
            source,
            at: store.position(&call.subject),
            patches: Bytes::new(),
            checksum: None,
            is_filtered: None,
            meta: (meta != QueryMeta::LEADER).then_some(meta),
            waits: call.cursor().is_none_or(|it| it.0 != source).then(|| self.shared.waits()),
            extract: None,
            whole: None,
        };
        Feed {
            store,
            memo: Arc::clone(self.memo),
            subject: call.subject.clone(),
            since: call.since,
            caller,
            reply,
            extract: call.extract.clone().map(|it| (it, Arc::clone(&self.shared.datacenter))),
        }
    }
}
