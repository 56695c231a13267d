//! Tells whether a command needs the servers or the lab, before it has printed or written anything.
//!
//! An invalid scenario needs neither: the command reports it as the whole program would.

use std::path::Path;

use uwasa_sim_scenario::{FOLDER, Spec};
use uwasa_sim_search::capsule::Capsule;

use super::sweep::SweepArgs;
use super::{Invocation, Sets, Verb};
use crate::study::tune::Vary;

impl Invocation {
    /// Whether it would run servers, real programs or a part of the lab, or read the configuration files of agents.
    pub fn needs_whole_program(&self) -> bool {
        match &self.verb {
            Verb::Run(args) => {
                args.model
                    || !args.real.is_empty()
                    || args.files.iter().any(|file| self.is_for_servers(file, &args.sets))
            }
            Verb::Validate(args) => !args.sets.config.is_empty(),
            Verb::Replay(args) => {
                args.model
                    || self.is_for_servers(&args.file, &args.sets)
                    || self.is_capsule(&args.file)
            }
            Verb::Why(args) => self.is_for_servers(&args.source, &args.sets),
            Verb::Rehearse(args) => self.is_for_servers(&args.file, &args.sets),
            Verb::Sweep(args) => !args.sets.config.is_empty() || self.sweeps_servers(args),
            Verb::Compare(args) => {
                let side =
                    |file, own: &[String]| self.has_servers(file, &[&args.sets, own].concat());
                !(args.config.is_empty() && args.config_a.is_empty() && args.config_b.is_empty())
                    || side(&args.a, &args.sets_a)
                    || side(args.b.as_ref().unwrap_or(&args.a), &args.sets_b)
            }
            // The swarm and its capsules run the model of gossip.
            Verb::Swarm(_) | Verb::Shrink(_) => true,
            Verb::Audit(_) | Verb::Overlay(_) | Verb::Papers(_) | Verb::Play(_) => true,
            Verb::Tune(args) => {
                args.file.as_ref().is_some_and(|file| self.is_for_servers(file, &args.sets))
                    || args.vary.iter().flat_map(Vary::keys).any(adds_servers)
            }
            Verb::Init(_) | Verb::List(_) | Verb::Merge(_) => false,
        }
    }

    fn is_for_servers(&self, file: &Path, sets: &Sets) -> bool {
        !sets.config.is_empty() || self.has_servers(file, &sets.sets)
    }

    /// Without an axis that adds servers, the first point stands for all.
    fn sweeps_servers(&self, args: &SweepArgs) -> bool {
        let first =
            args.grid.iter().filter_map(|it| Some(format!("{}={}", it.key, it.values.first()?)));
        let sets = Vec::from_iter(args.sets.sets.iter().cloned().chain(first));
        args.grid.iter().any(|it| adds_servers(&it.key)) || self.has_servers(&args.file, &sets)
    }

    fn is_capsule(&self, file: &Path) -> bool {
        self.program.library.read(file).is_ok_and(|text| Capsule::is_one(&text))
    }

    /// Whether a scenario may have servers.
    fn has_servers(&self, file: &Path, sets: &[String]) -> bool {
        // A pipe can be read only once, so the program that can run anything gets it.
        if is_stream(file) {
            return true;
        }
        let Ok(text) = self.program.library.read(file) else { return false };
        Spec::parse(&text, file, sets).is_ok_and(|it| it.has_servers())
    }
}

/// Whether a change of a scenario may add servers. Only these two keys do.
fn adds_servers(change: &str) -> bool {
    change.contains("servers") || change.contains("datacenter")
}

/// Whether reading a scenario by this name may use it up. On macOS that holds even for a file that is redirected to `/dev/stdin`.
fn is_stream(file: &Path) -> bool {
    let is_special = |path: &Path| path.metadata().is_ok_and(|it| !it.is_file() && !it.is_dir());
    let named = file.with_extension("toml");
    let is_name = file.extension().is_none();
    file == Path::new("/dev/stdin")
        || file.starts_with("/dev/fd")
        || is_special(file)
        || is_name && (is_special(&named) || is_special(&Path::new(FOLDER).join(&named)))
}
