//! The member lists of real agents, as their member events describe them.

use uwasa_core::trace::{MemberState, MemberStatus};
use uwasa_sim_scenario::NodeIndex;

/// For each host whose agent runs, the status that it gives each member.
#[derive(Debug)]
pub(crate) struct MemberLists(Vec<Option<Vec<Option<MemberStatus>>>>);

impl MemberLists {
    pub(crate) fn new(hosts: usize) -> Self {
        Self(vec![None; hosts])
    }

    pub(crate) fn start(&mut self, host: NodeIndex) {
        self.0[host as usize] = Some(vec![None; self.0.len()]);
    }

    pub(crate) fn stop(&mut self, host: NodeIndex) {
        self.0[host as usize] = None;
    }

    pub(crate) fn is_running(&self, host: NodeIndex) -> bool {
        self.0[host as usize].is_some()
    }

    pub(crate) fn set(
        &mut self,
        observer: NodeIndex,
        subject: NodeIndex,
        to: Option<MemberStatus>,
    ) {
        if let Some(list) = &mut self.0[observer as usize] {
            list[subject as usize] = to;
        }
    }

    pub(crate) fn status(&self, observer: NodeIndex, subject: NodeIndex) -> Option<MemberStatus> {
        self.0[observer as usize].as_ref()?[subject as usize]
    }

    /// A suspicion causes no member event, so a suspect counts as alive.
    pub(crate) fn state(&self, observer: NodeIndex, subject: NodeIndex) -> Option<MemberState> {
        self.status(observer, subject).map(|status| match status {
            MemberStatus::Alive | MemberStatus::Leaving => MemberState::Alive,
            MemberStatus::Left => MemberState::Left,
            MemberStatus::Failed => MemberState::Dead,
        })
    }
}
