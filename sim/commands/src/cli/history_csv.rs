//! `sim run --history-csv`: writes the recorded seed as one CSV file beside the report.

use std::path::{Path, PathBuf};

use uwasa_sim_base::folder;
use uwasa_sim_engine::results::Run;
use uwasa_sim_report::history_csv::{self, FILE, Recorded};
use uwasa_sim_summary::Summary;

use super::Console;

/// Returns the file, or none if Ctrl-C came before a history. `record` runs a seed with a history.
pub(super) fn write(
    summary: &Summary<'_>,
    record: &dyn Fn(u64) -> Run,
    out: &Path,
    console: &mut Console,
) -> Result<Vec<PathBuf>, String> {
    let Some(seed) = summary.datacenters.iter().find_map(|it| Some(it.history.as_ref()?.seed))
    else {
        return Ok(Vec::new());
    };
    let seed = summary.datacenters.iter().find_map(|it| it.first_miss()).unwrap_or(seed);
    // Each datacenter records the seed that explains its own verdict, but the file is about one run.
    let has_other =
        summary.datacenters.iter().any(|it| it.history.as_ref().is_none_or(|it| it.seed != seed));
    let again = (summary.wan.is_some() && has_other).then(|| record(seed));
    let recorded = summary.datacenters.iter().enumerate().filter_map(|(index, pool)| {
        let (document, servers) = match again.as_ref().map(|it| &it.datacenters[index]) {
            Some(run) => (&run.history, run.writes.as_ref().and_then(|it| it.history.as_ref())),
            None => (&pool.history, pool.writes.as_ref().and_then(|it| it.recorded())),
        };
        let datacenter = summary.wan.as_ref().map_or("", |_| &pool.scenario.name);
        Some(Recorded { datacenter, document: document.as_ref()?, servers })
    });
    let recorded = Vec::from_iter(recorded);
    if let Some(omitted) = recorded.iter().flat_map(|it| it.omissions()).next() {
        console.error(format!("{FILE} is incomplete: {omitted} Raise --history to get all of it."));
    }
    let files = [(FILE.into(), history_csv::text(&recorded).into_bytes())];
    folder::exchange(out, &files, &|_| false).map_err(|error| error.to_string())
}
