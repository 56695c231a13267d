//! SWIM's member table: docs/protocol.md, "Member states".

use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;
use uwasa_core::config::{Config, is_strict_name};
use uwasa_core::msg::swim::{Alive, Dead, Suspect};
use uwasa_core::node::Node;
use uwasa_core::pool::{NodeId, Pool, Profile, Vsn, WireAddr};
use uwasa_core::time::duration_nanos;
use uwasa_core::trace::{MemberState, MemberStatus};
use uwasa_core::wire::swim;
use uwasa_sim_scenario::Nanos;

use super::Verdict;
use super::conflict::Rival;
use super::members::{Change, Forced};
use super::process::{Duty, Process};
use super::step::Step;
use super::suspicion::Suspicion;
use super::wire::encoded;

/// Bytes of a name, and of metadata.
pub(super) const TEXT_MAX: usize = 1_024;
/// For so many probe intervals a rejected address is kept.
const NEW_ADDRESS_PROBES: u64 = 30;

pub(super) struct Row {
    pub(super) profile: Profile,
    /// `None`: SWIM has forgotten it.
    pub(super) state: Option<MemberState>,
    pub(super) incarnation: u32,
    pub(super) changed_at: Nanos,
    pub(super) suspicion: Option<Box<Suspicion>>,
    /// A rejected claim from another address: its incarnation, and until when it counts.
    new_address: Option<Box<(Profile, u32, Nanos)>>,
    /// When that claim is to be reconsidered.
    moves_at: Option<Nanos>,
    /// Probes of others since it should have been probed or forgotten.
    pub(super) passed_over: usize,
    /// `None`: Serf has no record.
    pub(super) status: Option<MemberStatus>,
    pub(super) ltime: u64,
    /// When it failed or left, and when its status last changed.
    pub(super) gone_at: Nanos,
    pub(super) status_at: Nanos,
    pub(super) forced: Option<Forced>,
}

impl Row {
    pub(super) const fn new(profile: Profile) -> Self {
        Self {
            profile,
            state: None,
            incarnation: 0,
            changed_at: 0,
            suspicion: None,
            new_address: None,
            moves_at: None,
            passed_over: 0,
            status: None,
            ltime: 0,
            gone_at: 0,
            status_at: 0,
            forced: None,
        }
    }

    /// Alive or suspect.
    pub(super) fn is_live(&self) -> bool {
        self.state.is_some_and(|it| it <= MemberState::Suspect)
    }

    pub(super) fn addr(&self) -> SocketAddr {
        self.profile.socket_addr()
    }

    pub(super) fn has_new_address(&self, now: Nanos) -> bool {
        self.new_address.as_ref().is_some_and(|it| it.1 > self.incarnation && now < it.2)
    }
}

pub(super) struct Table {
    /// By id.
    rows: Vec<Option<Row>>,
    /// When a state or a status last changed.
    pub(super) changed_at: Nanos,
    /// The most members that SWIM has had.
    pub(super) len_max: usize,
}

impl Table {
    pub(super) fn of(node: &Node, pool: &Pool, now: Nanos) -> Self {
        let mut this = Self { rows: Vec::new(), changed_at: now, len_max: node.members_len() };
        for it in node.members(pool) {
            let row = this.entry(it.profile);
            (row.state, row.incarnation) = (it.state, it.incarnation);
            (row.status, row.ltime) = (Some(it.status), it.status_ltime);
        }
        this
    }

    pub(super) fn entry(&mut self, profile: &Profile) -> &mut Row {
        let index = profile.node.index();
        self.rows.resize_with(self.rows.len().max(index + 1), || None);
        self.rows[index].get_or_insert_with(|| Row::new(profile.clone()))
    }

    pub(super) fn get(&self, id: NodeId) -> Option<&Row> {
        self.rows.get(id.index())?.as_ref()
    }

    pub(super) fn get_mut(&mut self, id: NodeId) -> Option<&mut Row> {
        self.rows.get_mut(id.index())?.as_mut()
    }

