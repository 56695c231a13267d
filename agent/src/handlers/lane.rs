//! Lanes: groups of handlers that run one after another, each with its queue of events.

use core::time::Duration;
use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use smallvec::SmallVec;
use tokio::sync::{Mutex as Turn, OwnedMutexGuard};
use tokio::time::Instant;
use uwasa_core::collections::Order as _;

use crate::event::AgentEvent;
use crate::handlers::Handler;

/// How often one lane may log that it drops events.
const WARN_EVERY: Duration = Duration::from_secs(1);

/// What a handler hears, as coarse as order is kept.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Hears<'a> {
    Everything,
    Members,
    User,
    /// Queries of one name, or of all.
    Query(Option<&'a str>),
}

impl<'a> Hears<'a> {
    /// Reads the form in which filters are shown, such as `query:load`.
    fn of(key: &'a str) -> Self {
        match key.split_once(':') {
            Some(("query", name)) => Self::Query(Some(name).filter(|name| !name.is_empty())),
            Some(("user", _)) => Self::User,
            Some(("*", _)) => Self::Everything,
            Some(_) | None => Self::Members,
        }
    }
}

/// What two handlers have in common if they may not overlap.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Topic<'a> {
    Script(&'a str),
    Hears(Hears<'a>),
}

/// Handlers among which topics are looked for. There may be thousands, too many to compare each with each.
#[derive(Clone, Copy, Debug)]
struct Scope {
    /// One of them hears everything, so all have that in common.
    everything: bool,
    /// One of them hears all queries.
    queries: bool,
}

impl Scope {
    fn of<'a>(entries: impl Iterator<Item = &'a Entry>) -> Self {
        let mut scope = Self { everything: false, queries: false };
        for entry in entries {
            match Hears::of(&entry.key) {
                Hears::Everything => scope.everything = true,
                Hears::Query(None) => scope.queries = true,
                Hears::Query(Some(_)) | Hears::Members | Hears::User => {}
            }
        }
        scope
    }

    /// Two handlers are related if they share one of these.
    fn topics(self, entry: &Entry) -> [Topic<'_>; 2] {
        let mut hears = Hears::of(&entry.key);
        if self.everything {
            hears = Hears::Everything;
        } else if self.queries && matches!(hears, Hears::Query(_)) {
            hears = Hears::Query(None);
        }
        [Topic::Script(entry.handler.script.text()), Topic::Hears(hears)]
    }

    fn topics_of(self, lane: &Lane) -> HashSet<Topic<'_>> {
        lane.entries.iter().flat_map(|entry| self.topics(entry)).collect()
    }
}

/// A handler, and what it hears in the form in which filters are shown.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Entry {
    handler: Handler,
    key: String,
}

impl Entry {
    fn new(handler: Handler) -> Self {
        let key = handler.filter.key();
        Self { handler, key }
    }
}

/// Parts handlers into lanes; in each, and by the first of each, they keep their order.
fn part(handlers: Vec<Handler>) -> Vec<Vec<Entry>> {
    let entries: Vec<Entry> = handlers.into_iter().map(Entry::new).collect();
    let scope = Scope::of(entries.iter());
    let mut firsts = HashMap::new();
    // For each handler an earlier one of its lane, or itself if it is the first.
    let mut earlier: Vec<usize> = (0..entries.len()).collect();
    for (place, entry) in entries.iter().enumerate() {
        for topic in scope.topics(entry) {
            let first = *firsts.entry(topic).or_insert(place);
            let (one, other) = (head(&mut earlier, first), head(&mut earlier, place));
            earlier[one.max(other)] = one.min(other);
        }
    }
    let mut lanes: BTreeMap<usize, Vec<Entry>> = BTreeMap::new();
    for (place, entry) in entries.into_iter().enumerate() {
        lanes.entry(head(&mut earlier, place)).or_default().push(entry);
    }
    lanes.into_values().collect()
}

/// The first handler of a lane; makes the way there shorter for whoever asks next.
fn head(earlier: &mut [usize], mut place: usize) -> usize {
    while earlier[place] != place {
        earlier[place] = earlier[earlier[place]];
        place = earlier[place];
    }
    place
}

/// One event for those handlers of a lane that hear it.
#[derive(Debug)]
pub(super) struct Job {
    /// The event.
    pub(super) event: Arc<AgentEvent>,
    /// Whether its script has asked for this run. Repeats have their own limit, so a full queue accepts them.
    pub(super) is_repeat: bool,
    /// Counts events of the runner.
    number: u64,
    /// Places in the lane's list, ascending.
    handlers: SmallVec<[usize; 2]>,
}

