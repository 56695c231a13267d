//! Handwritten histories. Times are in seconds.

use std::sync::Arc;

use uwasa_core::time::SECOND;
use uwasa_sim_engine::check::Standing::{self, Fail, Pass};
use uwasa_sim_engine::fact::ServerFact;
use uwasa_sim_engine::fact::api::{
    ApiCall, Blocking, Data, End, Entry, Id, Index, Mode, Read, Reply, Request, Row, Session, Step,
    Value,
};

use crate::check::server::testing::Stand;

const KEY: Id = Id::Key(0);
const DONE: Reply = Reply::Done(true);

/// A fact and its time.
type Timed = (u64, ServerFact);

fn judge(name: &str, facts: impl IntoIterator<Item = Timed>) -> Standing {
    let mut stand = Stand::new(name);
    stand.serve(0);
    let mut end = 100;
    for (at, fact) in facts {
        end = end.max(at);
        stand.observe(at, if matches!(fact, ServerFact::Api(_)) { 3 } else { 0 }, &fact);
    }
    stand.verdict(end).0
}

fn call(at: u64, request: Request, reply: Reply) -> ApiCall {
    let index = reply.rows().first().map_or(1, Row::least_index);
    ApiCall { index, end: End::Replied(reply), ..ApiCall::new(0, at * SECOND, request) }
}

fn until(ended: u64, call: ApiCall) -> Timed {
    (ended, ServerFact::Api(Arc::new(call)))
}

fn instant(call: ApiCall) -> Timed {
    until(call.began / SECOND, call)
}

fn data(value: u32) -> Data {
    Data::Key(Entry { value: Value(value, 10), ..Entry::default() })
}

fn put(at: u64, value: u32) -> ApiCall {
    call(at, Request::Kv(Step::Set(KEY, data(value))), DONE)
}

/// The key was created at index 10.
fn get(at: u64, value: u32, index: u64) -> ApiCall {
    let row =
        Row { id: KEY, data: data(value), created: Index::Is(10), modified: Index::Is(index) };
    call(at, Request::Read(Read::Key(0)), Reply::Rows(vec![row]))
}

#[test]
fn concurrent_writes_have_one_order() {
    let history = |first, second| {
        let reads = [get(4, first, 11), get(5, second, 11)].map(instant);
        judge("api_model", [until(3, put(1, 1)), until(3, put(2, 2))].into_iter().chain(reads))
    };
    assert_eq!([history(1, 1), history(2, 2), history(1, 2)], [Pass, Pass, Fail]);
}

#[test]
fn an_unknown_write_applies_at_any_later_time_but_once_and_a_failed_one_never() {
    let history = |end, last| {
        let calls = [
            ApiCall { end, ..put(1, 1) },
            put(2, 2),
            get(3, 2, 10),
            get(50, 1, 11),
            put(51, 3),
            get(52, last, 20),
        ];
        judge("api_model", calls.map(instant))
    };
    assert_eq!(
        [history(End::Unknown, 3), history(End::Unknown, 1), history(End::Failed, 3)],
        [Pass, Fail, Fail]
    );
}

#[test]
fn an_index_rises_with_a_change_and_decides_a_check_and_set() {
    let history = |index, cas, is_done| {
        let cas = call(5, Request::Kv(Step::Cas(KEY, data(3), cas)), Reply::Done(is_done));
        judge(
            "api_model",
            [put(1, 1), get(2, 1, 10), put(3, 2), get(4, 2, index), cas].map(instant),
        )
    };
    assert_eq!([history(99, 99, true), history(99, 10, false)], [Pass; 2]);
    assert_eq!([history(10, 10, true), history(99, 10, true), history(99, 99, false)], [Fail; 3]);
}

#[test]
fn a_restore_brings_back_the_state_of_its_backup() {
    let history = |read| {
        let backup = [
            instant(put(1, 1)),
            (2, ServerFact::BackedUp { backup: 0, index: 10 }),
            instant(put(3, 2)),
        ];
        let restore =
            [(4, ServerFact::RestoreBegan { backup: 0 }), (5, ServerFact::Restored { index: 20 })];
        judge("api_model", backup.into_iter().chain(restore).chain([instant(read)]))
    };
    assert_eq!([history(get(6, 1, 10)), history(get(6, 2, 11))], [Pass, Fail]);
}

