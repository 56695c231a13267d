//! What the servers of the recorded run did: who led when, and how far their logs reached.

use uwasa_sim_base::{count, seconds, trimmed};
use uwasa_sim_engine::results::history::{Document, leaders};
use uwasa_sim_engine::results::metrics::servers::{Role, ServerHistory, State};
use uwasa_sim_scenario::Scenario;

use super::axis::{Axis, round_up};
use super::canvas::Color;
use super::chart::{
    BLUE, Bar, Chart, Curve, Fill, GREEN, Lane, Lanes, ORANGE, PURPLE, SKY, SOFT, Stroke,
    VERMILLION, curve_name, row_name,
};
use super::figures::{Figure, POINTS_MAX};
use super::{flags, keys, timeline, zones};

/// The names of the pictures.
pub(super) const LEADERS: &str = "servers-leaders";
pub(super) const LOGS: &str = "servers-logs";

/// The colours of servers, in turn.
const COLORS: [Color; 6] = [BLUE, VERMILLION, GREEN, ORANGE, PURPLE, SKY];
/// Most bars of a server: shorter ones are not drawn if there are more.
const BARS_MAX: usize = 600;
/// The part of the run below which they are short.
const SHORT: u64 = 1_500;
/// Entries that a log is ahead of what was agreed on before that is drawn, in parts of the longest log.
const AHEAD: u64 = 100;
/// Microseconds without news after which a log stands still.
const LEVEL: u64 = 500_000;

/// The recorded run as these pictures need it.
#[derive(Clone, Copy, Debug)]
pub(super) struct RecordedSeed<'a> {
    pub(super) scenario: &'a Scenario,
    pub(super) document: &'a Document,
    pub(super) servers: &'a ServerHistory,
}

impl RecordedSeed<'_> {
    /// `three-servers, seed 1`.
    pub(super) fn subtitle(&self) -> String {
        format!("{}, seed {}", self.scenario.name, self.document.seed)
    }
}

/// Seconds of the run.
pub(super) fn time(micros: u64) -> f64 {
    seconds(micros.saturating_mul(1_000))
}

/// All pictures of the servers of a run, the most telling first.
pub(super) fn figures(seed: RecordedSeed<'_>) -> Vec<Figure> {
    let mut figures: Vec<Figure> = zones::figure(seed).into_iter().collect();
    figures.extend([who_led(seed), logs(seed)]);
    let (keys, has_conflict) = keys::figures(seed);
    let at = if has_conflict { 0 } else { figures.len() };
    figures.splice(at..at, keys);
    figures
}

const fn fill(state: State) -> Fill {
    match state {
        State::Leader => Fill(BLUE, 1.0),
        State::Candidate => Fill(ORANGE, 0.9),
        State::Follower => Fill(SKY, 0.3),
        State::Paused => Fill(PURPLE, 0.6),
        State::Down => Fill(SOFT, 0.35),
    }
}

const NO_VOTE: Fill = Fill(SOFT, 0.1);

/// The states in the order of the legend.
const LEGEND: [(State, &str); 5] = [
    (State::Leader, "leader"),
    (State::Candidate, "candidate"),
    (State::Follower, "follower"),
    (State::Paused, "paused"),
    (State::Down, "down"),
];

