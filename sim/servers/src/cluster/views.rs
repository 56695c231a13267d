//! Compares the views of client agents with the states of servers, row by row and without deltas. Nothing here affects the run.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Debug;
use std::sync::Arc;

use uuid::Uuid;
use uwasa_consul_core::acl::Authorizer;
use uwasa_consul_core::acl::Resource::{Key, Node, Service};
use uwasa_consul_core::agent::{Response, SharedSnapshot, ViewState};
use uwasa_consul_core::store::{NodeRow, Store, Topic};
use uwasa_core::collections::CollectTree as _;
use uwasa_sim_engine::fact::{ServerFact, ViewFact};
use uwasa_sim_scenario::{Nanos, NodeIndex};

use super::{Cluster, Context, SECOND};

/// How many of the states behind deltas are kept.
const STATES_MAX: usize = 256;
/// Limits the product of the rows of the state and the agents whose views are compared.
const ROWS_MAX: u64 = 65_536;

#[derive(Default)]
pub(super) struct Views {
    pub(super) snapshot: Arc<SharedSnapshot>,
    served: VecDeque<ViewState>,
    rights: BTreeMap<Uuid, Authorizer>,
    /// The contents that were last compared on each host.
    compared: BTreeMap<NodeIndex, Vec<Arc<Store>>>,
    next_sweep: Nanos,
}

impl Views {
    /// A server sends a response.
    pub(super) fn note_reply(&mut self, response: &Response) {
        let Some((state, caller)) = response.delta_origin() else { return };
        self.rights.insert(state.rules, caller);
        if self.origin_of(&state).is_none() {
            self.served.truncate(STATES_MAX - 1);
            self.served.push_front(state);
        }
    }

    fn origin_of(&self, view: &ViewState) -> Option<&Store> {
        let place = |it: &ViewState| (it.source, it.store.index());
        self.served.iter().find(|it| place(it) == place(view)).map(|it| &*it.store)
    }

    /// The first row in which a view differs from what its rules show of a state.
    fn difference(&self, view: &ViewState, state: &Store) -> Option<String> {
        let Some(caller) = self.rights.get(&view.rules) else {
            return Some("has rules for which no server has sent rows".into());
        };
        let (rows, shows) =
            (&*view.store, |row: &&NodeRow| caller.allows(Node.read(&row.node.name)));
        match &view.topic {
            Topic::Tree(prefix) => mismatch(
                rows.keys().all(b""),
                state.keys().all(prefix).filter(|(key, _)| caller.allows(Key.read(key))),
            ),
            Topic::Nodes => mismatch(rows.nodes().all(), state.nodes().all().filter(shows)),
            Topic::Node(name) => {
                mismatch(rows.nodes().all(), state.nodes().get(name).filter(shows))
            }
            Topic::Services => mismatch(tags(rows, Authorizer::open()), tags(state, caller)),
            Topic::Service(name) => service_difference(rows, state, name, caller),
            Topic::Key(_)
            | Topic::Checks
            | Topic::Sessions
            | Topic::SessionsOn(_)
            | Topic::Session(_)
            | Topic::Coordinates
            | Topic::Queries
            | Topic::All => Some("has a topic that cannot be subscribed to".into()),
        }
    }
}

fn mismatch<T: PartialEq + Debug>(
    found: impl IntoIterator<Item = T>,
    wanted: impl IntoIterator<Item = T>,
) -> Option<String> {
    let (mut found, mut wanted) = (found.into_iter(), wanted.into_iter());
    let text = |row: Option<T>| row.map_or("no row".into(), |it| format!("{it:?}"));
    loop {
        match (found.next(), wanted.next()) {
            (None, None) => return None,
            (one, other) if one == other => {}
            (one, other) => {
                return Some(format!("has {:.400} in place of {:.400}", text(one), text(other)));
            }
        }
    }
}

