//! Late messages that the `raft` crate would act on.

use ::raft::eraftpb::MessageType::{
    MsgAppend, MsgHeartbeat, MsgRequestPreVoteResponse, MsgRequestVote,
};
use uwasa_core::time::SECOND;

use super::*;
use crate::store::Snapshot;

const START: Instant = Instant::ZERO;

fn voters(count: u64) -> Membership {
    Membership::voting((1..=count).map(|id| (id, Peer::default())))
}

/// The first of three servers.
fn follower() -> RaftNode {
    let past = RecoveredState::new(Some(Snapshot::bootstrap(voters(3))));
    RaftNode::open(
        (1, Peer::default()),
        past,
        Duration::from_secs(1),
        Rng::from_seed([1; 32]),
        START,
    )
    .unwrap()
    .0
}

fn message(kind: MessageType, term: u64, edit: impl FnOnce(&mut Message)) -> Bytes {
    let mut message = Message::default();
    message.set_msg_type(kind);
    (message.to, message.term, message.index, message.log_term) = (1, term, 1, 1);
    edit(&mut message);
    wire::encode(&message).unwrap()
}

#[test]
fn a_higher_term_does_not_free_a_follower_to_vote_during_the_lease() {
    let mut node = follower();
    node.step(2, message(MsgHeartbeat, 2, |_| ()), START).unwrap();
    node.step(3, message(MsgRequestPreVoteResponse, 3, |it| it.reject = true), START).unwrap();
    for (after, vote) in [(0, 0), (SECOND, 3)] {
        node.step(3, message(MsgRequestVote, 4, |_| ()), START.plus_nanos(after)).unwrap();
        assert_eq!(node.raw.raft.vote, vote);
    }
}

#[test]
fn a_pre_vote_of_an_earlier_election_does_not_count() {
    let (mut node, now) = (follower(), START.plus_nanos(2 * SECOND));
    for term in [1, 2] {
        node.step(2, message(MsgRequestPreVoteResponse, term, |_| ()), now).unwrap();
        assert_eq!(node.term(), term);
    }
}

#[test]
fn the_news_of_a_commit_is_acknowledged_only_if_the_leader_asks_again() {
    let (mut node, entry) = (follower(), wire::entry(2, 2, vec![1].into()).unwrap());
    let append = message(MsgAppend, 2, |it| it.entries = vec![entry].into());
    let news = message(MsgAppend, 2, |it| (it.index, it.log_term, it.commit) = (2, 2, 2));
    for (bytes, answers) in [(append, 1), (news.clone(), 1), (news, 2)] {
        node.step(2, bytes, START).unwrap();
        assert_eq!(node.raw.raft.msgs.len(), answers);
    }
    assert_eq!(node.committed(), 2);
}

/// A follower that has committed entry 2 in term 2, without a lease on its leader.
fn with_committed_entry() -> (RaftNode, Instant) {
    let (mut node, entry) = (follower(), wire::entry(2, 2, vec![1].into()).unwrap());
    let append = message(MsgAppend, 2, |it| (it.commit, it.entries) = (2, vec![entry].into()));
    node.step(2, append, START).unwrap();
    let token = node.ready().unwrap().save.unwrap().token.unwrap();
    node.stored(token);
    (node, START.plus_nanos(3 * SECOND))
}

#[test]
fn only_an_election_among_servers_that_have_all_just_started_skips_terms() {
    for (has_led, mark, term) in [(false, 1, 1_003), (false, 0, 3), (true, 1, 3)] {
        let (mut node, now) = with_committed_entry();
        if !has_led {
            let state = node.applied_state(Store::default(), voters(3));
            let (peer, rng) = ((1, Peer::default()), Rng::from_seed([1; 32]));
            node = RaftNode::open(peer, state, Duration::from_secs(1), rng, START).unwrap().0;
        }
        let grant = message(MsgRequestPreVoteResponse, 3, |it| it.reject_hint = mark);
        node.step(3, grant, now).unwrap();
        let request = node.raw.raft.msgs.last().unwrap();
        assert_eq!((node.term(), request.term), (term, term));
    }
}

#[test]
fn a_candidate_that_has_committed_another_entry_gets_no_vote() {
    for (commit_term, is_refused) in [(2, false), (3, true)] {
        let (mut node, now) = with_committed_entry();
        let request = message(MsgRequestVote, 5, |it| {
            (it.index, it.log_term, it.commit, it.commit_term) = (9, 4, 2, commit_term);
        });
        assert_eq!(node.step(3, request, now).is_err(), is_refused);
    }
}

#[test]
fn a_refused_leader_gets_no_vote_while_the_own_history_may_elect_one() {
    let (mut node, now) = with_committed_entry();
    let append = message(MsgAppend, 4, |it| (it.index, it.log_term) = (2, 3));
    assert!(node.step(3, append, now).is_err());
    let request = || message(MsgRequestVote, 5, |it| (it.index, it.log_term) = (9, 4));
    assert!(node.step(3, request(), now.plus_nanos(3 * SECOND)).is_err());
    assert!(node.step(3, request(), now.plus_nanos(4 * SECOND)).is_ok());
}

#[test]
fn an_append_behind_an_absent_entry_is_refused() {
    let append = message(MsgAppend, 2, |it| (it.index, it.log_term, it.commit) = (9, 0, 9));
    assert!(follower().step(2, append, START).is_err());
}

#[test]
fn a_membership_change_that_waits_for_the_disk_is_not_applied_over_a_snapshot() {
    let (mut node, mut change) = (follower(), vec![wire::SERVERS]);
    ServerChange::Remove(3).encode(&mut change);
    let entry = wire::entry(2, 2, change.into()).unwrap();
    let append = message(MsgAppend, 2, |it| (it.commit, it.entries) = (2, vec![entry].into()));
    node.step(2, append, START).unwrap();
    let write = |node: &mut RaftNode| node.ready().unwrap().save.unwrap().token.unwrap();
    let entry = write(&mut node);
    node.stored(entry);
    let commit = write(&mut node);
    assert_eq!(node.step_snapshot(2, 2, LogId { index: 9, term: 2 }, &voters(4), START), Ok(true));
    assert_eq!(node.stored(commit).committed, []);
}

#[test]
fn a_learner_forgets_a_silent_leader() {
    let (past, rng) = (RecoveredState::new(None), Rng::from_seed([1; 32]));
    let (mut node, ..) =
        RaftNode::open((1, Peer::default()), past, Duration::from_secs(1), rng, START).unwrap();
    node.step(2, message(MsgHeartbeat, 2, |_| ()), START).unwrap();
    let token = node.ready().unwrap().save.unwrap().token.unwrap();
    node.stored(token);
    assert_eq!(node.leader(), Some(2));
    node.timeout(node.deadline().unwrap());
    assert_eq!((node.leader(), node.deadline()), (None, None));
}

#[test]
fn a_burst_of_heartbeat_responses_repeats_one_entry_of_a_probe() {
    let mut node = follower();
    node.raw.raft.become_candidate();
    node.raw.raft.become_leader();
    (0..9).for_each(|_| node.raw.propose(Vec::new(), vec![1]).unwrap());
    node.raw.raft.msgs.clear();
    for _ in 0..40 {
        node.step(2, message(MessageType::MsgHeartbeatResponse, 2, |_| ()), START).unwrap();
    }
    assert!(node.raw.raft.msgs.iter().map(|it| it.entries.len()).eq([1]));
}
