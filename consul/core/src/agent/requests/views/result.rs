//! Applies the result of a fetch, and continues the readers of its view.

use std::collections::BTreeMap;
use std::sync::Arc;

use uwasa_core::time::MILLISECOND;

use super::fetch::Fetch;
use super::key::ViewKey;
use super::reader::Reader;
use super::rows::Rows;
use super::{Context, Exit, TICK, Views};
use crate::acl::{Authorizer, RulesId, Secret};
use crate::agent::io::{ClusterError, Proof, Response};
use crate::api::{DeltaReply, Error, Impact, Reply};
use crate::headroom::NoMemory;
use crate::rpc::RpcResponse;
use crate::server::Failed;
use crate::store::{Store, Subject, Watched};

/// An extract is computed and sent whole. So the next fetch waits this long, and a millisecond for each row, up to a tick.
const EXTRACT_PAUSE: u64 = 50 * MILLISECOND;

/// The rules that a server has found for each token of a fetch.
type Verdicts = BTreeMap<Secret, Option<RulesId>>;

impl Views {
    /// The fetch of this round has ended.
    pub(in crate::agent) fn on_result(
        &mut self,
        key: &Arc<ViewKey>,
        round: u64,
        result: Result<Response, ClusterError>,
        cx: &mut Context<'_>,
    ) {
        let Some(view) = self.all.get_mut(key) else { return };
        let Some(fetch) = view.settle_proof(cx).take_if(|fetch| fetch.round == round) else {
            return;
        };
        view.backs_off = false;
        self.unsettled.insert(Arc::clone(key));
        if result.is_ok() {
            self.extend_holds(key, &fetch, cx);
        }
        match result.map(Response::render) {
            Ok(RpcResponse::Delta(reply)) => return self.on_rows(key, &fetch, &reply, cx),
            Ok(
                RpcResponse::Outdated
                | RpcResponse::Api(Reply { result: Err(Error::TooLarge(_)), .. }),
            ) => self.give_up(key, fetch.is_followed, cx),
            Ok(RpcResponse::Api(Reply { result: Err(Error::Busy(text)), .. })) => {
                self.on_busy(key, &fetch, &text, cx)
            }
            // Or the same large snapshot would be sent again every second.
            Ok(RpcResponse::Api(Reply { result: Err(error), .. })) if error == NoMemory.into() => {
                self.give_up(key, fetch.is_followed, cx)
            }
            Ok(RpcResponse::Api(Reply { result: Err(Error::Failed(_)), .. })) => {
                self.on_failure(key, &fetch, false, cx)
            }
            Err(error) if error.is_outdated() => self.give_up(key, fetch.is_followed, cx),
            Ok(_) | Err(ClusterError::Denied(_) | ClusterError::Local(Failed::LacksAcls(_))) => {
                self.on_refusal(key, &fetch, cx)
            }
            Err(error) => self.on_failure(key, &fetch, error.is_unavailable(), cx),
        }
        // Or a mistyped datacenter, and each new name in an outage, would be asked for again and again.
        if self.all.get(key).is_some_and(|it| it.rows.is_none() && !it.has_readers()) {
            self.close(key, cx);
        }
    }

    fn on_rows(
        &mut self,
        key: &Arc<ViewKey>,
        fetch: &Fetch,
        reply: &DeltaReply,
        cx: &mut Context<'_>,
    ) {
        self.waits = reply.waits.filter(|_| key.selector.datacenter.is_empty()).or(self.waits);
        let mut verdicts = Verdicts::new();
        verdicts.extend(fetch.tokens.iter().map(|token| (token.clone(), Some(key.rules))));
        verdicts.extend(
            reply
                .misfits
                .iter()
                .filter_map(|(at, rules)| Some((fetch.tokens.get(*at)?.clone(), *rules))),
        );
        match reply.misfits.first() {
            Some((_, rules)) if key.selector.token.is_some() => {
                return self.change_rules(key, *rules, cx);
            }
            Some((0, _)) => return self.move_misfits(key, &verdicts, cx),
            Some(_) => self.move_misfits(key, &verdicts, cx),
            None => {}
        }
        let base = self.rows(key).filter(|_| fetch.has_cursor);
        if fetch.has_cursor && base.is_none() {
            return;
        }
        let after = Rows::after(base, &key.selector.shape, reply, cx.settings);
        let Some(view) = self.all.get_mut(key) else { return };
        match after {
            None if fetch.has_cursor => {
                view.needs_snapshot = true;
                // A recheck is repeated at once.
                view.recheck.iter_mut().for_each(|it| it.last = view.used_at);
            }
            None => self.give_up(key, fetch.is_followed, cx),
            Some((rows, changes)) => {
                let index = rows.store.modify_index();
                // What has confirmed the former rows holds only for newer ones.
                if view.rows.as_ref().is_none_or(|it| it.store.modify_index() > index) {
                    view.proof = Proof::NONE;
                }
                view.proof.improve(Proof {
                    at: fetch.sent(),
                    lag: rows.meta.last_contact.saturating_mul(MILLISECOND),
                });
                let pause = rows
                    .extract
                    .as_ref()
                    .map_or(0, |it| it.cost.saturating_mul(MILLISECOND).clamp(EXTRACT_PAUSE, TICK));
                (view.resumes, view.needs_reply, view.needs_snapshot) =
                    (cx.now.plus_nanos(pause), false, false);
                view.follower.iter_mut().for_each(|it| it.has_fetched = true);
                // Any registration wakes a reverse lookup, and makes its server scan the catalog.
                let is_too_costly = rows.extract.is_some() && view.is_idle(cx.now)
                    || key.selector.shape.is_reverse_lookup()
                        && (fetch.blocks || !view.was_read_again());
                self.install(key, (fetch, &verdicts), rows, &changes, cx);
                if let Some(view) =
                    self.all.get_mut(key).filter(|it| is_too_costly && !it.has_readers())
                {
                    view.unfollow(key, cx.now);
                }
            }
        }
    }

