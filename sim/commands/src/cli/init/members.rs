//! `sim init --members`: reads the files in which the user has saved the lists of a running cluster.

use std::path::{Path, PathBuf};

use clap::Args;
use uwasa_core::text::shown;
use uwasa_sim_base::input;
use uwasa_sim_scenario::{Command, Spec};

use crate::cli::Console;
use crate::study::census::{Catalog, Census, Coordinates, Members};

#[derive(Debug, Args)]
pub(super) struct Lists {
    /// Write the scenario of a running cluster, from the saved output of `serf members -format=json` or of Consul's
    /// /v1/agent/members. The scenario gets no address, and no value of a tag but the names of the zones
    #[arg(long, value_name = "FILE")]
    members: Option<PathBuf>,
    /// The tag, or the key of Consul's node metadata, whose value is the zone of a host
    #[arg(long, value_name = "KEY", requires = "members")]
    zone_key: Option<String>,
    /// The saved output of Consul's /v1/catalog/nodes, which has the node metadata
    #[arg(long, value_name = "FILE", requires_all = ["members", "zone_key"])]
    nodes: Option<PathBuf>,
    /// The saved output of Consul's /v1/coordinate/nodes, which gives the latencies within and between zones
    #[arg(long, value_name = "FILE", requires = "members")]
    coordinates: Option<PathBuf>,
}

/// The scenario of the user's cluster.
pub(super) struct Own {
    pub(super) text: String,
    size: String,
    notes: Vec<String>,
}

impl Lists {
    /// `None`: the user has named no list.
    pub(super) fn scenario(&self) -> Result<Option<Own>, String> {
        let Some(file) = &self.members else { return Ok(None) };
        let members = read(file, Members::parse)?;
        let catalog = self.nodes.as_deref().map(|it| read(it, Catalog::parse)).transpose()?;
        let places = self.coordinates.as_deref();
        let coordinates = places.map(|it| read(it, Coordinates::parse)).transpose()?;
        let census = Census::new(&members, self.zone_key.as_deref(), catalog.as_ref())
            .map_err(|problem| about(file, &problem))?;
        let text = census
            .scenario(coordinates.as_ref())
            .map_err(|problem| about(places.unwrap_or(file), &problem))?;
        // The parser knows the limits of a scenario, such as the number of servers.
        Spec::parse(&text, Path::new("its scenario"), &[]).map_err(|errors| {
            format!("{}\n{errors}", about(file, "this cluster cannot be simulated"))
        })?;
        Ok(Some(Own { text, size: census.size(), notes: census.notes() }))
    }
}

impl Own {
    pub(super) fn announce(&self, file: &Path, console: &mut Console) {
        console.line(format!("wrote {}: {}", file.display(), self.size));
        for note in &self.notes {
            console.prose(note);
        }
        console.prose(
            "Its comments say what was measured and what was assumed. Play incidents on it:",
        );
        console.line(format!("  {}", Command::new("rehearse", file)));
    }
}

fn read<T>(file: &Path, parse: fn(&str) -> Result<T, String>) -> Result<T, String> {
    let text = input::text_within(file, input::DATA_MAX)
        .map_err(|error| about(file, &format!("cannot be read: {error}")))?;
    parse(&text).map_err(|problem| about(file, &problem))
}

/// A problem on one line, whatever the names in it contain.
fn about(file: &Path, problem: &str) -> String {
    shown(&format!("{}: {problem}", file.display()), "").into_owned()
}
