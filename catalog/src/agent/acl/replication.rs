//! The leader of a secondary datacenter follows the ACL objects of the primary with a blocking query.

use std::collections::BTreeSet;

use serde_json::json;
use uwasa_core::collections::Order as _;
use uwasa_core::time::{MILLISECOND, SECOND};

use crate::acl::{ANONYMOUS, Kind, Object, format_time};
use crate::agent::task::{Origin, Purpose};
use crate::agent::timers::Timer;
use crate::agent::{Agent, ClusterError, Response};
use crate::api::{self, AclCopy, AclRead, Body, Consistency, Format, Operation, Query, Read};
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
const NEVER: &str = "0001-01-01T00:00:00Z";

#[derive(Default)]
pub(super) struct Replication {
    /// Changes with each leadership and restore, so that an earlier round is not continued.
    run: u64,
    /// The primary's index up to which everything is copied, and the one that `pending` leads to.
    index: u64,
    next_index: u64,
    /// The entries of this round that are not proposed yet, the last first.
    pending: Vec<AclChange>,
    /// An entry with templated policies is proposed, or has failed, as it does while a server of this datacenter is older.
    /// The next round then asks for synthetic policies, so that other changes still arrive.
    has_unstored_templates: bool,
    /// Times since 1970, in nanoseconds.
    last_success: Option<u64>,
    last_error: Option<u64>,
    /// Empty after a success.
    error: String,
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
    // A synthetic policy stays until the templated one has replaced it.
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

impl Agent {
    pub(super) fn restart_replication(&mut self) {
        self.acl.replication =
            Replication { run: self.acl.replication.run + 1, ..Replication::default() };
        if self.acl.gate.primary().is_some() {
            self.set_timer(Timer::Replicate, 0);
        }
    }

    /// Makes the next round a full copy, and ends the wait for an index that the primary may never reach.
    pub(super) fn replicate_all(&mut self) {
        self.acl.replication.next_index = 0;
        if std::mem::take(&mut self.acl.replication.index) == 0 {
            return;
        }
        let run = self.acl.replication.run;
        for id in self
            .tasks
            .select(|task| matches!(task.origin, Origin::Own(Purpose::Copy(it)) if it == run))
        {
            self.cancel(id);
            self.set_timer(Timer::Replicate, 0);
        }
    }

    /// Begins a round.
    pub(in crate::agent) fn replicate(&mut self) {
        let Some(primary) = self.acl.gate.primary().filter(|_| self.is_leader()) else { return };
        let Replication { run, index, has_unstored_templates, .. } = self.acl.replication;
        let read = AclRead::Copy {
            since: index,
            with_tokens: self.acl.gate.settings.replicates_tokens,
            with_templates: !has_unstored_templates,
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
        self.submit_as(
            Purpose::Copy(run),
            RpcRequest::Api(request),
            self.credential(TokenKind::Replication),
        );
    }

    pub(in crate::agent) fn on_copy(&mut self, run: u64, result: Result<Response, ClusterError>) {
        if run != self.acl.replication.run {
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
            .is_ok_and(|(copy, _): &(AclCopy, _)| !copy.completes(self.view.store.acls()))
            && !self.settings.mutant.is(Mutant::PrimaryRebuiltAcls)
        {
            self.acl.replication.index = 0;
            return self.set_timer(Timer::Replicate, PAUSE);
        }
        let result = copy.map(|(copy, index)| {
            let mut pending =
                changes(self.view.store.acls(), copy, self.acl.gate.settings.replicates_tokens);
            pending.reverse();
            (self.acl.replication.pending, self.acl.replication.next_index) = (pending, index);
        });
        self.on_copied(run, result);
    }

    /// A step of a round has ended.
    pub(in crate::agent) fn on_copied(&mut self, run: u64, result: Result<(), ClusterError>) {
        let (now, state) = (self.wall_nanos(), &mut self.acl.replication);
        if run != state.run {
            return;
        }
        if let Err(error) = result {
            // Until the WAN pool is joined, there is no path.
            let is_expected = matches!(error, ClusterError::NoPath)
                && self.now.nanos_since(self.started) < 10 * SECOND;
            if !is_expected && std::mem::replace(&mut state.error, error.to_string()) != state.error
            {
                tracing::warn!(target: "agent", "ACL replication has failed: {error}; see primary_datacenter and acl.tokens.replication");
            }
            state.last_error = Some(now);
            return self.set_timer(Timer::Replicate, RETRY_INTERVAL);
        }
        state.has_unstored_templates = state.pending.last().is_some_and(AclChange::has_templates);
        if let Some(change) = state.pending.pop() {
            return self.propose_own(Purpose::Copied(run), change);
        }
        (state.index, state.last_success, state.error) =
            (state.next_index, Some(now), String::new());
        self.set_timer(Timer::Replicate, PAUSE);
    }

    /// `GET /v1/acl/replication`.
    pub(in crate::agent) fn replication_status(&self, format: Format<'_>) -> Body {
        let (state, primary) = (&self.acl.replication, self.acl.gate.primary());
        let with_tokens = self.acl.gate.settings.replicates_tokens;
        let time = |at: Option<u64>| at.map_or(NEVER.to_owned(), format_time);
        format.json(&json!({
            "Enabled": primary.is_some(), "Running": primary.is_some(), "SourceDatacenter": primary.unwrap_or_default(),
            "ReplicationType": primary.map_or("", |_| if with_tokens { "tokens" } else { "policies" }),
            "ReplicatedIndex": state.index, "ReplicatedRoleIndex": state.index,
            "ReplicatedTokenIndex": if with_tokens { state.index } else { 0 },
            "LastSuccess": time(state.last_success), "LastError": time(state.last_error), "LastErrorMessage": state.error,
        }))
    }
}
