//! The command on the page of a search.

use clap::parser::ValueSource;
use clap::{ArgMatches, Args, FromArgMatches};
use uwasa_sim_report::Rerun;
use uwasa_sim_scenario::Command;

use crate::study::tune::Question;

/// The arguments that decide a search, apart from the scenario, its changes and the agent.
const IDS: [&str; 9] =
    ["nodes", "loss", "latency", "pauses", "wants", "vary", "seeds", "confirm", "budget"];

/// Those arguments as the user has typed them. This must be the first field of the arguments, because clap removes each
/// value that it has read.
#[derive(Debug)]
pub(super) struct Typed(Vec<(String, String)>);

impl Typed {
    pub(super) fn rerun(&self, question: &Question) -> Rerun {
        let with_flags = |command: Command| {
            let command = self.0.iter().fold(command, |all, (flag, value)| all.flag(flag, value));
            // Configuration files imply their agent, but the changes that stand for them do not.
            command.flag("--agent", question.configuration.agent.name())
        };
        if question.is_of_targets {
            return Rerun::new([], &[], |[]| with_flags(Command::verb("tune")));
        }
        let source = question.subject.spec.root().source();
        Rerun::new([source], &question.seeds, |[source]| with_flags(Command::of("tune", source)))
    }
}

impl FromArgMatches for Typed {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut flags = Vec::new();
        for id in IDS.iter().filter(|id| matches.value_source(id) == Some(ValueSource::CommandLine))
        {
            let flag = format!("--{}", if *id == "wants" { "want" } else { id });
            let values = matches.get_raw(id).into_iter().flatten();
            flags.extend(values.map(|it| (flag.clone(), it.to_string_lossy().into_owned())));
        }
        Ok(Self(flags))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Args for Typed {
    fn augment_args(command: clap::Command) -> clap::Command {
        command
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        command
    }
}