#[test]
fn a_stale_read_shows_a_state_that_is_as_old_as_it_says() {
    let history = |value, age: u64, limit: u64| {
        let (mode, last_contact) = (Mode::Stale(Some(limit * SECOND)), age * SECOND);
        judge(
            "staleness",
            [put(1, 1), put(20, 2), ApiCall { mode, last_contact, ..get(30, value, 10) }]
                .map(instant),
        )
    };
    assert_eq!(
        [history(1, 11, 15), history(1, 5, 15), history(1, 11, 9), history(3, 29, 60)],
        [Pass, Fail, Fail, Fail]
    );
}

/// Session 1 has a TTL of 5 s and a lock delay of 10 s, and holds the key. Session 2 has no TTL.
fn with_sessions<const N: usize>(rest: [Timed; N]) -> Standing {
    let rows = vec![(Id::Node(0), Data::Node { address: 1, zone: 0 })];
    let session = Session {
        node: 0,
        checks: Some(0),
        ttl: 5 * SECOND,
        lock_delay: 10 * SECOND,
        deletes: false,
    };
    let calls = [
        call(1, Request::Register { rows, skips_node_update: false }, DONE),
        call(2, Request::CreateSession(2, Session { ttl: 0, ..session }), DONE),
        call(10, Request::CreateSession(1, session), DONE),
    ];
    judge("sessions", calls.map(instant).into_iter().chain([lock(11, 1, DONE)]).chain(rest))
}

fn lock(at: u64, session: u32, reply: Reply) -> Timed {
    instant(call(at, Request::Kv(Step::Lock(0, Entry::default(), session)), reply))
}

#[test]
fn a_session_lives_for_twice_its_ttl_under_each_leader() {
    let has_ended = |at| with_sessions([lock(at, 1, Reply::Refused)]);
    assert_eq!([has_ended(19), has_ended(20)], [Fail, Pass]);
    let lives = |at| with_sessions([lock(at, 1, DONE), lock(at + 1, 1, DONE)]);
    assert_eq!([lives(21), lives(23)], [Pass, Fail]);
    assert_eq!(
        with_sessions([(15, ServerFact::Leads { term: 2 }), lock(24, 1, Reply::Refused)]),
        Fail
    );
}

#[test]
fn a_lock_delay_holds_and_ends() {
    let history = |at, is_done| {
        with_sessions([
            instant(call(12, Request::Remove(Id::Session(1)), DONE)),
            lock(at, 2, Reply::Done(is_done)),
        ])
    };
    assert_eq!(
        [history(21, false), history(23, true), history(21, true), history(23, false)],
        [Pass, Pass, Fail, Fail]
    );
}

#[test]
fn a_blocking_query_returns_at_a_change_or_its_wait() {
    let history = |change: Option<u64>, ended, index| {
        let known = get(19, 1, 10).reply().cloned().expect("a reply");
        let blocking =
            Some(Blocking { index: 10, wait: 16 * SECOND, known, known_began: 19 * SECOND });
        let read = if change.is_some() { get(20, 2, 11) } else { get(20, 1, 10) };
        let writes = [put(1, 1)].into_iter().chain(change.map(|at| put(at, 2))).map(instant);
        judge("wakeups", writes.chain([until(ended, ApiCall { blocking, index, ..read })]))
    };
    assert_eq!([history(Some(25), 25, 11), history(None, 37, 10)], [Pass; 2]);
    assert_eq!(
        [
            history(Some(25), 28, 11),
            history(None, 30, 10),
            history(None, 39, 10),
            history(None, 30, 11)
        ],
        [Fail; 4]
    );
}

#[test]
fn a_sweep_raises_only_the_index_of_a_node_that_does_not_exist() {
    let history = |node| {
        let rows = vec![(Id::Node(0), Data::Node { address: 1, zone: 0 })];
        let register = call(1, Request::Register { rows, skips_node_update: false }, DONE);
        let known = Reply::Rows(Vec::new());
        let read = call(700, Request::Read(Read::NodeChecks(node)), known.clone());
        let blocking =
            Some(Blocking { index: 10, wait: 16 * SECOND, known, known_began: 699 * SECOND });
        judge("wakeups", [instant(register), until(710, ApiCall { blocking, index: 11, ..read })])
    };
    assert_eq!([history(1), history(0)], [Pass, Fail]);
}