/// Handlers that run one after another, and what waits for them.
#[derive(Debug)]
pub(super) struct Lane {
    entries: Vec<Entry>,
    /// Held by `Queue::busy` while somebody works.
    turn: Arc<Turn<()>>,
    queue: Mutex<Queue>,
}

#[derive(Debug, Default)]
struct Queue {
    waiting: VecDeque<Job>,
    /// Set while somebody works.
    busy: Option<OwnedMutexGuard<()>>,
    /// Turns of lanes from before a reload that were at work and must end first.
    earlier: Vec<Arc<Turn<()>>>,
    /// Events dropped since the last warning, and when that was.
    dropped: u64,
    warned: Option<Instant>,
}

impl Lane {
    fn new(entries: Vec<Entry>) -> Self {
        Self { entries, turn: Arc::default(), queue: Mutex::default() }
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Marks the lane as worked on; false if it is already, or if there is nothing to do.
    fn take_turn(&self) -> bool {
        let mut queue = self.queue();
        if queue.busy.is_some() || queue.waiting.is_empty() {
            return false;
        }
        queue.busy = Arc::clone(&self.turn).try_lock_owned().ok();
        queue.busy.is_some()
    }

    /// The next job for whoever works; with `None` the work is over.
    pub(super) fn next(&self) -> Option<Job> {
        let mut queue = self.queue();
        let job = queue.waiting.pop_front();
        if job.is_none() {
            queue.waiting = VecDeque::new();
            queue.busy = None;
        }
        job
    }

    /// Waits for lanes from before a reload that were at work then.
    pub(super) async fn wait_for_earlier(&self) {
        let earlier = self.queue().earlier.clone();
        for turn in earlier {
            drop(turn.lock().await);
        }
        self.queue().earlier = Vec::new();
    }

    /// The handlers that `job` is for, in order.
    pub(super) fn handlers_of<'a>(&'a self, job: &'a Job) -> impl Iterator<Item = &'a Handler> {
        let entries = job.handlers.iter().filter_map(|&place| self.entries.get(place));
        entries.map(|entry| &entry.handler)
    }

    /// Lets `job` wait, or drops it when `limit` wait already.
    fn push(&self, job: Job, limit: usize) {
        let mut queue = self.queue();
        if job.is_repeat || queue.waiting.len() < limit {
            queue.waiting.push_back(job);
            return;
        }
        metrics::counter!("agent.handler.dropped").increment(1);
        queue.dropped += 1;
        if queue.warned.is_none_or(|at| at.elapsed() >= WARN_EVERY) {
            queue.warned = Some(Instant::now());
            let dropped = core::mem::take(&mut queue.dropped);
            let label = job.event.label();
            let script = self
                .handlers_of(&job)
                .next()
                .map(|handler| handler.script.to_string())
                .unwrap_or_default();
            tracing::warn!(
                target: "agent",
                "Dropping event '{label}' to script '{script}': {limit} events wait ({dropped} dropped)"
            );
        }
    }

    /// Turns that somebody holds now: the own one, and those this lane itself has to wait for.
    fn turns_held(&self) -> Vec<Arc<Turn<()>>> {
        let mut turns = self.queue().earlier.clone();
        turns.push(Arc::clone(&self.turn));
        turns.retain(|turn| turn.try_lock().is_err());
        turns
    }
}

/// All lanes of one runner.
#[derive(Debug)]
pub(super) struct Lanes {
    lanes: Vec<Arc<Lane>>,
    limit: usize,
    events: u64,
}

impl Lanes {
    pub(super) fn new(queue: usize) -> Self {
        Self { lanes: Vec::new(), limit: queue.max(1), events: 0 }
    }

    /// Gives `event` to all lanes that hear it. Returns those whose work must be started.
    pub(super) fn push(&mut self, event: &Arc<AgentEvent>) -> Vec<Arc<Lane>> {
        self.events += 1;
        for lane in &self.lanes {
            let hears = |(place, entry): (usize, &Entry)| {
                entry.handler.filter.matches(event).then_some(place)
            };
            let handlers: SmallVec<_> = lane.entries.iter().enumerate().filter_map(hears).collect();
            if !handlers.is_empty() {
                let job = Job {
                    event: Arc::clone(event),
                    is_repeat: false,
                    number: self.events,
                    handlers,
                };
                lane.push(job, self.limit);
            }
        }
        self.ready()
    }

