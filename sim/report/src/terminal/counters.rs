//! The counters and the false positives of one seed, which `sim replay` prints.

use uwasa_sim_base::{grouped, nanos_text};
use uwasa_sim_engine::results::metrics::{FalseFailure, SeedResult};

use super::{ROWS_SHOWN, labelled};

pub(super) fn totals(result: &SeedResult) -> Vec<String> {
    let it = &result.totals;
    let line = |label, parts: &[(u64, &str)]| {
        labelled(
            label,
            parts.iter().map(|(count, text)| format!("{} {text}", grouped(*count))).collect(),
        )
    };
    let datagrams = [
        (it.datagrams_sent, "sent, "),
        (it.datagrams_delivered, "delivered, "),
        (it.datagrams_lost, "lost, "),
        (it.datagrams_unreachable, "unreachable, "),
        (it.datagrams_overflowed, "overflowed, "),
        (it.datagrams_duplicated, "duplicated"),
    ];
    let bytes = [
        (it.datagram_bytes, "in datagrams, "),
        (it.stream_bytes, "on "),
        (it.streams, "TCP streams"),
    ];
    let probes = [
        (it.probes, "rounds, "),
        (it.probes_indirect, "needed indirect probes, "),
        (it.probes_failed, "failed"),
    ];
    let suspicions = [
        (it.suspicions, "started, "),
        (it.refutations, "refuted; "),
        (it.push_pulls, "push/pulls; "),
        (it.dropped_input, "inputs rejected"),
    ];
    let mut lines = vec![
        line("datagrams", &datagrams),
        line("bytes", &bytes),
        line("probes", &probes),
        line("suspicions", &suspicions),
    ];
    let nonzero = |(what, count)| (count > 0).then(|| format!("{what}: {}", grouped(count)));
    lines
        .extend(it.hazards().into_iter().filter_map(nonzero).map(|text| labelled("hazards", text)));
    let serf = it.serf().into_iter().filter_map(nonzero).enumerate();
    lines.extend(serf.map(|(index, text)| labelled(if index == 0 { "serf" } else { "" }, text)));
    let since =
        |at| format!("at {}, and stayed so until the next fault or the end", nanos_text(at));
    lines.push(labelled(
        "first converged",
        result.converged_at.map_or_else(|| "never".into(), since),
    ));
    lines
}

pub(super) fn false_positives(
    all: &[FalseFailure],
    by_degraded: &[bool],
) -> impl Iterator<Item = String> {
    let lines = all.iter().zip(by_degraded).take(ROWS_SHOWN).map(|(it, is_degraded)| {
        let (at, state) = (nanos_text(it.at), if *is_degraded { " (degraded)" } else { "" });
        let text = format!("{} declared failed by {}{state} at {at}", it.subject, it.observer);
        labelled("false positive", text)
    });
    let more = all.len().saturating_sub(ROWS_SHOWN);
    lines.chain((more > 0).then(|| labelled("", format!("and {more} more"))))
}
