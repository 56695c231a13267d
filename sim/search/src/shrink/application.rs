//! Shrinks the failure of a user's application. Its invariants depend on the user's work, settings and times, so those stay: without
//! the event that sets a value, even a correct application lacks it.

use std::path::Path;
use std::sync::atomic::AtomicBool;

use uwasa_core::time::SECOND;
use uwasa_sim_engine::check::Standing;
use uwasa_sim_engine::run::plugin::Plugin;
use uwasa_sim_scenario::{FaultKind, Nanos, NodeIndex, Spec, WorkKind};

use super::{Best, Limits, Search, actions, nodes, time};
use crate::swarm::application::ApplicationTarget;
use crate::swarm::campaign::Broken;
use crate::swarm::document::{Document, span};
use crate::swarm::trial::{PANIC, Trial};

/// For gossip to agree after the last fault.
const SETTLE: Nanos = 120 * SECOND;

fn parse(document: &Document) -> Option<Spec> {
    Spec::parse(&document.render(), Path::new("capsule.toml"), &[]).ok()
}

/// Whether some member runs from beginning to end, and so keeps what the others lose.
fn has_witness(spec: &Spec) -> bool {
    let pool = spec.root();
    let stops = |host: &NodeIndex, fault: &FaultKind| {
        (fault.restarted().is_some()
            || matches!(fault, FaultKind::Crash { .. } | FaultKind::Move { .. }))
            && fault.nature().nodes.is_some_and(|it| it.contains(host))
    };
    (0..pool.members_len()).any(|host| {
        !pool.arrivals.contains_key(&host)
            && !pool.faults.iter().any(|it| stops(&host, &it.kind))
            && !pool.workload.iter().any(
                |it| matches!(&it.kind, WorkKind::Leave { nodes, .. } if nodes.contains(&host)),
            )
    })
}

fn without_faults(document: &Document) -> Document {
    let mut calm = document.clone();
    calm.0.remove("fault");
    let works = document
        .blocks("work")
        .filter(|it| !it.contains_key("leave") && !it.contains_key("force_leave"));
    calm.set_blocks("work", works.cloned().collect());
    let mut nodes = Vec::from_iter(document.blocks("node").cloned());
    nodes.iter_mut().for_each(|it| it.retain(|key, _| !["at", "every"].contains(&key)));
    calm.set_blocks("node", nodes);
    calm
}

/// What the user has written: the work, the hosts' common tags and the start.
fn setting(document: &Document) -> Option<impl PartialEq + use<>> {
    let has_tags = parse(document)?.root().members().iter().all(|it| !it.tags.is_empty());
    Some((
        without_faults(document).blocks("work").count(),
        has_tags,
        document.0.contains_key("start"),
    ))
}

/// The smallest scenario with the same bug, and that a correct application can pass. `idle` does nothing, and has an invariant that is
/// checked when all of the user's would be.
pub fn shrink_application(
    plugin: &dyn Plugin,
    idle: &dyn Plugin,
    broken: &Broken,
    target: &ApplicationTarget,
) -> Document {
    let Broken { generated, trial } = broken;
    let (seed, failure, original) = (generated.seed, &trial.failures[0], &generated.document);
    let run =
        |document: &Document, plugin| Some(Trial::of(&parse(document)?, Some(plugin), seed, false));
    let guards: [&dyn Fn(&Document) -> bool; 3] = [
        &|it| parse(it).is_some_and(|it| has_witness(&it)),
        &|it| {
            let result = run(it, idle).and_then(|it| it.result);
            result.is_some_and(|it| it.invariants.iter().all(|it| it.standing == Standing::Pass))
        },
        &|it| run(&without_faults(it), plugin).is_some_and(|it| it.failures.is_empty()),
    ];
    // The place, as in "host1 panicked at src/lib.rs:7:9: …".
    let place = |text: &str| text.split(' ').skip_while(|it| *it != "at").nth(1).map(str::to_owned);
    let needs_faults = guards[2](original);
    let admits = |best: &Document, smaller: &Document, trial: &Trial| {
        let first = &trial.failures[0];
        first.invariant == failure.invariant
            && (first.invariant != PANIC || place(&first.text) == place(&failure.text))
            && setting(smaller) == setting(original)
            // Without a witness and a run that passes, nothing tells how many hosts the invariant needs.
            && (needs_faults && guards[0](best) || first.invariant == PANIC || smaller.0.get("nodes") == best.0.get("nodes"))
            && guards.iter().all(|guard| guard(smaller) || !guard(best))
    };
    let mut search = Search {
        plugin: Some(plugin),
        invariant: &failure.invariant,
        best: Best { document: original.clone(), seed, trial: trial.clone() },
        runs: 0,
        limits: Limits::default(),
        others: 0,
        stop: &AtomicBool::new(false),
        progress: &mut |_| (),
        admits: &admits,
    };
    loop {
        let before = search.best.document.clone();
        let end = time::last_action(&before).max(search.broken_at()).max(target.input_end)
            + target.recovery
            + SETTLE;
        if time::time(&before.0, "duration") > Some(end + SECOND) {
            let mut shorter = before.clone();
            shorter.0.insert("duration".into(), span(end / SECOND * SECOND));
            search.take(shorter);
        }
        actions::remove(&mut search);
        nodes::remove(&mut search);
        time::shorter_faults(&mut search);
        if before == search.best.document {
            return before;
        }
    }
}
