//! Two nodes with one name: which of them stays.
//!
//! docs/protocol.md, "Name conflicts". Serf asks the others which of the two they know, and who has no majority stops.
//! That alone takes the own past for a rival, and without a third node both stop. So this node looks whether somebody
//! answers at the other address as well, and before it gives way it looks again.
//!
//! A look is four pings by name, `probe_timeout` apart. From the second ping on, it also uses relays and TCP.
//!
//! | the other address | the vote | the node |
//! |---|---|---|
//! | is silent | more than half have this node's address | stays |
//! | is silent | any other result | retires the other address with a `dead` message about its own name. After 5 × `gossip_interval` × ⌈log₁₀(n + 1)⌉ it announces itself with a greater incarnation |
//! | answers | this node's address has more votes, or ties and is the lower one | stays |
//! | answers | any other result | waits for the duration of one vote, or two if it has the lower address, and probes again. It shuts down if it gets an answer, and otherwise starts over |
//!
//! The wait gives a rival with Serf's rule time to stop. During the last probe, the node ignores pings from others with its name, so two
//! conflicting nodes never both shut down.

use core::net::SocketAddr;

use bytes::Bytes;

use crate::base::ids::QueryId;
use crate::base::math::query_timeout;
use crate::base::time::duration_nanos;
use crate::base::timers::TimerKind;
use crate::command::QueryParams;
use crate::event::ShutDownReason;
use crate::layer::{Action, Rival, SwimCx};
use crate::msg::serf::{ConflictResponse, SerfMessageType};
use crate::note::Note;
use crate::pool::{NodeId, Profile, WireAddr};
use crate::serf::query::{Asked, Purpose, default_timeout, send_response};
use crate::serf::{Life, Serf};
use crate::stats::bump;
use crate::swim::Swim;
use crate::trace::Trace;
use crate::wire::serf::{decode_conflict_response, encode_conflict_response};
use crate::wire::tags;

/// Pings of one look, each `probe_timeout` after the one before.
const PINGS: u32 = 4;
/// The farewell of the own past has `gossip_interval * ceil(log10(n + 1))` times this to reach everybody.
const FAREWELL_MULT: u32 = 5;

/// The votes so far.
#[derive(Clone, Copy, Debug, Default)]
struct Vote {
    responses: u32,
    /// Those that know this node, by its address, under the name.
    matching: u32,
    /// Those that know the rival.
    against: u32,
}

impl Vote {
    /// Counts an answer; one that is malformed is no vote.
    fn count(&mut self, payload: &[u8], own: &Profile, rival: SocketAddr) {
        let Some((&number, body)) = payload.split_first() else { return };
        if number != SerfMessageType::ConflictResponse as u8 {
            return;
        }
        let Ok(member) = decode_conflict_response(body) else { return };
        self.responses += 1;
        // An IPv4 address and the IPv6 address that maps it are the same here.
        let known = WireAddr::from_wire(member.addr).map(|addr| (addr.ip(), member.port));
        self.matching += u32::from(known == Some((own.addr.ip(), own.port)));
        self.against += u32::from(known == Some((rival.ip(), rival.port())));
    }

    /// Whether more than half know this node. With no vote at all it has lost.
    fn is_won(self) -> bool {
        self.matching > self.responses / 2
    }

    /// Whether this node stays although the rival answers: more know it, or as many and its address is the lower one.
    fn prefers(self, own: SocketAddr, rival: SocketAddr) -> bool {
        self.matching > self.against || (self.matching == self.against && own < rival)
    }
}

/// Where a contest stands.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Step {
    /// The others are asked, and the rival's address is looked at.
    Asking,
    /// The vote is lost. A rival that keeps to Serf's rule may have lost its own, and has time to stop.
    Waiting,
    /// The last look before this node gives way.
    Yielding,
    /// The farewell of the own past spreads.
    Burying,
}

/// A contest about the own name.
#[derive(Clone, Debug)]
pub(super) struct Contest {
    rival: Rival,
    step: Step,
    query: QueryId,
    vote: Vote,
    voted: bool,
    /// Of the look under way.
    pings: u32,
}

impl Serf {
    /// SWIM refused an alive message because `existing` holds the name at another address.
    ///
    /// The other node's messages keep coming while a contest is under way; one at a time is enough.
    pub(crate) fn on_conflict(
        &mut self,
        existing: NodeId,
        rival: Rival,
        swim: &mut Swim,
        cx: &mut SwimCx<'_>,
    ) {
        let contested = existing == swim.me() && self.life == Life::Alive;
        if !contested || !cx.config.name_conflict_resolution {
            return;
        }
        if cx.config.gossip_interval.is_zero() {
            // The default timeout is zero too: the vote would be lost before anybody heard of it.
            return;
        }
        if let Some(contest) = &mut self.internal.contest {
            contest.rival.incarnation = contest.rival.incarnation.max(rival.incarnation);
            return;
        }
        self.begin_contest(rival, swim, cx);
    }

