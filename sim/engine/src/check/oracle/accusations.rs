//! Which live members were declared failed, by how many nodes, and how often they came back.

use uwasa_sim_scenario::NodeIndex;

use super::matrix::NodeSet;

#[derive(Clone, Debug, Default)]
struct Subject {
    accusers: Option<NodeSet>,
    /// The incarnation at which its present process is declared failed.
    failed_at: Option<u32>,
    /// Verdicts below this incarnation belong to a flap that is counted.
    counted_below: u32,
}

#[derive(Debug)]
pub(super) struct Accusations {
    subjects: Vec<Subject>,
    pub(super) flaps: u64,
}

impl Accusations {
    pub(super) fn new(members: usize) -> Self {
        Self { subjects: vec![Subject::default(); members], flaps: 0 }
    }

    /// `observer` declares a live member failed.
    pub(super) fn on_failed(&mut self, observer: NodeIndex, subject: NodeIndex, incarnation: u32) {
        let members = self.subjects.len();
        let it = &mut self.subjects[subject as usize];
        it.accusers.get_or_insert_with(|| NodeSet::new(members)).set(observer, true);
        if incarnation >= it.counted_below {
            it.failed_at = it.failed_at.max(Some(incarnation));
        }
    }

    /// `observer` lists a member as alive that it did not.
    pub(super) fn on_alive(&mut self, observer: NodeIndex, subject: NodeIndex) {
        let it = &mut self.subjects[subject as usize];
        if it.accusers.as_ref().is_some_and(|all| all.contains(observer))
            && let Some(incarnation) = it.failed_at.take()
        {
            it.counted_below = incarnation.saturating_add(1);
            self.flaps += 1;
        }
    }

    /// The process of a member ends.
    pub(super) fn on_stopped(&mut self, subject: NodeIndex) {
        let it = &mut self.subjects[subject as usize];
        (it.failed_at, it.counted_below) = (None, 0);
    }

    pub(super) fn accused(&self) -> Vec<(NodeIndex, u32)> {
        (0..)
            .zip(&self.subjects)
            .filter_map(|(member, it)| Some((member, it.accusers.as_ref()?.len())))
            .collect()
    }
}
