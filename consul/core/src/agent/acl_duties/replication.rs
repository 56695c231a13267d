//! The leader of a secondary datacenter follows the ACL objects of the primary with a blocking query.

use std::collections::BTreeSet;

use uwasa_core::collections::Order as _;
use uwasa_core::time::{MILLISECOND, SECOND};

use super::AclDuties;
use crate::acl::{ANONYMOUS, Kind, Object};
use crate::agent::io::{ClusterError, Response};
use crate::agent::requests::{Origin, Purpose, ReplicationStatus};
use crate::agent::shared::Timer;
use crate::api::{self, AclCopy, AclRead, Body, Consistency, Operation, Query, Read};
use crate::entry::{self, AclChange};
use crate::http::TokenKind;
use crate::mutant::Mutant;
use crate::rpc::RpcRequest;
use crate::store::Acls;

/// The pause between two rounds, which bounds what a stream of changes costs the primary.
const PAUSE: u64 = 250 * MILLISECOND;
const RETRY_INTERVAL: u64 = SECOND;
/// How long a round blocks, in nanoseconds.
const WAIT: i64 = 60_000_000_000;
/// Encoded bytes of one log entry. Its last object may exceed this.
const BATCH_BYTES: usize = 512 << 10;
/// Most removals of one log entry.
const REMOVALS_MAX: usize = 8_192;

/// The round of replication that is under way.
#[derive(Default)]
pub(in crate::agent) struct Replication {
    /// Changes with each leadership and restore, so that an earlier round is not continued.
    run: u64,
    /// The primary's index that `pending` leads to.
    next_index: u64,
    /// The entries of this round that are not proposed yet, the last first.
    pending: Vec<AclChange>,
}

fn is_stored(acls: &Acls, object: &Object) -> bool {
    match object {
        Object::Policy(policy) => {
            acls.policies.get(policy.id).is_some_and(|row| row.object == *policy)
        }
        Object::Role(role) => acls.roles.get(role.id).is_some_and(|row| row.object == *role),
        Object::Token(token) if token.accessor == ANONYMOUS && !acls.has_copied_tokens() => false,
        Object::Token(token) => acls.token(token.accessor).is_some_and(|row| row.object == *token),
    }
}

/// The entries that make `acls` equal to the primary's. Removals come first, so that a revocation waits for nothing.
fn changes(
    acls: &Acls,
    AclCopy { mut changed, all, .. }: AclCopy,
    with_tokens: bool,
) -> Vec<AclChange> {
    let all = BTreeSet::from_iter(all);
    let policies = acls.policies.all().map(|row| (Kind::Policy, row.object.id));
    let roles = acls.roles.all().map(|row| (Kind::Role, row.object.id));
    // Copies that are no longer kept current would come back to life with `enable_token_replication`.
    let is_copy = |accessor| with_tokens || accessor != ANONYMOUS && acls.has_copied_tokens();
    let tokens =
        acls.all_tokens().filter(|row| !row.object.is_local && is_copy(row.object.accessor));
    let own = tokens.map(|row| (Kind::Token, row.object.accessor)).chain(roles).chain(policies);
    // Releases up to 0.1.7 sent a secondary datacenter synthetic policies while it could not store templated ones. Such a policy
    // stays until the templated one has replaced it.
    let (synthetic, gone): (Vec<_>, Vec<_>) =
        own.filter(|key| !all.contains(key)).partition(|(kind, id)| {
            *kind == Kind::Policy
                && acls.policies.get(*id).is_some_and(|row| row.object.is_synthetic())
        });
    let removal = |keys: &[_]| AclChange::Replace(keys.to_vec(), Vec::new());
    let mut entries: Vec<_> = gone.chunks(REMOVALS_MAX).map(removal).collect();
    changed.retain(|object| !is_stored(acls, object));
    // The anonymous token marks a complete copy.
    changed.order_by_key(|object| object.key() == (Kind::Token, ANONYMOUS));
    let (mut batch, mut bytes) = (Vec::new(), Vec::new());
    for object in changed {
        entry::encode(&object, &mut bytes);
        batch.push(object);
        if bytes.len() >= BATCH_BYTES {
            entries.push(AclChange::Replace(Vec::new(), std::mem::take(&mut batch)));
            bytes.clear();
        }
    }
    entries.extend((!batch.is_empty()).then(|| AclChange::Replace(Vec::new(), batch)));
    entries.extend(synthetic.chunks(REMOVALS_MAX).map(removal));
    entries
}

