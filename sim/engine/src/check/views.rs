//! What live nodes take for true, compared with the truth. Used by the checkers of what is due in calm.

use uwasa_core::node::Node;
use uwasa_core::pool::NodeId;
use uwasa_core::trace::{MemberState, MemberStatus};
use uwasa_sim_scenario::NodeIndex;

use super::{Stage, Topic};

/// A record that is not as the truth is: whose, about whom, and what is wrong with it.
#[derive(Debug)]
pub(super) struct Wrong {
    pub(super) observer: NodeIndex,
    pub(super) subject: NodeIndex,
    pub(super) what: String,
}

impl Wrong {
    pub(super) fn text(&self, stage: Stage<'_>) -> String {
        format!("{} sees {} {}", stage.host(self.observer), stage.host(self.subject), self.what)
    }
}

/// The members that liveness is demanded of, with their nodes.
pub(super) fn checked<'a>(stage: Stage<'a>) -> impl Iterator<Item = (NodeIndex, &'a Node)> {
    with_nodes(stage.phase.members(), stage)
}

/// Those of them that are in the sample.
pub(super) fn observers<'a>(stage: Stage<'a>) -> impl Iterator<Item = (NodeIndex, &'a Node)> {
    with_nodes(stage.phase.sample.hosts.iter().copied(), stage)
}

fn with_nodes<'a>(
    hosts: impl Iterator<Item = NodeIndex>,
    stage: Stage<'a>,
) -> impl Iterator<Item = (NodeIndex, &'a Node)> {
    let running = move |host: NodeIndex| Some((host, stage.scene.nodes[host as usize].as_ref()?));
    hosts.filter(move |&host| stage.phase.side_index(host).is_some()).filter_map(running)
}

/// Whether all views are known to equal the truth, within each side.
pub(super) fn are_true(stage: Stage<'_>) -> bool {
    stage.phase.groups.is_some()
        && observers(stage).next().is_some()
        && first_difference(stage, &|_, _| true).is_none()
}

/// The first record of an observer that differs from the truth, among those that are due: by its side and its subject.
pub(super) fn first_difference(
    stage: Stage<'_>,
    is_due: &dyn Fn(usize, NodeIndex) -> bool,
) -> Option<Wrong> {
    let phase = stage.phase;
    let observers =
        observers(stage).filter_map(|(host, node)| Some((host, node, phase.side_index(host)?)));
    let observers = Vec::from_iter(observers);
    // Under Serf's rules a pruned member that lives can stay unlisted.
    for subject in phase.members().filter(|it| !phase.process(*it).pruned || phase.has_own_rules) {
        let (is_down, own_side) = (phase.is_down(subject), phase.side_index(subject));
        for &(observer, node, side) in &observers {
            let what = if is_down && is_due(side, subject) {
                about_gone(observer, node, subject, stage)
            } else if own_side == Some(side)
                && phase.connected(observer, subject)
                && is_due(side, subject)
            {
                about_living((observer, node), subject, stage)
            } else {
                None
            };
            if let Some(what) = what {
                return Some(Wrong { observer, subject, what });
            }
        }
    }
    None
}

/// Who lives is shown as leaving for good if it has heard of the leave by push/pull only: that carries the Lamport time and
/// not the kind of the intent, so the member takes it for a join, and has nothing to refute.
fn about_living(
    (host, observer): (NodeIndex, &Node),
    subject: NodeIndex,
    stage: Stage<'_>,
) -> Option<String> {
    let pool = stage.scene.pool;
    let owner = stage.scene.nodes[subject as usize].as_ref()?;
    let truth = owner.member(owner.id(), pool)?;
    let Some(view) = observer.member(truth.id, pool) else { return Some("as unknown".into()) };
    let leaving = view.status == MemberStatus::Leaving && view.status_ltime == truth.status_ltime;
    if (view.status != MemberStatus::Alive && !leaving) || view.state != Some(MemberState::Alive) {
        return Some(format!("as {}, although it is alive", view.status.as_str()));
    }
    if view.incarnation != truth.incarnation {
        return Some(format!("at incarnation {}, not {}", view.incarnation, truth.incarnation));
    }
    if view.profile == truth.profile {
        return None;
    }
    // Gossip does not replace a record of the member's own incarnation that was forged, or replayed from its last process.
    let (topic, tampering) =
        (Topic::Record(truth.name.into(), truth.incarnation), &stage.phase.tampering);
    // Nor does it replace one that the last process has left. The member refutes that when it gets this observer's state.
    let process = stage.phase.process(subject);
    let has_met =
        stage.phase.merged_at.get(&[subject, host]).is_some_and(|at| *at >= process.started_at);
    let is_stale = process.life > 1 && (tampering.is_replayed(&topic) || !has_met);
    (!is_stale && !tampering.is_forged(&topic)).then(|| "with the wrong tags or address".into())
}

/// Who left is shown as failed for good if nobody who lives holds its leave: as when it left while nobody could hear it, or
/// when those who heard have erased it since. An observer that met the member for the first time while it left shows it as
/// failed too: it took the Lamport time of the leave for that of a join, as above, and the leave itself is not newer.
fn about_gone(
    host: NodeIndex,
    observer: &Node,
    subject: NodeIndex,
    stage: Stage<'_>,
) -> Option<String> {
    let process = stage.phase.process(subject);
    let view = observer.member(NodeId(subject), stage.scene.pool)?;
    match view.status {
        MemberStatus::Alive | MemberStatus::Leaving => {
            Some(format!("as {}, although it is down", view.status.as_str()))
        }
        MemberStatus::Failed if !process.forced => {
            let left = process.left.filter(|&ltime| view.status_ltime < ltime)?;
            holds_leave(host, subject, left, stage).then(|| "as failed, although it left".into())
        }
        MemberStatus::Failed | MemberStatus::Left => None,
    }
}

/// Whether some node whom the observer is connected to must know of the leave of this Lamport time: it shows the member as
/// left by it, or was told of it in calm and has kept the record. Push/pull then tells the observer.
fn holds_leave(observer: NodeIndex, subject: NodeIndex, ltime: u64, stage: Stage<'_>) -> bool {
    observers(stage).filter(|&(other, _)| stage.phase.connected(observer, other)).any(
        |(other, node)| {
            node.member(NodeId(subject), stage.scene.pool).is_some_and(|view| {
                let shown = view.status == MemberStatus::Left && view.status_ltime >= ltime;
                shown || stage.phase.was_told(other, subject)
            })
        },
    )
}
