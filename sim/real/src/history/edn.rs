//! Writes a history as Jepsen stores it: one EDN map for the start of each call, and one for its end. sim/lab/real-runs.md
//! describes the format.

use std::collections::BTreeMap;
use std::io::{self, Write};

use serde_json::Value;
use uwasa_sim_scenario::Scenario;

use super::{ABSENT, Action, Call, Outcome};

/// `calls` are in the order of their starts.
pub(crate) fn write_edn(
    calls: &[Call],
    scenario: &Scenario,
    out: &mut impl Write,
) -> io::Result<()> {
    let processes = processes(calls);
    let mut lines = Vec::new();
    for (position, call) in calls.iter().enumerate() {
        lines.extend([
            (call.began, position, false),
            (call.ended.unwrap_or(u64::MAX), position, true),
        ]);
    }
    lines.sort_unstable();
    let last = calls.iter().map(|it| it.ended.unwrap_or(it.began)).max().unwrap_or(0);
    let keys = scenario.servers().map_or(&[][..], |it| &it.keys);
    for (index, (time, position, is_end)) in lines.into_iter().enumerate() {
        let call = &calls[position];
        let kind = match call.outcome {
            _ if !is_end => "invoke",
            Outcome::Done => "ok",
            Outcome::Unknown if call.written().is_some() => "info",
            // A read has no effect, so Jepsen counts one without an answer as failed.
            Outcome::Unknown | Outcome::Refused => "fail",
        };
        let (function, value) = match call.action {
            Action::Read(value) => ("read", number(if kind == "ok" { value } else { ABSENT })),
            Action::StaleRead(value) => {
                ("stale-read", number(if kind == "ok" { value } else { ABSENT }))
            }
            Action::Put(value) => ("write", number(value)),
            Action::Swap { from, to } => ("cas", format!("[{} {to}]", number(from))),
        };
        // The escapes of a JSON string are also those of Clojure's reader.
        let [key, node] =
            [&keys[call.key as usize], scenario.node_name(call.host)].map(Value::from);
        let (time, process) = (time.min(last), processes[position]);
        writeln!(
            out,
            "{{:index {index}, :time {time}, :type :{kind}, :process {process}, :f :{function}, :value {value}, :key {key}, :node {node}}}"
        )?;
    }
    out.flush()
}

fn number(value: u64) -> String {
    if value == ABSENT { "nil".into() } else { value.to_string() }
}

/// The process of each call. A Jepsen process has one open call at a time, and a write with an unknown outcome stays open for ever.
/// A client therefore continues as a new process after such a write, and also if it reads several keys in one request.
fn processes(calls: &[Call]) -> Vec<u64> {
    let clients = calls.iter().map(|it| u64::from(it.client) + 1).max().unwrap_or(0);
    // For each client, its process and the end of that process's last call.
    let mut current = BTreeMap::new();
    let of_call = |call: &Call| {
        let (process, open_until) =
            current.entry(call.client).or_insert_with(|| (u64::from(call.client), 0));
        if call.began < *open_until {
            *process += clients;
        }
        let end = if call.written().is_some() { call.answered() } else { call.ended };
        *open_until = end.unwrap_or(u64::MAX);
        *process
    };
    calls.iter().map(of_call).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_final_reads_of_all_keys_overlap_so_each_has_a_process_of_its_own() {
        let read = |(key, began)| Call {
            client: 0,
            host: 0,
            key,
            action: Action::Read(ABSENT),
            outcome: Outcome::Done,
            began,
            ended: Some(began + 1),
        };
        assert_eq!(processes(&[(0, 1), (0, 3), (1, 3), (2, 3)].map(read)), [0, 0, 1, 2]);
    }
}
