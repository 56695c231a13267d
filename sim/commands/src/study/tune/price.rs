//! What the changes of the best candidate cost, whether or not the scenario has an expectation about it.

use uwasa_sim_base::counted;
use uwasa_sim_engine::results::metric_table::{BYTE_RATE, FALSE_FAILED, FLAPS};
use uwasa_sim_report::silence::Silence;
use uwasa_sim_scenario::{FaultKind, Spec};

use super::answer::Tuning;
use crate::study::sweep::{Figure, Name, varying};

/// The most figures that are shown as side effects, beside the traffic.
const EFFECTS_MAX: usize = 3;

/// The median of a figure with the scenario's own settings, and with the best ones.
pub(crate) struct Effect {
    pub(crate) name: Name,
    pub(crate) before: String,
    pub(crate) after: String,
}

impl Tuning<'_> {
    fn best_spec(&self) -> Spec {
        let question = self.question;
        let sets = question.space.sets(&self.best().choice);
        question.subject.with(&sets).expect("the best candidate has run")
    }

    /// How long a host may be silent: a label and a sentence for the scenario's own settings, and for the best ones if those
    /// are others.
    pub(crate) fn silences(&self) -> Vec<(&'static str, String)> {
        let labelled =
            |label, spec: &Spec| Silence::lines(spec).into_iter().map(move |it| (label, it));
        let own = &self.question.subject.spec;
        if self.changes().is_empty() {
            return labelled("now", own).collect();
        }
        labelled("before", own).chain(labelled("after", &self.best_spec())).collect()
    }

    /// Names the size for which the result holds.
    pub(crate) fn scope(&self) -> String {
        let hosts = self.best_spec().datacenters.iter().map(|it| it.size()).sum::<usize>();
        let hosts = counted(hosts, "host");
        format!(
            "This holds for {hosts}. Timeouts grow with the cluster, so search again for another size."
        )
    }

    /// The figures that the changes move most, and the traffic.
    pub(crate) fn effects(&self) -> Vec<Effect> {
        if self.changes().is_empty() {
            return Vec::new();
        }
        let sides = [&self.own().seen, self.evidence()];
        let [before, after] = sides.map(|it| Figure::all(&it.figures.series));
        let mut names =
            varying(&[(&sides[0].goals, &before), (&sides[1].goals, &after)], EFFECTS_MAX);
        let traffic = after.iter().map(|it| &it.name).find(|it| it.metric == BYTE_RATE);
        names.extend(traffic.filter(|it| !names.contains(it)).cloned());
        let effect = |name: Name| {
            let (before, after) = (Figure::find(&before, &name)?, Figure::find(&after, &name)?);
            Some(Effect { before: before.median(), after: after.median(), name })
        };
        names.into_iter().filter_map(effect).collect()
    }

    /// Warnings of verdicts against running hosts. Those can be too rare to move a median.
    pub(super) fn evictions(&self) -> Vec<String> {
        let mut faults = self.question.subject.spec.pools().flat_map(|it| &it.faults);
        let has_pauses = faults.any(|it| matches!(it.kind, FaultKind::Pause { .. }));
        let kinds = [
            Some((FALSE_FAILED, "false positive", "live, reachable nodes are declared failed")),
            has_pauses.then_some((FLAPS, "flap", "paused nodes are declared failed and come back")),
        ];
        let whose = if self.found.chosen.is_some() { "these" } else { "the nearest" };
        let warning = |(metric, noun, verdicts)| {
            let [after, before] = [self.evidence(), &self.own().seen].map(|it| {
                format!(
                    "{} in {}",
                    counted(it.total(metric), noun),
                    counted(it.seeds.len(), "seed")
                )
            });
            let before = (!self.changes().is_empty()).then(|| format!(" (before: {before})"));
            format!("With {whose} settings, {verdicts}: {after}{}.", before.unwrap_or_default())
        };
        kinds
            .into_iter()
            .flatten()
            .filter(|it| self.evidence().total(it.0) > 0)
            .map(warning)
            .collect()
    }
}
