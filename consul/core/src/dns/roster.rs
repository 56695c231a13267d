//! The healthy instances under a service name, prepared so that drawing some of them takes no longer in a large service.

use std::net::IpAddr;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use hickory_proto::rr::RecordType;
use uwasa_core::collections::Order as _;
use uwasa_core::rng::Rng;

use super::Settings;
use super::endpoint::Endpoint;
use super::name::{NameKind, is_in_zone, parse};
use super::route::{service_and_tag, service_labels, split};
use crate::acl::{Authorizer, Resource};
use crate::entry::folded;
use crate::memo::{Key, Memo, OnNode, refresh};
use crate::query::{self, Instance, Selection};
use crate::store::{NodeRow, Scope, ServiceRow, Store, Topic, Version};

/// Up to so many instances, looking at all is as quick as a roster.
pub(super) const FEW: usize = 2;
/// What a member takes beside its names.
const MEMBER_BYTES: usize = 256;

/// Which instances a name stands for.
#[derive(Clone, Copy)]
pub(super) struct Wanted<'a, 'n> {
    pub(super) store: &'a Store,
    pub(super) caller: &'a Authorizer,
    pub(super) settings: &'a Settings,
    pub(super) translate: bool,
    pub(super) name: &'n str,
    /// Empty for any.
    pub(super) tag: &'n str,
    /// Only the instances that have a port of this name.
    pub(super) port: Option<&'n str>,
}

pub(super) struct Roster {
    members: Vec<Arc<Member>>,
    /// The positions of the members that the caller may see, without those whose host name DNS cannot carry.
    usable: Vec<usize>,
    pub(super) is_empty: bool,
    /// The instances of the service. A lookup counts them as its cost, whether or not it has built the roster.
    pub(super) examined: usize,
    pub(super) has_addresses: bool,
    /// A host name is one of the zone, and so may be a dead end.
    pub(super) leads_into_zone: bool,
    /// A host name is one of this service's own names, so the answer depends on which of them is asked.
    pub(super) names_own_service: bool,
    /// A member that the caller may not see.
    hidden: Option<usize>,
    /// For A, AAAA and any other type: the addresses of all usable members, in order.
    addresses: [OnceLock<Arc<[IpAddr]>>; 3],
}

struct Member {
    node: String,
    id: String,
    is_warning: bool,
    named_port: Option<i64>,
    is_shown: bool,
    /// Without its host name.
    endpoint: Endpoint<'static>,
    /// `None` if it has neither an address nor a valid host name.
    is_in_zone: Option<bool>,
    names_own_service: bool,
}

impl OnNode for Member {
    fn node(&self) -> &str {
        &self.node
    }
}

/// Whether the caller may see a node and an instance on it.
pub(super) fn shows(caller: &Authorizer, node: &NodeRow, instance: Option<&ServiceRow>) -> bool {
    instance.is_none_or(|row| caller.allows_in_dns(Resource::Service.read(&row.service.name)))
        && caller.allows_in_dns(Resource::Node.read(&node.node.name))
}