/// A band for each server, and the times in which nobody led.
fn who_led(seed: RecordedSeed<'_>) -> Figure {
    let RecordedSeed { scenario, document, servers } = seed;
    let end = document.duration;
    let lane = |server: u32| Lane {
        label: row_name(scenario.node_name(server)),
        bars: [bars(servers, server, end), without_vote(servers, server, end)].concat(),
    };
    let mut rows: Vec<Lane> = servers.started().into_iter().map(lane).collect();
    let leads = leaders::of(servers, end, None);
    let ends = leads.iter().skip(1).map(|next| next.at).chain([end]);
    let gaps: Vec<(f64, f64)> = leads
        .iter()
        .zip(ends)
        .filter(|(lead, until)| lead.leader.is_none() && *until > lead.at)
        .map(|(lead, until)| (time(lead.at), time(until)))
        .collect();
    let gap = |&(from, until): &(f64, f64)| {
        let length = trimmed(until - from, if until - from < 1.0 { 2 } else { 1 });
        let texts = vec![format!("{length} s")];
        Bar { from, until, fill: Fill(VERMILLION, 1.0), texts, spills: true }
    };
    rows.push(Lane { label: "no leader".into(), bars: gaps.iter().map(gap).collect() });
    let occurs = |state: State| servers.roles.iter().any(|role| role.state == state);
    let legend = LEGEND.into_iter().filter(|(state, _)| occurs(*state));
    let mut legend: Vec<_> = legend.map(|(state, words)| (fill(state), words)).collect();
    if rows.iter().flat_map(|row| &row.bars).any(|bar| bar.fill == NO_VOTE) {
        legend.push((NO_VOTE, "not a voter"));
    }
    let title = "Raft roles";
    let chart = Chart {
        title: title.into(),
        subtitle: seed.subtitle(),
        x: Axis::to("time in seconds", time(end)),
        y: Axis::to(&format!("role of each server in seed {}", document.seed), 1.0),
        flags: flags::of(scenario),
        lanes: Lanes { rows, shades: gaps, legend, ..Lanes::default() },
        ..Chart::default()
    };
    let caption = format!(
        "One run, seed {}. Each band shows a server's role; the numbers are its terms as leader. Red marks periods \
         without a leader, with their length. A partitioned leader keeps its role until it notices, so clients may wait \
         longer. `sim why` with --leader explains why a leader was lost.{}{}",
        document.seed,
        omitted(servers),
        timeline::marked(scenario)
    );
    Figure { stem: LEADERS.into(), title: title.into(), caption, chart: Some(chart) }
}

/// What the limit left out, as part of a caption.
pub(super) fn omitted(servers: &ServerHistory) -> String {
    if servers.omitted.is_empty() { String::new() } else { format!(" {}", servers.omitted) }
}

fn bars(servers: &ServerHistory, server: u32, end: u64) -> Vec<Bar> {
    let mut roles: Vec<Role> =
        servers.roles.iter().filter(|role| role.server == server).copied().collect();
    if roles.len() > BARS_MAX {
        roles.retain(|role| role.until - role.from >= end / SHORT);
        for index in 1..roles.len() {
            roles[index].from = roles[index - 1].until;
        }
    }
    let bar = |role: Role| {
        let texts = match role.state {
            State::Leader => vec![format!("term {}", role.term), role.term.to_string()],
            State::Down | State::Paused | State::Follower | State::Candidate => Vec::new(),
        };
        let (from, until) = (time(role.from), time(role.until));
        Bar { from, until, fill: fill(role.state), texts, spills: false }
    };
    roles.into_iter().map(bar).collect()
}

/// The periods in which a host was no voter: before it was added, as a learner, or after it was removed.
fn without_vote(servers: &ServerHistory, server: u32, end: u64) -> Vec<Bar> {
    let memberships: Vec<_> = servers.voters().collect();
    let mut spans: Vec<(u64, u64)> = Vec::new();
    for (index, (at, voters)) in memberships.iter().enumerate() {
        // The first membership is that of the bootstrap.
        let from = if index == 0 { 0 } else { *at };
        let until = memberships.get(index + 1).map_or(end, |(next, _)| *next);
        match spans.last_mut() {
            _ if voters.contains(&server) => {}
            Some(last) if last.1 == from => last.1 = until,
            _ => spans.push((from, until)),
        }
    }
    let bar = |(from, until)| Bar {
        from: time(from),
        until: time(until),
        fill: NO_VOTE,
        texts: Vec::new(),
        spills: false,
    };
    spans.into_iter().map(bar).collect()
}