    fn install(
        &mut self,
        key: &Arc<ViewKey>,
        (fetch, verdicts): (&Fetch, &Verdicts),
        rows: Rows,
        changes: &[Watched],
        cx: &mut Context<'_>,
    ) {
        let (after, index, settings) = (Arc::clone(&rows.store), rows.index, cx.settings);
        let source = rows.source;
        let former = self.replace_rows(key, Some(rows));
        let (before, former_index) =
            (former.as_ref().map_or(&after, |it| &it.store), former.as_ref().map(|it| it.index));
        let has_other_source = former.as_ref().is_some_and(|it| it.source != source)
            || after.modify_index() < before.modify_index();
        if after.restored_at() > before.restored_at() {
            // As on a server, a restore also ends the queries whose index is from another cluster.
            for mut reader in self.take_readers(key, true, &|it| it.known > index) {
                reader.has_blocked = true;
                self.await_anew(reader, key, cx);
            }
        } else if has_other_source {
            // Only the new server can tell whether it lags, or has been rebuilt or rolled back. See `requests/repeated.rs`.
            // While the rows stay the same, it is enough that their next change will get an index above the reader's.
            let highest = if changes.is_empty() { after.modify_index() } else { index };
            let is_ahead = |it: &Reader| it.known > highest && !it.has_blocked;
            for reader in self.take_readers(key, true, &is_ahead) {
                self.exit(reader, Exit::Forward);
            }
        }
        // If the new history has used the same index for other rows, only an error makes a caller start over.
        let rows_of = |it: &Store, subject| it.delta(subject, None, Authorizer::open()).encode();
        let differs = |subject| rows_of(before, subject) != rows_of(&after, subject);
        if has_other_source
            && former_index == Some(index)
            && !changes.is_empty()
            && key.selector.local_subject().is_some_and(differs)
        {
            for reader in self.take_readers(key, true, &|it| it.known == index) {
                self.exit(reader, Exit::Unavailable);
            }
        }
        let mut impact = Impact::new([before, &after], changes, &settings.context.datacenter);
        // The view of the services has only names and tags, so it cannot tell whether an instance has changed.
        let may_spare = key.selector.local_subject().is_some_and(|it| *it != Subject::Services);
        let has_changed = former_index != Some(index) || !changes.is_empty();
        for mut reader in self.take_readers(key, has_changed, &|it| it.round <= fetch.round) {
            if Some(reader.known) == former_index
                && reader.known < index
                && may_spare
                && reader.read().is_some_and(|read| impact.spares(read, Authorizer::open()))
            {
                reader.known = index;
            }
            let was_blocked = reader.round == 0;
            if was_blocked && self.rows(key).is_some_and(|it| !reader.is_answered_by(it))
                || verdicts.contains_key(&reader.token)
            {
                self.answer_or_block(reader, key, !was_blocked, cx);
            } else {
                self.await_anew(reader, key, cx);
            }
        }
    }

    /// Lets a reader wait for another fetch, with the whole time to find a leader.
    fn await_anew(&mut self, mut reader: Box<Reader>, key: &Arc<ViewKey>, cx: &mut Context<'_>) {
        reader.until = cx.now.plus_nanos(cx.hold);
        self.await_fetch(reader, key, cx);
    }