    /// The row of a member that is known to have one.
    pub(super) fn row(&mut self, id: NodeId) -> &mut Row {
        self.get_mut(id).expect("rows stay")
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Row> {
        self.rows.iter().flatten()
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Row> {
        self.rows.iter_mut().flatten()
    }

    pub(super) fn count(&self, counts: impl Fn(&Row) -> bool) -> usize {
        self.iter().filter(|it| counts(it)).count()
    }

    /// The members of SWIM, in any state.
    pub(super) fn len(&self) -> usize {
        self.count(|it| it.state.is_some())
    }

    /// How many members a random choice of `wanted` among `eligible` ones is sure to find. In a larger table it has limited tries.
    pub(super) fn sure_choice(&self, wanted: usize, eligible: usize) -> usize {
        let len = self.len();
        if len < 3 * wanted || (len >= 12 && eligible + 2 >= len && len >= 4 * wanted) {
            wanted.min(eligible)
        } else {
            0
        }
    }

    fn set_state(&mut self, id: NodeId, state: Option<MemberState>, incarnation: u32, now: Nanos) {
        let row = self.row(id);
        row.incarnation = incarnation;
        if row.state != state {
            (row.state, row.changed_at, row.suspicion) = (state, now, None);
            row.passed_over = 0;
            (self.changed_at, self.len_max) = (now, self.len().max(self.len_max));
        }
    }
}

/// ⌈log₁₀(*n* + 1)⌉.
pub(super) fn digits(members: usize) -> u32 {
    members.checked_ilog10().map_or(0, |it| it + 1)
}

fn is_allowed(ip: IpAddr, config: &Config) -> bool {
    config.cidrs_allowed.is_empty()
        || config.cidrs_allowed.iter().any(|it| it.contains(&ip.to_canonical()))
}

impl Process {
    pub(super) fn own(&self) -> &Row {
        self.table.get(self.me).expect("a node has its own row")
    }

    pub(super) fn has_peers(&self) -> bool {
        self.table.iter().any(|it| it.profile.node != self.me && it.is_live())
    }

    pub(super) fn port(&self, port: u16, config: &Config) -> u16 {
        if port == 0 || config.protocol_version == 1 { self.own().profile.port } else { port }
    }

    /// The profile in a claim, unless that is invalid. A name that nobody has accepted has no id.
    pub(super) fn read_claim(&self, claim: &Alive<'_>, step: &Step<'_>) -> Option<Profile> {
        let vsn: [u8; 6] = claim.vsn?.try_into().ok()?;
        let meta = claim.meta.unwrap_or_default();
        let is_valid = vsn[0] > 0
            && vsn.chunks(3).all(|it| (it[0]..=it[1]).contains(&it[2]))
            && (1..=TEXT_MAX).contains(&claim.node.len())
            && meta.len() <= TEXT_MAX
            && (!step.config.validate_node_names || is_strict_name(claim.node));
        let node = step.pool.find(claim.node).unwrap_or(NodeId(u32::MAX));
        let known = self.table.get(node).map(|it| &it.profile.meta).filter(|it| ***it == *meta);
        Some(Profile {
            node,
            addr: WireAddr::from_wire(claim.addr?).filter(|_| is_valid)?,
            port: self.port(claim.port, step.config),
            vsn: Vsn(vsn),
            meta: known.cloned().unwrap_or_else(|| Bytes::copy_from_slice(meta)),
        })
    }

    pub(super) fn on_alive_message(
        &mut self,
        from: SocketAddr,
        claim: &Alive<'_>,
        step: &mut Step<'_>,
    ) -> Verdict {
        let profile = self.read_claim(claim, step).filter(|_| is_allowed(from.ip(), step.config));
        profile.map_or(Ok(()), |it| self.on_alive(it, claim.incarnation, step))
    }

    pub(super) fn on_alive(
        &mut self,
        profile: Profile,
        incarnation: u32,
        step: &mut Step<'_>,
    ) -> Verdict {
        let id = profile.node;
        let known = self.table.get(id).filter(|it| it.state.is_some());
        let is_there = known
            .is_some_and(|it| (it.profile.addr, it.profile.port) == (profile.addr, profile.port));
        if incarnation == 0 || !(is_there || is_allowed(profile.addr.ip(), step.config)) {
            return Ok(());
        }
        ensure!(id.0 != u32::MAX, "ignores the new member at {}", profile.socket_addr());
        let Some(row) = known else { return self.accept_alive(profile, incarnation, step) };
        let (is_newer, reclaim) =
            (incarnation > row.incarnation, duration_nanos(step.config.dead_node_reclaim));
        let is_accepted = match row.state {
            Some(MemberState::Left) if id == self.me => false,
            _ if id == self.me && !is_there => {
                let rival = Rival { addr: profile.socket_addr(), incarnation };
                self.members.changes.push((id, Change::Contested(rival)));
                false
            }
            _ if id == self.me => {
                let differs = incarnation == row.incarnation && profile != row.profile;
                return if is_newer || differs { self.refute(incarnation, step) } else { Ok(()) };
            }
            _ if is_there => is_newer,
            Some(MemberState::Left) => true,
            Some(MemberState::Dead) => {
                is_newer && step.rules.dead_names_move
                    || reclaim > 0 && step.now - row.changed_at > reclaim
            }
            _ if is_newer && step.rules.dead_names_move => {
                let until =
                    step.now + NEW_ADDRESS_PROBES * duration_nanos(step.config.probe_interval);
                self.table.row(id).new_address = Some(Box::new((profile, incarnation, until)));
                return self.hasten_suspicion(id, step);
            }
            _ => false,
        };
        if !is_accepted {
            return Ok(());
        }
        let row = self.table.row(id);
        (row.new_address, row.moves_at) = (None, None);
        self.accept_alive(profile, incarnation, step)
    }

    pub(super) fn accept_alive(
        &mut self,
        profile: Profile,
        incarnation: u32,
        step: &Step<'_>,
    ) -> Verdict {
        let (id, row) = (profile.node, self.table.entry(&profile));
        if !row.is_live() {
            self.members.changes.push((id, Change::Joined));
        } else if row.profile.meta != profile.meta {
            self.members.changes.push((id, Change::Updated));
        }
        row.profile = profile;
        self.table.set_state(id, Some(MemberState::Alive), incarnation, step.now);
        self.broadcast_alive(id, step);
        Ok(())
    }

    pub(super) fn broadcast_alive(&mut self, id: NodeId, step: &Step<'_>) {
        let Row { profile, incarnation, .. } = self.table.row(id);
        let message = Alive {
            incarnation: *incarnation,
            node: step.name(id),
            addr: Some(profile.addr.as_bytes()),
            port: profile.port,
            meta: Some(&*profile.meta).filter(|it| !it.is_empty()),
            vsn: Some(&profile.vsn.0),
        };
        self.queues.push_fact(id, encoded(|out| swim::encode_alive(&message, out)));
    }

    fn refute(&mut self, accused: u32, step: &Step<'_>) -> Verdict {
        let own = self.table.row(self.me);
        own.incarnation = own.incarnation.max(accused).saturating_add(1);
        self.probes.change_health(1, step.config);
        self.broadcast_alive(self.me, step);
        Ok(())
    }

    /// The state of a member against which an accusation counts.
    fn accused(&self, id: NodeId, incarnation: u32) -> Option<MemberState> {
        self.table.get(id).filter(|it| it.is_live() && incarnation >= it.incarnation)?.state
    }

    pub(super) fn on_suspect(
        &mut self,
        id: NodeId,
        incarnation: u32,
        from: &str,
        step: &mut Step<'_>,
    ) -> Verdict {
        match self.accused(id, incarnation) {
            None => return Ok(()),
            Some(_) if id == self.me => return self.refute(incarnation, step),
            Some(MemberState::Alive) => {
                self.table.set_state(id, Some(MemberState::Suspect), incarnation, step.now);
                self.begin_suspicion(id, from, step)?;
            }
            Some(_) if self.confirm_suspicion(id, from, step)? => {}
            Some(_) => return Ok(()),
        }
        let message = Suspect { incarnation, node: step.name(id), from };
        self.queues.push_fact(id, encoded(|out| swim::encode_suspect(&message, out)));
        Ok(())
    }

    /// `is_hearsay`: it has come by gossip.
    pub(super) fn on_dead(
        &mut self,
        id: NodeId,
        incarnation: u32,
        from: &str,
        is_hearsay: bool,
        step: &mut Step<'_>,
    ) -> Verdict {
        let Some(state) = self.accused(id, incarnation) else { return Ok(()) };
        if id == self.me {
            return self.refute(incarnation, step);
        }
        if is_hearsay && from != step.name(id) && step.rules.verify_deaths {
            if state == MemberState::Alive {
                self.on_suspect(id, incarnation, from, step)?;
            }
            if self.defers_death(id, step)? {
                return Ok(());
            }
        }
        self.accept_dead(id, incarnation, from, step);
        Ok(())
    }

    pub(super) fn accept_dead(
        &mut self,
        id: NodeId,
        incarnation: u32,
        from: &str,
        step: &Step<'_>,
    ) {
        let message = Dead { incarnation, node: step.name(id), from };
        let state = if from == message.node { MemberState::Left } else { MemberState::Dead };
        self.table.set_state(id, Some(state), incarnation, step.now);
        self.queues.push_fact(id, encoded(|out| swim::encode_dead(&message, out)));
        self.members.changes.push((id, Change::Departed));
        let row = self.table.row(id);
        row.moves_at = row.has_new_address(step.now).then_some(step.now + 1);
        row.new_address.take_if(|_| row.moves_at.is_none());
    }

    pub(super) fn apply_new_address(&mut self, id: NodeId, step: &mut Step<'_>) -> Verdict {
        let claim =
            self.table.get_mut(id).and_then(|it| it.moves_at.take().and(it.new_address.take()));
        claim.map_or(Ok(()), |it| self.on_alive(it.0, it.1, step))
    }

    pub(super) fn forget(&mut self, id: NodeId, step: &Step<'_>) -> Verdict {
        let age = duration_nanos(step.config.gossip_to_the_dead);
        let is_old = |it: &Row| !it.is_live() && step.now - it.changed_at > age;
        ensure!(
            id != self.me && self.table.get(id).is_some_and(is_old),
            "forgets {} before it has been dead for gossip_to_the_dead",
            step.name(id)
        );
        self.table.set_state(id, None, 0, step.now);
        Ok(())
    }

    pub(super) fn compare_table(&self, step: &Step<'_>) -> Verdict {
        let words = |state: Option<MemberState>| {
            state.map_or("unknown".into(), |it| format!("{it:?}").to_lowercase())
        };
        for row in self.table.iter() {
            let id = row.profile.node;
            let view = step.node.member(id, step.pool);
            let state = view.as_ref().map_or_else(|| step.node.member_state(id), |it| it.state);
            let name = || step.name(id);
            ensure!(
                state == row.state,
                "holds {} as {} instead of {}",
                name(),
                words(state),
                words(row.state)
            );
            let status = view.as_ref().map(|it| it.status);
            let word = |it: Option<MemberStatus>| it.map_or("erased", MemberStatus::as_str);
            ensure!(
                status == row.status,
                "lists {} as {} instead of {}",
                name(),
                word(status),
                word(row.status)
            );
            let Some(view) = view else { continue };
            ensure!(
                *view.profile == row.profile,
                "has outdated or wrong tags, versions or address of {}",
                name()
            );
            for (what, found, expected) in [
                ("incarnation", view.incarnation.into(), row.incarnation.into()),
                ("intent time", view.status_ltime, row.ltime),
            ] {
                ensure!(
                    found == expected,
                    "has {what} {found} for {} instead of {expected}",
                    name()
                );
            }
        }
        ensure!(
            step.node.members_len() == self.table.count(|it| it.status.is_some()),
            "lists a member that no valid message has announced"
        );
        Ok(())
    }

    pub(super) fn table_duties(&self, duty: &mut Duty, step: &Step<'_>) {
        for row in self.table.iter() {
            row.suspicion.iter().for_each(|it| it.duties(duty));
            row.moves_at
                .iter()
                .for_each(|at| duty.add(*at, "accept the new address of a dead member"));
            self.member_duties(row, duty, step);
        }
    }
}