    fn begin_contest(&mut self, rival: Rival, swim: &mut Swim, cx: &mut SwimCx<'_>) {
        let looks = cx.config.rules().name_conflict_looks;
        if looks && rival.socket_addr() == own_addr(swim, cx) {
            // This very node, in the other form of its address.
            return;
        }
        let params = QueryParams {
            name: "_serf_conflict".into(),
            payload: Bytes::copy_from_slice(cx.pool.name(swim.me()).as_bytes()),
            ..QueryParams::default()
        };
        // A vote that cannot be held is not lost; the next message of the other node tries again.
        let Ok(query) = self.ask(&params, Purpose::Vote, swim, cx) else { return };
        bump(&mut cx.stats.conflict_votes);
        let (vote, step) = (Vote::default(), Step::Asking);
        self.internal.contest = Some(Contest { rival, step, query, vote, voted: false, pings: 0 });
        if looks {
            self.look(false, swim, cx);
        }
    }

    /// A member has answered whom it knows under the own name.
    pub(in crate::serf) fn count_vote(
        &mut self,
        query: QueryId,
        payload: &[u8],
        swim: &Swim,
        cx: &mut SwimCx<'_>,
    ) {
        let contest = self.internal.contest.as_mut().filter(|contest| contest.query == query);
        if let Some(contest) = contest {
            let own = cx.pool.profile(swim.own().profile);
            contest.vote.count(payload, own, contest.rival.socket_addr());
        }
    }

    /// The vote is over. A node that leaves in the meantime goes on leaving.
    pub(in crate::serf) fn on_vote_end(&mut self, query: QueryId, cx: &mut SwimCx<'_>) {
        let contest = self.internal.contest.as_mut().filter(|contest| contest.query == query);
        let Some(contest) = contest else { return };
        if cx.config.rules().name_conflict_looks {
            contest.voted = true;
            if contest.step == Step::Asking && !cx.timers.is_set(TimerKind::Leave) {
                cx.timers.set(TimerKind::Leave, cx.now);
            }
            return;
        }
        let vote = contest.vote;
        self.internal.contest = None;
        self.end_vote(vote, vote.is_won() || self.life != Life::Alive, cx);
    }

    fn end_vote(&self, vote: Vote, stays: bool, cx: &mut SwimCx<'_>) {
        let Vote { responses, matching, .. } = vote;
        cx.trace(Trace::ConflictVote { responses, matching, stays });
        if !stays {
            let reason = ShutDownReason::NameConflict { responses, matching };
            cx.actions.push(Action::ShutDown(reason));
        }
    }

    /// Begins a look; a contest whose rival cannot be looked at is none.
    fn look(&mut self, yields: bool, swim: &mut Swim, cx: &mut SwimCx<'_>) {
        let Some(contest) = &mut self.internal.contest else { return };
        contest.pings = 1;
        if swim.look_at(&contest.rival, yields, cx) {
            cx.timers.set(TimerKind::Leave, cx.now + cx.config.probe_timeout);
        } else {
            self.internal.contest = None;
        }
    }

    /// The next step of the contest is due.
    pub(crate) fn on_contest_timer(&mut self, swim: &mut Swim, cx: &mut SwimCx<'_>) {
        cx.timers.clear(TimerKind::Leave);
        let Some(contest) = &mut self.internal.contest else { return };
        let answered = swim.is_look_answered();
        let looking = matches!(contest.step, Step::Asking | Step::Yielding);
        if looking && !answered && contest.pings < PINGS {
            contest.pings += 1;
            swim.look_again(contest.pings == 2, cx);
            cx.timers.set(TimerKind::Leave, cx.now + cx.config.probe_timeout);
        } else {
            match contest.step {
                Step::Asking if !answered => self.on_silence(swim, cx),
                // The end of the vote goes on from here.
                Step::Asking if !contest.voted => {}
                Step::Asking => self.on_verdict(swim, cx),
                Step::Waiting => {
                    contest.step = Step::Yielding;
                    self.look(true, swim, cx);
                }
                Step::Yielding => self.on_last_look(answered, swim, cx),
                Step::Burying => {
                    swim.announce(cx);
                    self.end_contest(swim);
                }
            }
        }
    }

    /// This node leaves: whoever wants the name may have it. A vote alone goes on, and changes nothing.
    pub(in crate::serf) fn give_up_contest(&mut self, swim: &mut Swim, cx: &mut SwimCx<'_>) {
        if cx.config.rules().name_conflict_looks {
            cx.timers.clear(TimerKind::Leave);
            self.end_contest(swim);
        }
    }