    /// Moves the readers whose tokens have other rules to the view for those.
    fn move_misfits(&mut self, key: &ViewKey, verdicts: &Verdicts, cx: &mut Context<'_>) {
        let is_misfit =
            |token: &Secret| verdicts.get(token).is_some_and(|rules| *rules != Some(key.rules));
        if let Some(view) = self.all.get_mut(key) {
            view.follower.take_if(|it| is_misfit(&it.token));
        }
        for mut reader in self.take_readers(key, true, &|it| is_misfit(&it.token)) {
            let Some(&Some(rules)) = verdicts.get(&reader.token) else {
                self.exit(reader, Exit::Forward);
                continue;
            };
            self.remember_rules(&reader.token, rules);
            reader.known = reader.read().map_or(0, |read| read.index);
            self.await_anew(
                reader,
                &Arc::new(ViewKey { selector: key.selector.clone(), rules }),
                cx,
            );
        }
    }

    /// The servers filter the view of one token by other rules. Only a reader that is authorized anew fills it again, or rows
    /// that are granted for a while could stay under the rules to which the token returns.
    fn change_rules(&mut self, key: &ViewKey, rules: Option<RulesId>, cx: &Context<'_>) {
        let Some((view, rules)) = self.all.get_mut(key).zip(rules) else {
            return self.close(key, cx);
        };
        (view.rules, view.follower) = (rules, None);
        self.replace_rows(key, None);
        for mut reader in self.take_readers(key, true, &|_| true) {
            reader.until = cx.now.plus_nanos(cx.hold);
            self.exit(reader, Exit::Again);
        }
    }

    /// A server has refused the token of the fetch. Its readers ask for themselves, so that each gets its own verdict.
    fn on_refusal(&mut self, key: &ViewKey, fetch: &Fetch, cx: &Context<'_>) {
        let Some(view) = self.all.get_mut(key).filter(|_| key.selector.token.is_none()) else {
            return self.close(key, cx);
        };
        let caller = &fetch.tokens[0];
        view.follower.take_if(|it| it.token == *caller);
        view.recheck.take_if(|it| it.token == *caller);
        self.rules.remove(&caller.digest());
        // One by one, a crowd of invalid tokens would hold up the valid ones that are new here.
        for reader in self.take_readers(key, true, &|it| key.rules.is_max() || it.token == *caller)
        {
            self.exit(reader, Exit::Forward);
        }
    }

    /// The refusal concerns the readers that were new. The others wait for the next fetch.
    fn on_busy(&mut self, key: &ViewKey, fetch: &Fetch, text: &str, cx: &Context<'_>) {
        if let Some(view) = self.all.get_mut(key).filter(|_| fetch.is_admitted) {
            (view.resumes, view.backs_off) = (cx.now.plus_nanos(TICK), true);
        }
        let is_refused =
            |it: &Reader| it.counted_in == Some(fetch.round) || !it.is_timed && it.until <= cx.now;
        for mut reader in self.take_readers(key, false, &is_refused) {
            reader.falls_back = self.has_fallback(&reader, key, cx);
            let exit = if reader.falls_back { Exit::Again } else { Exit::Busy(text.to_owned()) };
            self.exit(reader, exit);
        }
    }

    /// `is_unavailable`: there was no server or leader. After any other error, a server gives each reader its own.
    fn on_failure(
        &mut self,
        key: &Arc<ViewKey>,
        fetch: &Fetch,
        is_unavailable: bool,
        cx: &mut Context<'_>,
    ) {
        let Some(view) = self.all.get_mut(key) else { return };
        let query = view.rows.as_ref().and_then(|it| it.extract.as_ref()?.query.as_ref());
        if !is_unavailable
            && key.selector.datacenter.is_empty()
            && query.is_some_and(|it| it.count == 0)
        {
            // Its failover has failed, so the instances that it had here are gone.
            return self.close(key, cx);
        }
        (view.needs_reply, view.resumes) = (true, cx.now.plus_nanos(TICK));
        view.follower.iter_mut().for_each(|it| it.has_fetched = true);
        let was_cut_short = cx.now.nanos_since(fetch.began) < cx.hold;
        for mut reader in self.take_readers(key, true, &|_| true) {
            if reader.round == 0 && was_cut_short {
                reader.until = fetch.began.plus_nanos(cx.hold);
            }
            if self.has_fallback(&reader, key, cx) {
                reader.falls_back = true;
                self.exit(reader, Exit::Again);
            } else if !is_unavailable {
                self.exit(reader, Exit::Forward);
            } else if cx.now < reader.until && fetch.until < reader.until {
                self.await_fetch(reader, key, cx);
            } else {
                self.exit(reader, Exit::Unavailable);
            }
        }
    }
}