impl AclDuties<'_> {
    pub(super) fn restart_replication(&mut self) {
        self.requests.acl.replication = ReplicationStatus::default();
        *self.replication = Replication { run: self.replication.run + 1, ..Replication::default() };
        if self.shared.gate.primary().is_some() {
            self.shared.set_timer(Timer::Replicate, 0);
        }
    }

    /// Makes the next round a full copy, and ends the wait for an index that the primary may never reach.
    pub(super) fn replicate_all(&mut self) {
        self.replication.next_index = 0;
        if std::mem::take(&mut self.requests.acl.replication.index) == 0 {
            return;
        }
        let run = self.replication.run;
        for id in self
            .requests
            .tasks
            .select(|task| matches!(task.origin, Origin::Own(Purpose::Copy(it)) if it == run))
        {
            self.requests().cancel(id);
            self.shared.set_timer(Timer::Replicate, 0);
        }
    }

    /// Begins a round.
    pub(in crate::agent) fn replicate(&mut self) {
        let Some(primary) = self.shared.gate.primary().filter(|_| self.shared.is_leader()) else {
            return;
        };
        let run = self.replication.run;
        let index = self.requests.acl.replication.index;
        let read = AclRead::Copy {
            since: index,
            with_tokens: self.shared.gate.settings.replicates_tokens,
        };
        let (query, consistency) = (Query::Acl(Box::new(read)), Consistency::Leader);
        let read = Read {
            query,
            index,
            wait: WAIT,
            consistency,
            max_stale: None,
            cached: false,
            has_default_wait: false,
            is_repeated: false,
            as_pem: false,
        };
        let mut request = api::Request::new(Operation::Read(read));
        (request.datacenter, request.is_for_primary) = (primary.to_owned(), true);
        let credential = self.shared.credential(TokenKind::Replication);
        self.requests().submit_as(Purpose::Copy(run), RpcRequest::Api(request), credential);
    }

    pub(in crate::agent) fn on_copy(&mut self, run: u64, result: Result<Response, ClusterError>) {
        if run != self.replication.run {
            return;
        }
        let copy = result.and_then(|response| {
            let reply = response.render().into_reply().ok_or(ClusterError::UnexpectedResponse)?;
            match (reply.result, reply.read) {
                (Ok(Body::Value(bytes)), Some((index, _))) => Ok((entry::decode(&bytes)?, index)),
                (Err(error), _) => Err(ClusterError::Remote(error.to_string())),
                _ => Err(ClusterError::UnexpectedResponse),
            }
        });
        if copy
            .as_ref()
            .is_ok_and(|(copy, _): &(AclCopy, _)| !copy.completes(self.shared.view.store.acls()))
            && !self.shared.settings.mutant.is(Mutant::PrimaryRebuiltAcls)
        {
            self.requests.acl.replication.index = 0;
            return self.shared.set_timer(Timer::Replicate, PAUSE);
        }
        let result = copy.map(|(copy, index)| {
            let mut pending = changes(
                self.shared.view.store.acls(),
                copy,
                self.shared.gate.settings.replicates_tokens,
            );
            pending.reverse();
            (self.replication.pending, self.replication.next_index) = (pending, index);
        });
        self.on_copied(run, result);
    }

    /// A step of a round has ended.
    pub(in crate::agent) fn on_copied(&mut self, run: u64, result: Result<(), ClusterError>) {
        let (now, state) = (self.shared.wall_nanos(), &mut *self.replication);
        let status = &mut self.requests.acl.replication;
        if run != state.run {
            return;
        }
        if let Err(error) = result {
            // Until the WAN pool is joined, there is no path.
            let is_expected = matches!(error, ClusterError::NoPath)
                && self.shared.now.nanos_since(self.shared.started) < 10 * SECOND;
            if !is_expected
                && std::mem::replace(&mut status.error, error.to_string()) != status.error
            {
                tracing::warn!(target: "agent", "ACL replication has failed: {error}; see primary_datacenter and acl.tokens.replication");
            }
            status.last_error = Some(now);
            return self.shared.set_timer(Timer::Replicate, RETRY_INTERVAL);
        }
        if let Some(change) = state.pending.pop() {
            return self.requests().propose_own(Purpose::Copied(run), change);
        }
        (status.index, status.last_success, status.error) =
            (state.next_index, Some(now), String::new());
        self.shared.set_timer(Timer::Replicate, PAUSE);
    }
}