fn tags<'a>(store: &'a Store, caller: &Authorizer) -> BTreeMap<&'a str, BTreeSet<&'a String>> {
    let mut all = BTreeMap::<_, BTreeSet<_>>::new();
    for row in store.services().all().filter(|it| caller.allows(Service.read(&it.service.name))) {
        all.entry(&*row.service.name).or_default().extend(&row.service.tags);
    }
    all
}

fn service_difference(
    view: &Store,
    state: &Store,
    name: &str,
    caller: &Authorizer,
) -> Option<String> {
    let instances = state.services().named(name).filter(|row| {
        caller.allows(Service.read(&row.service.name))
            && state
                .nodes()
                .get(&row.node)
                .is_some_and(|it| caller.allows(Node.read(&it.node.name)))
    });
    let instances: BTreeMap<_, _> =
        instances.map(|row| ((&*row.node, &*row.service.id), row)).collect_tree();
    let nodes: BTreeSet<_> = instances.keys().map(|(node, _)| *node).collect_tree();
    let checks = nodes.iter().flat_map(|node| state.checks().of_node(node)).filter(|row| {
        row.check.service_id.is_empty()
            || instances.contains_key(&(&*row.node, &*row.check.service_id))
    });
    mismatch(view.services().all(), instances.values().copied())
        .or_else(|| {
            mismatch(view.nodes().all(), nodes.iter().filter_map(|it| state.nodes().get(it)))
        })
        .or_else(|| mismatch(view.checks().all(), checks))
}

impl Cluster {
    /// Reports the views of a host that an input has changed.
    pub(super) fn observe_views(&mut self, host: NodeIndex, context: &Context<'_>) {
        if self.facts.now >= self.views.next_sweep && !self.views.compared.is_empty() {
            self.sweep_views(context);
        }
        let (Some(agent), views) = (self.hosts[host as usize].agent(), &mut self.views) else {
            return;
        };
        let known = views.compared.get(&host);
        if known.is_none() && views.compared.len() as u64 * self.ledger.rows >= ROWS_MAX {
            return;
        }
        let is_new =
            |view: &ViewState| !known.into_iter().flatten().any(|it| Arc::ptr_eq(it, &view.store));
        let mut has_changed = false;
        for view in agent.view_states().map(|(view, _)| view).filter(is_new) {
            has_changed = true;
            let flaw = match views.origin_of(&view) {
                Some(state) => views.difference(&view, state),
                None if views.served.len() == STATES_MAX => continue,
                None => Some("is of no state that its server has sent".into()),
            };
            let flaw =
                flaw.map(|it| format!("{:?} at entry {} {it}", view.topic, view.store.index()));
            self.facts.emit(host, ServerFact::View(ViewFact::Updated(flaw)));
        }
        if has_changed {
            views.compared.insert(host, agent.view_states().map(|(view, _)| view.store).collect());
        }
    }

    fn sweep_views(&mut self, context: &Context<'_>) {
        self.views.next_sweep = self.facts.now + SECOND;
        let (mut behind, mut ages, mut unfollowed) = (Vec::new(), Vec::new(), Vec::new());
        for &host in self.views.compared.keys() {
            let Some(agent) = self.hosts[host as usize].agent() else { continue };
            for (view, is_used) in agent.view_states() {
                let is_kept = matches!(view.topic, Topic::Service(_))
                    && view.store.services().all().next().is_some();
                if !(is_used || is_kept)
                    || self.views.difference(&view, &self.ledger.committed).is_none()
                {
                    continue;
                }
                let list = if is_used { &mut behind } else { &mut unfollowed };
                list.push((host, format!("{:?}", view.topic), view.store.index()));
                ages.extend(is_used.then(|| view.age(context.local(host))));
            }
        }
        self.facts.emit(0, ServerFact::View(ViewFact::Ages(ages)));
        self.facts.emit(0, ServerFact::View(ViewFact::Behind(behind)));
        self.facts.emit(0, ServerFact::View(ViewFact::Unfollowed(unfollowed)));
    }
}