    /// The lane of a configured handler, and its place there.
    pub(super) fn find(&self, handler: &Handler) -> Option<(&Lane, usize)> {
        self.lanes.iter().find_map(|lane| {
            Some((&**lane, lane.entries.iter().position(|entry| entry.handler == *handler)?))
        })
    }

    /// Queues `event` again for one handler. Returns the lanes whose work must be started.
    pub(super) fn push_repeat(
        &mut self,
        handler: &Handler,
        event: Arc<AgentEvent>,
    ) -> Vec<Arc<Lane>> {
        self.events += 1;
        if let Some((lane, place)) = self.find(handler) {
            let handlers = SmallVec::from_slice(&[place]);
            lane.push(Job { event, is_repeat: true, number: self.events, handlers }, self.limit);
        }
        self.ready()
    }

    /// Exchanges the handlers. Lanes that stay as they are go on; what waits in others is handed to the lanes where
    /// their handlers are now, in the order of the events. Returns lanes whose work must be started.
    pub(super) fn replace(&mut self, handlers: Vec<Handler>) -> Vec<Arc<Lane>> {
        let mut old = core::mem::take(&mut self.lanes);
        // A lane is known by its first handler: no other one has the same.
        let known: HashMap<Entry, usize> = (0..old.len())
            .filter_map(|place| Some((old[place].entries.first()?.clone(), place)))
            .collect();
        let mut stays = vec![false; old.len()];
        let mut new = Vec::new();
        for entries in part(handlers) {
            let same = entries.first().and_then(|first| known.get(first)).copied();
            // A handler that has moved has another name, so it needs a new lane.
            let position = |it: &Entry| it.handler.script.position();
            let is_same = |old: &[Entry]| {
                old == entries && old.iter().map(position).eq(entries.iter().map(position))
            };
            if let Some(same) = same.filter(|&same| is_same(&old[same].entries)) {
                self.lanes.push(Arc::clone(&old[same]));
                stays[same] = true;
            } else {
                new.push(Arc::new(Lane::new(entries)));
            }
        }
        let mut stays = stays.into_iter();
        old.retain(|_| !stays.next().unwrap_or_default());
        let jobs = hand_over(&old, &new);
        wait_for_related(&old, &new);
        for (lane, mut jobs) in new.iter().zip(jobs) {
            jobs.order_by_key(|job| (job.number, job.handlers.first().copied()));
            for job in jobs {
                lane.push(job, self.limit);
            }
        }
        self.lanes.append(&mut new);
        self.ready()
    }