/// How far the log of each server reached.
fn logs(seed: RecordedSeed<'_>) -> Figure {
    let RecordedSeed { scenario, document, servers } = seed;
    let title = "Commit indexes";
    let longest = servers.logs.iter().map(|(_, _, last, _)| *last).max().unwrap_or(0);
    if longest == 0 {
        return Figure::missing(LOGS, title, "The servers' logs are empty.");
    }
    let (mut curves, mut ahead) = (Vec::new(), Vec::new());
    let started = servers.started();
    for (index, &server) in started.iter().enumerate() {
        let color = COLORS[index % COLORS.len()];
        // Logs that are equal lie on each other: a narrow line on wider ones.
        let width = 2.4 + 2.4 * count(index.min(6));
        let names = started.iter().map(|it| scenario.node_name(*it));
        let mut label = curve_name(scenario.node_name(server), names);
        for life in lives(servers, server, document.duration) {
            let agreed = level(life.iter().map(|&(at, _, agreed)| (time(at), entries(agreed))));
            let label = std::mem::take(&mut label);
            curves.push(Curve { label, points: agreed, color, stroke: Stroke::Solid, width });
            let is_ahead = |it: &(u64, u64, u64)| it.1 > it.2 + longest / AHEAD;
            for more in life.split(|it| !is_ahead(it)).filter(|more| more.len() > 1) {
                let points = more.iter().map(|&(at, last, _)| (time(at), entries(last))).collect();
                let label = String::new();
                ahead.push(Curve { label, points, color, stroke: Stroke::Dotted, width: 3.0 });
            }
        }
    }
    if let Some(first) = ahead.first_mut() {
        first.label = "appended, not committed".into();
    }
    curves.extend(ahead);
    let chart = Chart {
        title: title.into(),
        subtitle: seed.subtitle(),
        x: Axis::to("time in seconds", time(document.duration)),
        y: Axis::to("commit index", round_up(entries(longest))),
        curves,
        flags: flags::of(scenario),
        ..Chart::default()
    };
    let caption = format!(
        "One run, seed {}. Each line is a server's commit index; the lines overlap where they are equal. A gap means \
         that the server was down. A line that stays flat while others rise is a partitioned or paused server, which \
         catches up later. Dotted: entries that the server had appended but that had not reached a quorum.{}",
        document.seed,
        timeline::marked(scenario)
    );
    Figure { stem: LOGS.into(), title: title.into(), caption, chart: Some(chart) }
}

/// A step line: a value holds until the next sample.
fn level(looks: impl Iterator<Item = (f64, f64)>) -> Vec<(f64, f64)> {
    let mut points: Vec<(f64, f64)> = Vec::new();
    for (at, count) in looks {
        points.extend(points.last().map(|&(_, before)| (at, before)));
        points.push((at, count));
    }
    points
}

fn entries(count: u64) -> f64 {
    count as f64
}

/// The places of a log over time, a piece for each process: as far apart as can be seen, and up to the end of the process.
fn lives(servers: &ServerHistory, server: u32, end: u64) -> Vec<Vec<(u64, u64, u64)>> {
    let all: Vec<(u64, u64, u64)> = servers
        .logs
        .iter()
        .filter(|it| it.0 == server)
        .map(|&(_, at, last, agreed)| (at, last, agreed))
        .collect();
    let step = all.len().div_ceil(POINTS_MAX).max(1);
    let down = |it: &&Role| it.server == server && it.state == State::Down;
    let mut ends: Vec<u64> = servers.roles.iter().filter(down).map(|role| role.from).collect();
    ends.push(end);
    let life = |at: u64| ends.partition_point(|end| *end < at).min(ends.len() - 1);
    let mut lives: Vec<Vec<(u64, u64, u64)>> = vec![Vec::new(); ends.len()];
    for (index, look) in all.iter().enumerate() {
        let next = all.get(index + 1).map_or(u64::MAX, |next| next.0);
        let points = &mut lives[life(look.0)];
        if points.is_empty() || index % step == 0 || next - look.0 > LEVEL {
            points.push(*look);
        }
    }
    for (points, end) in lives.iter_mut().zip(&ends) {
        points.extend(points.last().map(|&(_, last, agreed)| (*end, last, agreed)));
    }
    lives.retain(|points| !points.is_empty());
    lives
}