    fn end_contest(&mut self, swim: &mut Swim) {
        swim.end_look();
        self.internal.contest = None;
    }

    /// Nobody answers at the other address: what the others hold there is history.
    fn on_silence(&mut self, swim: &mut Swim, cx: &mut SwimCx<'_>) {
        let Some(contest) = &mut self.internal.contest else { return };
        if contest.vote.is_won() {
            // Most know better already, and the rest will forget it.
            let vote = contest.vote;
            self.end_contest(swim);
            self.end_vote(vote, true, cx);
            return;
        }
        let rival = contest.rival;
        cx.note(|| Note::NameKept { rival: rival.socket_addr() });
        self.bury(rival, swim, cx);
    }

    /// The machine of this node has another address, `addr`: the others are told that the old one is history, and then
    /// the new one.
    pub(crate) fn move_to(&mut self, addr: SocketAddr, swim: &mut Swim, cx: &mut SwimCx<'_>) {
        let own = swim.own();
        let old = cx.pool.profile(own.profile);
        if self.life != Life::Alive || old.socket_addr() == addr {
            return;
        }
        let past = Rival { addr: old.addr, port: old.port, incarnation: own.incarnation };
        swim.set_addr(addr, cx);
        swim.end_look();
        self.bury(past, swim, cx);
    }

    /// Says farewell in the name of the own past, and announces this node when that has spread.
    fn bury(&mut self, past: Rival, swim: &mut Swim, cx: &mut SwimCx<'_>) {
        self.internal.contest = Some(Contest {
            rival: past,
            step: Step::Burying,
            // None: what is still answered to a vote does not matter any more.
            query: QueryId::default(),
            vote: Vote::default(),
            voted: true,
            pings: 0,
        });
        swim.bury_namesake(past.incarnation, cx);
        let interval = duration_nanos(cx.config.gossip_interval);
        let spread = query_timeout(interval, FAREWELL_MULT, swim.alive_len());
        cx.timers.set(TimerKind::Leave, cx.now.plus_nanos(spread));
    }

    /// Somebody answers at the other address, and the others have voted.
    fn on_verdict(&mut self, swim: &mut Swim, cx: &mut SwimCx<'_>) {
        let Some(contest) = &mut self.internal.contest else { return };
        let (own, rival, vote) = (own_addr(swim, cx), contest.rival.socket_addr(), contest.vote);
        if vote.prefers(own, rival) {
            self.end_contest(swim);
            self.end_vote(vote, true, cx);
            return;
        }
        contest.step = Step::Waiting;
        swim.end_look();
        // If both have lost, the one with the higher address is the first to look and to go.
        let votes = if own < rival { 2 } else { 1 };
        let wait = default_timeout(swim, cx.config).saturating_mul(votes);
        cx.timers.set(TimerKind::Leave, cx.now.plus_nanos(wait));
    }

    /// This node was about to give way.
    fn on_last_look(&mut self, answered: bool, swim: &mut Swim, cx: &mut SwimCx<'_>) {
        let Some(Contest { vote, rival, .. }) = self.internal.contest else { return };
        self.end_contest(swim);
        if answered {
            self.end_vote(vote, false, cx);
        } else {
            // It has stopped, or is about to give way as well: all begins anew.
            self.begin_contest(rival, swim, cx);
        }
    }
}

fn own_addr(swim: &Swim, cx: &SwimCx<'_>) -> SocketAddr {
    cx.pool.profile(swim.own().profile).socket_addr()
}

/// Tells how this node knows a name, unless it is a contender itself.
pub(super) fn answer(asked: &Asked, name: &[u8], swim: &Swim, cx: &mut SwimCx<'_>) {
    // Names that are not UTF-8 are known to nobody here.
    let id = core::str::from_utf8(name).ok().and_then(|name| cx.pool.find(name));
    if id == Some(swim.me()) {
        return;
    }
    let mut payload = Vec::new();
    match id.and_then(|id| Some((id, swim.record(id)?))) {
        None => encode_conflict_response(None, &mut payload),
        Some((id, record)) => {
            let profile = cx.pool.profile(record.profile);
            let tags = tags::decode(&profile.meta);
            let member = ConflictResponse {
                name: cx.pool.name(id),
                addr: profile.addr.as_bytes(),
                port: profile.port,
                tags: tags.iter().collect(),
                status: record.status as i64,
                vsn: profile.vsn.0,
            };
            encode_conflict_response(Some(&member), &mut payload);
        }
    }
    // Too large, or too late: the vote goes on without this node.
    let _ = send_response(asked, &payload, swim, cx);
}

#[cfg(test)]
mod tests;