impl<'a> Wanted<'a, '_> {
    /// The healthy ones of some instances, whoever asks.
    pub(super) fn select(&self, rows: &mut dyn Iterator<Item = &'a ServiceRow>) -> Selection<'a> {
        let Self { store, tag, .. } = *self;
        let mut selection = query::select(store, rows, self.settings.only_passing, &[], |row| {
            tag.is_empty() || query::has_tag(row, tag)
        });
        if let Some(port) = self.port {
            selection.instances.retain_mut(|one| {
                one.named_port = store.services().listeners(one.row).and_then(|it| it.port(port));
                one.named_port.is_some()
            });
        }
        selection
    }

    /// Whether a visible instance has the tag, healthy or not.
    pub(super) fn is_tagged(&self, memo: Option<&Memo>) -> bool {
        let Self { store, caller, name, tag, .. } = *self;
        let find = || {
            store.services().named(name).any(|row| {
                query::has_tag(row, tag)
                    && store
                        .nodes()
                        .get(&row.node)
                        .is_some_and(|node| shows(caller, node, Some(row)))
            })
        };
        memo.map_or_else(find, |memo| {
            *memo.get(&self.key("tagged", self.viewer()), |_| (find(), 0))
        })
    }

    fn viewer(&self) -> &'a Authorizer {
        self.caller.within(&[Scope::Catalog])
    }

    fn key(&self, kind: &str, viewer: &Authorizer) -> Key {
        let Settings { domain, alt_domain, only_passing, .. } = self.settings;
        let key = Key::new(kind, self.store.version(&[Topic::Service(folded(self.name))]));
        let texts = [self.name, self.tag, self.port.unwrap_or_default(), domain, alt_domain];
        let flags = [*only_passing, self.translate, self.port.is_some()].map(u8::from);
        texts.iter().fold(key, |key, text| key.and(text.as_bytes())).and(&flags).seen_by(viewer)
    }

    /// Whether its roster is ready, and answers by itself.
    pub(super) fn is_ready(&self, memo: &Memo) -> bool {
        memo.peek::<Roster>(&self.key("roster", self.viewer()))
            .is_some_and(|it| !it.leads_into_zone)
    }

    pub(super) fn roster(&self, memo: &Memo) -> Arc<Roster> {
        let viewer = self.viewer();
        let roster = memo.get(&self.key("roster", viewer), |former| self.build(former, viewer));
        if !viewer.is_open() {
            // Another token with these rules may have built it. The ACL audit must know of this one too.
            for at in roster.hidden.iter().chain(roster.usable.first()) {
                roster
                    .instance(self.store, *at)
                    .inspect(|one| _ = shows(viewer, one.node, Some(one.row)));
            }
        }
        roster
    }

    /// Whether a host name is a name of this service, with any tag and datacenter.
    fn is_named_by(&self, host: &str) -> bool {
        let kind = parse(host).map(|name| NameKind::new(&name, self.settings));
        let Some(NameKind::Zone(labels)) = kind else { return false };
        service_labels(split(&labels).0)
            .and_then(|(service, _)| service_and_tag(service))
            .is_some_and(|(name, _)| name.eq_ignore_ascii_case(self.name))
    }

    fn build(&self, former: Option<(&Version, &Roster)>, viewer: &Authorizer) -> (Roster, usize) {
        let member = |one: &Instance<'_>| {
            let endpoint = Endpoint::of_instance(one, self.translate);
            Arc::new(Member {
                node: one.row.node.clone(),
                id: one.row.service.id.clone(),
                is_warning: one.is_warning,
                named_port: one.named_port,
                is_shown: shows(viewer, one.node, Some(one.row)),
                endpoint: endpoint.without_host(),
                is_in_zone: if endpoint.is_alias() {
                    parse(endpoint.host).map(|name| is_in_zone(&name, self.settings))
                } else {
                    Some(false)
                },
                names_own_service: endpoint.is_alias() && self.is_named_by(endpoint.host),
            })
        };
        let former = former.map(|(version, roster)| (version, &*roster.members));
        let members = refresh(self.store, &folded(self.name), former, |rows, members| {
            members.extend(self.select(&mut rows.iter().copied()).instances.iter().map(member));
            Some(())
        })
        .unwrap_or_default();
        let shown = || members.iter().enumerate().filter(|(_, it)| it.is_shown);
        let bytes = members.iter().map(|it| MEMBER_BYTES + it.node.len() + it.id.len()).sum();
        let roster = Roster {
            usable: shown().filter_map(|(at, it)| it.is_in_zone.map(|_| at)).collect(),
            is_empty: shown().next().is_none(),
            has_addresses: shown().any(|(_, it)| !it.endpoint.is_alias()),
            leads_into_zone: shown().any(|(_, it)| it.is_in_zone == Some(true)),
            names_own_service: shown().any(|(_, it)| it.names_own_service),
            hidden: members.iter().position(|it| !it.is_shown),
            addresses: Default::default(),
            examined: self.store.services().count(self.name, usize::MAX),
            members,
        };
        (roster, bytes)
    }
}

impl Roster {
    fn instance<'a>(&self, store: &'a Store, at: usize) -> Option<Instance<'a>> {
        let Member { ref node, ref id, is_warning, named_port, .. } = *self.members[at];
        Some(Instance {
            node: store.nodes().get(node)?,
            row: store.services().get(node, id)?,
            is_warning,
            named_port,
            is_self_named: false,
        })
    }

    /// The first `count` instances of a shuffle.
    pub(super) fn draw_instances<'a>(
        &self,
        store: &'a Store,
        count: usize,
        rng: &mut Rng,
    ) -> Vec<Instance<'a>> {
        draw(&self.usable, count, rng)
            .into_iter()
            .filter_map(|at| self.instance(store, at))
            .collect()
    }

    /// The addresses for a question of this type, in order, each once for every instance that has it.
    pub(super) fn addresses(&self, kind: RecordType) -> &Arc<[IpAddr]> {
        let at = [RecordType::A, RecordType::AAAA].iter().position(|it| *it == kind).unwrap_or(2);
        self.addresses[at].get_or_init(|| {
            let mut all: Vec<_> = self
                .usable
                .iter()
                .flat_map(|at| self.members[*at].endpoint.addresses(kind))
                .collect();
            all.order();
            all.into()
        })
    }
}

/// The first `count` distinct values of a shuffle of sorted ones.
pub(super) fn draw<T: Copy + Ord>(sorted: &[T], count: usize, rng: &mut Rng) -> Vec<T> {
    if count >= sorted.len() && sorted.is_sorted_by(|one, next| one < next) {
        let mut all = sorted.to_vec();
        rng.shuffle(&mut all);
        return all;
    }
    let (mut drawn, mut taken, mut left) = (Vec::new(), Vec::<Range<usize>>::new(), sorted.len());
    while drawn.len() < count && left > 0 {
        // A position among the remaining values becomes one among all.
        let (mut at, mut passed) = (rng.index(left), 0);
        while let Some(run) = taken.get(passed).filter(|run| run.start <= at) {
            (at, passed) = (at + run.len(), passed + 1);
        }
        let value = sorted[at];
        let run =
            sorted.partition_point(|it| *it < value)..sorted.partition_point(|it| *it <= value);
        left -= run.len();
        taken.insert(passed, run);
        drawn.push(value);
    }
    drawn
}
