//! What damaged and replayed datagrams have told their receivers.
//!
//! Pings, acks and the gossip on them have no checksum, so a flipped bit can forge a valid message. Such datagrams are decoded here, and
//! the checkers allow exactly the claims in them:
//!
//! | invariant | allows |
//! |---|---|
//! | `incarnation`, `profile`, `causes` | a record of the member and incarnation that a forged message names |
//! | `convergence` | wrong tags or a wrong address in such a record, or in a replayed one of a member that has restarted |
//! | `delivery` | an unknown event with the Lamport time of a forged one |
//! | `query` | responses that the filters or flags exclude, if that query or a response to it was forged |
//! | `tombstone` | the early erasure of a member that a forged message prunes |
//! | `bounds` | what the receiver drops of a damaged datagram; undecodable messages in a run with a forged query |
//! | `ack_identity` | a wrong ack near such a datagram |
//!
//! A wrong record lasts, because gossip does not replace a record of the current incarnation. The summary counts the seconds in which a
//! host got such input. Clock faults need no allowance, because timers, ages and deadlines are judged on the clock of their host.

use uwasa_core::internal::wire_bytes;
use uwasa_core::msg::serf::SerfMessageType;
use uwasa_core::msg::swim::MessageType;
use uwasa_core::stats::Stats;
use uwasa_core::time::SECOND;
use uwasa_core::wire::packet::{Packer, PacketRules, Unpacked};
use uwasa_core::wire::seal::Sealer;
use uwasa_core::wire::{serf, swim};
use uwasa_sim_scenario::{Nanos, NodeIndex};

use super::{Finding, Map, Set, Stage};
use crate::fact::{Arrived, Fact, Moment, WorldView};

/// What a message is about.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum Topic {
    /// A member at an incarnation.
    Record(Box<str>, u32),
    /// The erasure of a member.
    Prune(Box<str>),
    /// The user event of this Lamport time.
    Event(u64),
    /// The query of this id, or a response to it.
    Query(u32),
}

/// A kind of input for which a checker makes an allowance.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Tamper {
    Damaged,
    DamagedOrReplayed,
    ForgedRecord,
    ForgedPrune,
    ForgedEvent,
    ForgedQuery,
}

#[derive(Debug, Default)]
pub(super) struct Tampering {
    /// The datagrams that will arrive damaged, as they were sent, by serial number.
    originals: Map<u64, Box<[u8]>>,
    forged: Set<Topic>,
    replayed: Set<Topic>,
    /// When a damaged or replayed datagram from or to each host last arrived.
    touched_at: Map<NodeIndex, Nanos>,
    /// The seconds in which hosts got such input.
    seconds: Set<(Tamper, NodeIndex, u64)>,
}

impl Tampering {
    pub(super) fn observe(&mut self, moment: Moment, fact: &Fact<'_>, world: WorldView<'_>) {
        match *fact {
            Fact::Sent { serial, bytes, damage, .. } if !damage.is_none() => {
                self.originals.insert(serial, bytes.into());
            }
            Fact::Input(Arrived::Datagram { from, serial, damaged, replayed, .. })
                if damaged || replayed =>
            {
                self.touched_at.extend([(from, moment.at), (moment.node, moment.at)]);
                self.count(Tamper::DamagedOrReplayed, moment);
                let Some(packet) = world.fabric.packets.find(serial, damaged) else { return };
                let arrived = messages(&packet.bytes, moment.node, world);
                if damaged {
                    self.damaged(moment, serial, &arrived, world);
                } else {
                    self.replayed.extend(arrived.iter().filter_map(|it| topic(it)));
                }
            }
            _ => {}
        }
    }

    fn damaged(&mut self, moment: Moment, serial: u64, arrived: &[Vec<u8>], world: WorldView<'_>) {
        self.count(Tamper::Damaged, moment);
        let original = self.originals.get(&serial).filter(|_| !arrived.is_empty());
        let sent = original.map(|it| messages(it, moment.node, world)).unwrap_or_default();
        for topic in arrived.iter().filter(|it| !sent.contains(it)).filter_map(|it| topic(it)) {
            let kind = match topic {
                Topic::Record(..) => Tamper::ForgedRecord,
                Topic::Prune(_) => Tamper::ForgedPrune,
                Topic::Event(_) => Tamper::ForgedEvent,
                Topic::Query(_) => Tamper::ForgedQuery,
            };
            self.count(kind, moment);
            self.forged.insert(topic);
        }
    }

    fn count(&mut self, kind: Tamper, moment: Moment) {
        self.seconds.insert((kind, moment.node, moment.at / SECOND));
    }

    pub(super) fn is_forged(&self, topic: &Topic) -> bool {
        self.forged.contains(topic)
    }

