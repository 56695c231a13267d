//! The table of invariants: what was checked in every run, what broke it, and when its checker was off.

use std::fmt::Write as _;

use uwasa_sim_base::{grouped, seconds};
use uwasa_sim_engine::check::{Excuse, sample_len};
use uwasa_sim_scenario::invariants::{INVARIANTS, Scope};
use uwasa_sim_summary::PoolSummary;
use uwasa_sim_summary::outcome::InvariantOutcome;

use super::markup::{Page, escape};

/// One line for each reason: `off (an open fault): calm, drained for 25 % of the time; progress for 3 %`.
pub fn off_lines(excuses: &[Excuse]) -> Vec<String> {
    let line = |(reason, all): (&str, Vec<&Excuse>)| {
        let shares = grouped_by(all, |it| percentage(it.share)).into_iter().enumerate();
        let parts = shares.map(|(index, (share, all))| {
            let names = Vec::from_iter(all.iter().map(|it| it.invariant)).join(", ");
            format!("{names} for {share}{}", if index == 0 { " of the time" } else { "" })
        });
        format!("off ({reason}): {}", Vec::from_iter(parts).join("; "))
    };
    grouped_by(excuses.iter().collect(), |it| it.reason).into_iter().map(line).collect()
}

/// Which invariants are undecided and why, and which were checked on a sample.
pub(super) fn caveats(pool: &PoolSummary<'_>) -> Vec<String> {
    let undecided =
        pool.undecided.iter().map(|(name, reason)| format!("not held: {name}, because {reason}"));
    let sample = sample_len(pool.scenario).filter(|_| !pool.outcome.has_application()).map(|len| {
        let names = INVARIANTS
            .iter()
            .filter(|it| it.scope == Scope::Pairs && pool.scenario.checks(it.name));
        let (names, all) =
            (Vec::from_iter(names.map(|it| it.name)).join(", "), pool.scenario.members_len());
        format!(
            "sample: {names} follow the views of {len} of {} nodes, drawn by the seed",
            grouped(all.into())
        )
    });
    undecided.chain(sample).collect()
}

/// Groups in the order of their first members.
fn grouped_by<K: PartialEq>(all: Vec<&Excuse>, key: fn(&Excuse) -> K) -> Vec<(K, Vec<&Excuse>)> {
    let mut groups: Vec<(K, Vec<&Excuse>)> = Vec::new();
    for excuse in all {
        match groups.iter_mut().find(|it| it.0 == key(excuse)) {
            Some((_, group)) => group.push(excuse),
            None => groups.push((key(excuse), vec![excuse])),
        }
    }
    groups
}

fn percentage(share: f64) -> String {
    if share < 0.01 { "under 1 %".into() } else { format!("{:.0} %", share * 100.0) }
}

/// The section of the page; none if nobody checked. It is open if something was broken.
pub(super) fn section(page: &mut Page, pool: &PoolSummary<'_>) {
    let all = &pool.outcome.invariants;
    if all.is_empty() {
        return;
    }
    let broken = all.iter().filter(|it| it.fail > 0).count();
    let held = all.iter().filter(|it| pool.has_held(it)).count();
    let undecided =
        all.iter().filter(|it| it.fail == 0 && pool.undecided.contains_key(it.name)).count();
    let untested = all.len() - held - broken - undecided;
    let mut gist = format!("{held} held");
    let off =
        all.iter().filter(|it| pool.excuses.iter().any(|off| off.invariant == it.name)).count();
    for (count, what) in [
        (broken, "violated"),
        (undecided, "undecided"),
        (untested, "not exercised"),
        (off, "partly or wholly off"),
    ] {
        if count > 0 {
            let _ = write!(gist, ", {count} {what}");
        }
    }
    page.fold("Invariants", &gist, broken + undecided > 0, |page| {
        caveats(pool).iter().for_each(|it| page.element("p", it));
        let mut html = String::new();
        html.push_str("<div class=\"wide\"><table>\n<tr><th>Invariant</th><th>Verdict</th>");
        html.push_str("<th class=\"n\">Held in</th><th class=\"n\">Violated in</th>");
        html.push_str("<th class=\"n\">Not exercised in</th></tr>\n");
        for invariant in all {
            row(invariant, pool, &mut html);
        }
        html.push_str("</table></div>\n");
        page.raw(html);
    });
}

fn row(invariant: &InvariantOutcome, pool: &PoolSummary<'_>, html: &mut String) {
    let InvariantOutcome { name, pass, fail, unknown, first, .. } = invariant;
    let (class, word) = match fail {
        0 if pool.has_held(invariant) => ("pass", "PASS"),
        0 => ("none", "UNKNOWN"),
        _ => ("miss", "FAIL"),
    };
    let says = uwasa_sim_engine::check::statement_of(name);
    let mut about = if pool.outcome.has_application() {
        escape(name).to_string()
    } else {
        format!("{says}<small>{name}</small>")
    };
    for excuse in pool.excuses.iter().filter(|it| it.invariant == *name) {
        let (share, reason) = (percentage(excuse.share), escape(excuse.reason));
        let _ = write!(about, "<small>off for {share} of the time: {reason}</small>");
    }
    if let Some(first) = first {
        let at = seconds(first.at);
        let text = escape(&first.text);
        // Writing to a String cannot fail.
        let _ = write!(about, "<small>seed {} at {at:.3} s: {text}</small>", first.seed);
    }
    let _ = writeln!(
        html,
        "<tr><td>{about}</td><td><span class=\"tag {class}\">{word}</span></td><td class=\"n\">{pass}</td>\
         <td class=\"n\">{fail}</td><td class=\"n\">{unknown}</td></tr>"
    );
}

#[cfg(test)]
mod tests {
    use uwasa_sim_engine::run::{Options, run};
    use uwasa_sim_scenario::Spec;
    use uwasa_sim_servers::ServerPlugin;

    use super::*;

    fn lines(rest: &str) -> Vec<String> {
        let spec = Spec::of(&format!("title = 't'\n{rest}"));
        off_lines(
            &run(&spec, 1, &Options { plugin: Some(&ServerPlugin), ..Options::default() })
                .root()
                .excuses
                .shares(),
        )
    }

    #[test]
    fn checkers_with_the_same_reason_share_a_line() {
        let head = "nodes = 3\nduration = '20s'\nunchecked = ['edges', 'calm']";
        let fault = "fault = [{ at = '5s', for = '5s', pause = ['host1'] }]";
        assert_eq!(
            lines(&format!("{head}\n{fault}")),
            [
                "off (`unchecked` in the scenario): edges, calm for 100 % of the time",
                "off (paused, blocked or slow hosts): convergence, detection, dissemination, drained for 8 % of the time",
            ]
        );
    }

    #[test]
    fn moderate_loss_and_a_clock_jump_switch_nothing_off() {
        let fault = "fault = [{ at = '5s', clock = { nodes = ['host1'], jump = '9s' } }]";
        assert!(
            lines(&format!("nodes = 3\nduration = '20s'\nnetwork.loss = 0.1\n{fault}")).is_empty()
        );
    }

    #[test]
    fn a_paused_server_counts_in_its_datacenter_and_in_the_wan_pool() {
        let paused = "{ name = 'a', fault = [{ at = '1s', for = '3s', pause = ['host1'] }] }";
        let text = format!(
            "nodes = 1\nservers = 1\nduration = '5s'\ndatacenter = [{paused}, {{ name = 'b' }}]"
        );
        assert!(lines(&text).iter().any(|it| it.contains("calm, drained for 30 %")));
    }
}
