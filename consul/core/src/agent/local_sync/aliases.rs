//! With ACLs, each alias check reads its target with its own token.

use std::collections::BTreeSet;

use uwasa_core::time::{Instant, SECOND};

use super::LocalSync;
use crate::acl::{Authorizer, DefaultPolicy, Denied, Identity, Subject};
use crate::agent::io::{ClusterError, Response};
use crate::agent::requests::Purpose;
use crate::agent::shared::Timer;
use crate::http::TokenKind;
use crate::local::{AliasRead, Reader};
use crate::rpc::{Credential, ResolveCall, RpcRequest, RpcResponse};
use crate::store::{Snapshot, Store};

const INTERVAL: u64 = 2 * SECOND;

#[derive(Default)]
pub(super) struct Rounds {
    next: Option<Instant>,
    /// The reads that are under way, and whether each is of other nodes.
    pending: BTreeSet<(Reader, bool)>,
}

impl LocalSync<'_> {
    pub(super) fn schedule_aliases(&mut self) {
        if self.shared.local.has_judged_aliases() {
            let next = self.aliases.next.map_or(self.now, |next| next.max(self.now));
            self.shared.timers.advance(Timer::Aliases, next);
        }
    }

    /// Fetches the rows of other nodes for each token. For targets on this node its rights will do, which are cached.
    pub(in crate::agent) fn read_aliases(&mut self) {
        self.aliases.next = Some(self.now.plus_nanos(INTERVAL));
        self.schedule_aliases();
        for read in self.shared.local.alias_reads() {
            if !self.aliases.pending.insert(read.key()) {
                continue;
            }
            let credential = match &read.reader {
                Reader::Token(token) => Credential::Token(token.clone()),
                Reader::Default => self.shared.credential(TokenKind::Default),
                // The author of the files also chooses the agent's token.
                Reader::File if self.shared.gate.token(TokenKind::Registration).is_empty() => {
                    self.shared.own_credential()
                }
                Reader::File => self.shared.credential(TokenKind::Registration),
            };
            let request = if read.is_remote {
                RpcRequest::Nodes(read.nodes())
            } else {
                RpcRequest::Resolve(ResolveCall::for_agent())
            };
            self.requests().submit_as(Purpose::Aliases(Box::new(read)), request, credential);
        }
    }

    pub(in crate::agent) fn on_alias_read(
        &mut self,
        read: AliasRead,
        result: Result<Response, ClusterError>,
    ) {
        self.aliases.pending.remove(&read.key());
        let found = result.and_then(|response| match response.render() {
            RpcResponse::Nodes(bytes) => {
                let snapshot = Snapshot::decode(&bytes)?;
                let index = snapshot.index;
                Ok((snapshot.store(index), None))
            }
            RpcResponse::Identity(identity) => Ok((Store::default(), identity.map(|it| *it))),
            response => Err(ClusterError::of_response(response)),
        });
        let (rows, identity) = match found {
            Ok(found) => found,
            Err(ClusterError::Denied(Denied::UnknownToken)) => (
                Store::default(),
                Some(Identity::without_rules(Subject::Unchecked, DefaultPolicy::Deny)),
            ),
            // An outage of the servers says nothing about the target.
            Err(_) => return,
        };
        if read.is_remote {
            self.shared.local.follow_rows(read, &rows, self.now);
        } else {
            self.shared.local.follow_rights(
                read,
                identity.map(Authorizer::from).unwrap_or_default(),
                self.now,
            );
        }
        self.after_local_change();
    }
}