    pub(super) fn is_replayed(&self, topic: &Topic) -> bool {
        self.replayed.contains(topic)
    }

    /// Whether a forged query may be on its way. Nodes pass it on even if its filters are malformed.
    pub(super) fn has_forged_query(&self) -> bool {
        self.forged.iter().any(|it| matches!(it, Topic::Query(_)))
    }

    /// The senders and receivers of the damaged or replayed datagrams since then.
    pub(super) fn touched_since(&self, since: Nanos) -> impl Iterator<Item = NodeIndex> {
        self.touched_at.iter().filter(move |(_, at)| **at >= since).map(|(host, _)| *host)
    }
}

impl Tamper {
    /// Reports each second in which a host got such input, as that host's share of the cluster.
    pub(super) fn excuse(self, stage: Stage<'_>, finding: &mut Finding) {
        let seconds = stage.phase.tampering.seconds.iter().filter(|it| it.0 == self).count();
        let reason = match self {
            Self::Damaged | Self::DamagedOrReplayed => "damaged or replayed datagrams",
            _ => "messages forged by bit flips",
        };
        finding.excuse(reason, SECOND * seconds as u64 / stage.scene.nodes.len() as u64);
    }
}

/// The messages that `host` can read in a datagram.
fn messages(bytes: &[u8], host: NodeIndex, world: WorldView<'_>) -> Vec<Vec<u8>> {
    let Some(node) = &world.nodes[host as usize] else { return Vec::new() };
    let config = &world.scenario.config;
    let rules = PacketRules {
        label: &config.label,
        skip_inbound_label_check: config.skip_inbound_label_check,
        sealer: &Sealer::new(node.keyring()),
        // Only for sending.
        seal_version: 0,
        verify_incoming: config.verify_incoming,
        verify_outgoing: config.verify_outgoing,
        compression: config.compression,
    };
    // The network of a large world replays abridged datagrams.
    let wire = wire_bytes(bytes, config, world.pool, &mut Packer::default());
    let (bytes, mut unpacked) = (wire.as_deref().unwrap_or(bytes), Unpacked::default());
    unpacked.unpack(bytes, &rules, &mut Stats::default());
    (0..unpacked.len()).map(|index| unpacked.message(bytes, index).to_vec()).collect()
}

fn topic(message: &[u8]) -> Option<Topic> {
    let (&kind, body) = message.split_first()?;
    let claim = match MessageType::from_byte(kind)? {
        MessageType::Alive => swim::decode_alive(body).map(|it| (it.node, it.incarnation)),
        MessageType::Suspect => swim::decode_suspect(body).map(|it| (it.node, it.incarnation)),
        MessageType::Dead => swim::decode_dead(body).map(|it| (it.node, it.incarnation)),
        MessageType::User => return serf_topic(body),
        _ => return None,
    };
    claim.ok().map(|(name, incarnation)| Topic::Record(name.into(), incarnation))
}

fn serf_topic(message: &[u8]) -> Option<Topic> {
    let (&kind, body) = message.split_first()?;
    Some(match SerfMessageType::from_byte(kind)? {
        SerfMessageType::Leave => {
            Topic::Prune(serf::decode_leave_intent(body).ok().filter(|it| it.prune)?.node.into())
        }
        SerfMessageType::UserEvent => Topic::Event(serf::decode_user_event(body).ok()?.ltime),
        SerfMessageType::Query => Topic::Query(serf::decode_query(body).ok()?.id),
        SerfMessageType::QueryResponse => Topic::Query(serf::decode_query_response(body).ok()?.id),
        SerfMessageType::Relay => serf_topic(serf::decode_relay(body).ok()?.1)?,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use crate::check::testing::Stand;

    const FAULTS: &str = "
[[fault]]
at = '1s'
degrade = { corrupt = 0.05, replay = 0.1 }
[[fault]]
at = '1s'
clock = { nodes = ['*'], drift = 0.5, jump = '5s' }
[[work]]
at = '5s'
event = 'deploy'
[[work]]
at = '6s'
set_tags = { a = 'b' }
nodes = ['host1']
[[fault]]
at = '10s'
crash = ['host3']
";

    #[test]
    fn corruption_replay_and_wrong_clocks_hide_no_bug() {
        for (checker, mutant) in [
            ("delivery", "event_forwarded_changed"),
            ("profile", "stale_profile_kept"),
            ("causes", "dead_without_suspicion"),
            ("tombstone", "reaps_too_early"),
        ] {
            assert!(Stand::run(checker, FAULTS, 60).passes(), "{checker}");
            let planted = format!("config.mutant = '{mutant}'{FAULTS}");
            assert!(Stand::run(checker, &planted, 60).violations() > 0, "{mutant}");
        }
    }
}