    fn ready(&self) -> Vec<Arc<Lane>> {
        self.lanes.iter().filter(|lane| lane.take_turn()).cloned().collect()
    }
}

/// Takes what waits in `old`, and sorts it by the lanes of `new` where its handlers are now.
fn hand_over(old: &[Arc<Lane>], new: &[Arc<Lane>]) -> Vec<Vec<Job>> {
    let mut places: HashMap<&Entry, (usize, usize)> = HashMap::new();
    for (lane, entries) in new.iter().map(|lane| &lane.entries).enumerate() {
        for (place, entry) in entries.iter().enumerate() {
            places.entry(entry).or_insert((lane, place));
        }
    }
    let mut jobs: Vec<Vec<Job>> = new.iter().map(|_| Vec::new()).collect();
    for lane in old {
        let waiting = core::mem::take(&mut lane.queue().waiting);
        for job in waiting {
            let now = |&place: &usize| places.get(lane.entries.get(place)?).copied();
            let mut now: SmallVec<[(usize, usize); 2]> =
                job.handlers.iter().filter_map(now).collect();
            now.order();
            for here in now.chunk_by(|one, other| one.0 == other.0) {
                let handlers = here.iter().map(|&(_, place)| place).collect();
                let event = Arc::clone(&job.event);
                jobs[here[0].0].push(Job {
                    event,
                    is_repeat: job.is_repeat,
                    number: job.number,
                    handlers,
                });
            }
        }
    }
    jobs
}

/// Lets each lane of `new` wait for the work of those of `old` that its handlers may not overlap with.
fn wait_for_related(old: &[Arc<Lane>], new: &[Arc<Lane>]) {
    let scope = Scope::of(old.iter().chain(new).flat_map(|lane| &lane.entries));
    let mut held: HashMap<Topic<'_>, Vec<Arc<Turn<()>>>> = HashMap::new();
    for lane in old {
        let turns = lane.turns_held();
        if !turns.is_empty() {
            for topic in scope.topics_of(lane) {
                held.entry(topic).or_default().extend_from_slice(&turns);
            }
        }
    }
    for lane in new {
        let mut earlier: Vec<_> = scope
            .topics_of(lane)
            .iter()
            .filter_map(|topic| held.get(topic))
            .flatten()
            .cloned()
            .collect();
        earlier.order_by_key(Arc::as_ptr);
        earlier.dedup_by(|one, other| Arc::ptr_eq(one, other));
        lane.queue().earlier = earlier;
    }
}

#[cfg(test)]
#[cfg(unix)]
impl Lanes {
    /// Each is free while nobody works for its lane.
    pub(super) fn turns(&self) -> Vec<Arc<Turn<()>>> {
        self.lanes.iter().map(|lane| Arc::clone(&lane.turn)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lanes_of(specs: &[&str]) -> Vec<Vec<String>> {
        let handlers = specs.iter().flat_map(|spec| Handler::parse(1, spec).unwrap()).collect();
        let text = |entry: Entry| format!("{}{}", entry.key, entry.handler.script.text());
        let lane = |lane: Vec<Entry>| lane.into_iter().map(text).collect();
        part(handlers).into_iter().map(lane).collect()
    }

    #[test]
    fn handlers_that_share_an_event_or_a_script_share_a_lane() {
        let specs = [
            "member-join=add",
            "query:load=uptime",
            "member-leave,member-failed=remove",
            "user:deploy=deploy",
            "query:disk=df",
            "user:restart=restart",
        ];
        let expected: [&[&str]; 4] = [
            &["member-join:add", "member-leave:remove", "member-failed:remove"],
            &["query:loaduptime"],
            &["user:deploydeploy", "user:restartrestart"],
            &["query:diskdf"],
        ];
        assert_eq!(lanes_of(&specs), expected);

        let mixed = ["query:load=a", "query:disk=b", "user=a", "query=c"];
        assert_eq!(lanes_of(&mixed).len(), 1, "queries of any name join both");
        assert_eq!(lanes_of(&mixed[..3]).len(), 2);
        assert_eq!(lanes_of(&["user:x=a", "query:y=b", "c"]).len(), 1);
    }

    /// Whether two handlers may not overlap, without regard to any others.
    fn related(one: &str, other: &str) -> bool {
        let [(one, first), (other, second)] = [one, other].map(|s| s.split_once('=').unwrap());
        let kind = |hears: &'static str| one.starts_with(hears) && other.starts_with(hears);
        let queries = kind("query") && (one == other || [one, other].contains(&"query"));
        let everything = [one, other].contains(&"*");
        first == second || everything || queries || kind("member") || kind("user")
    }

    #[test]
    fn lanes_are_what_comparing_each_with_each_gives() {
        let specs = [
            "*=a",
            "query=b",
            "query:x=a",
            "query:x=c",
            "query:y=c",
            "query:z=d",
            "user=d",
            "user:u=e",
            "member-join=e",
            "member-leave=f",
        ];
        for set in 0..1_usize << specs.len() {
            let chosen: Vec<&str> =
                (0..specs.len()).filter(|bit| set >> bit & 1 == 1).map(|bit| specs[bit]).collect();
            let mut lanes: Vec<Vec<usize>> = Vec::new();
            for (place, spec) in chosen.iter().enumerate() {
                let is_near =
                    |lane: &mut Vec<usize>| lane.iter().any(|&other| related(spec, chosen[other]));
                let mut joined: Vec<usize> = lanes.extract_if(.., is_near).flatten().collect();
                joined.push(place);
                joined.sort_unstable();
                lanes.push(joined);
            }
            lanes.sort_unstable();
            let text = |place: usize| {
                let (filter, script) = chosen[place].split_once('=').unwrap();
                let colon = if filter.contains(':') { "" } else { ":" };
                format!("{filter}{colon}{script}")
            };
            let expected: Vec<Vec<String>> =
                lanes.into_iter().map(|lane| lane.into_iter().map(text).collect()).collect();
            assert_eq!(lanes_of(&chosen), expected);
        }
    }
}
