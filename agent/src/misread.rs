//! Command lines that Go's flag grammar accepts, but reads otherwise than they were meant.
//!
//! Serf runs them: `serf query restart -node=n2` restarts every member, and `serf leave n2` stops the local agent. They are refused
//! here. No error shows a value, because it may be a key or a token.

use clap::Command;

use crate::go::flags::{Split, Value, is_dash};

/// Whether a command takes words other than flags.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Arguments {
    Taken,
    None,
}

/// Why a command line is refused.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub(crate) enum Misread {
    #[error(
        "-{0} begins with a typographic dash, so it would not be read as a flag. Type it again with a hyphen (-)"
    )]
    Dash(String),
    #[error(
        "-{0} follows an argument, so it would not be read as a flag. Put flags first, quote values with spaces, and write \
         switches as -flag=true. If it is meant as an argument, put -- before the arguments"
    )]
    Late(String),
    #[error(
        "-{flag} has no value, so it would take the flag -{taken} as its value. Write -{flag}=VALUE"
    )]
    Swallowed { flag: String, taken: String },
    #[error("-{0} would not take the next word as its value. Write -{0}=true or -{0}=false")]
    DetachedSwitch(String),
    #[error(
        "\"{command}\" takes only flags, so it would ignore word {place} after \"{command}\". Repeat a flag for each of its \
         values, and quote values with spaces. Commands address another agent with -rpc-addr"
    )]
    Ignored { command: String, place: usize },
}

/// Checks words that [`parse`](crate::go::flags::parse) has accepted.
///
/// # Errors
///
/// The command would not do what the words say.
pub(crate) fn check(command: &Command, takes: Arguments, words: &[String]) -> Result<(), Misread> {
    let split = Split::of(command, words);
    for &(flag, value) in &split.flags {
        if let Value::NextWord(word) = value
            && word.starts_with('-')
            && let Some(taken) = flag_in(command, word)
        {
            return Err(Misread::Swallowed { flag: flag.to_owned(), taken });
        }
    }
    let mut arguments = split.arguments;
    if !split.has_double_dash {
        let mut before_dashes = arguments.iter().take_while(|word| *word != "--");
        if let Some((word, flag)) = before_dashes.find_map(|it| Some((it, flag_in(command, it)?))) {
            let has_hyphens = !word.trim_start_matches('-').starts_with(is_dash);
            return Err(if has_hyphens { Misread::Late(flag) } else { Misread::Dash(flag) });
        }
        if let (Some(&(switch, Value::Omitted)), [next, rest @ ..]) =
            (split.flags.last(), arguments)
        {
            // `force-leave -prune 1` may name a member, but `event -coalesce 0 deploy` names no event.
            let is_name = takes == Arguments::Taken && rest.is_empty();
            match (takes, boolean(next).filter(|_| !is_name || next == "true" || next == "false")) {
                // The switch is on, as the word says, and the word has no other meaning.
                (Arguments::None, Some(true)) => arguments = rest,
                (_, Some(_)) => return Err(Misread::DetachedSwitch(switch.to_owned())),
                (_, None) => {}
            }
        }
    }
    // A script that quotes an empty variable passes an empty word.
    let first = arguments.iter().position(|word| !word.is_empty());
    match (takes, first) {
        (Arguments::None, Some(at)) => Err(Misread::Ignored {
            command: command.get_name().to_owned(),
            place: words.len() - arguments.len() + at + 1,
        }),
        (Arguments::None, None) | (Arguments::Taken, _) => Ok(()),
    }
}

/// What a word says if it is meant as the value of a switch.
#[must_use]
pub fn boolean(word: &str) -> Option<bool> {
    match word.to_ascii_lowercase().as_str() {
        "true" | "t" | "1" | "yes" | "on" => Some(true),
        "false" | "f" | "0" | "no" | "off" => Some(false),
        _ => None,
    }
}

/// The name of the command's flag that `word` spells, with any kind of dashes. `-Node` and `-nodes` count as `-node`.
fn flag_in(command: &Command, word: &str) -> Option<String> {
    let flag = word.split_once('=').map_or(word, |(flag, _)| flag);
    let name = flag.strip_prefix(is_dash)?.trim_start_matches(is_dash);
    let name = name.to_ascii_lowercase();
    let mut known = command.get_arguments().filter_map(clap::Arg::get_long);
    known.find(|it| *it == name || name.strip_suffix('s') == Some(it)).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::go::flags::{list, switch};

    fn checked(takes: Arguments, line: &str) -> Result<(), Misread> {
        let command = Command::new("test").arg(list("node")).arg(switch("quiet"));
        check(&command, takes, &line.split(' ').map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn a_flag_is_never_dropped_or_taken_for_an_argument() {
        let (node, quiet) = (|| "node".to_owned(), || "quiet".to_owned());
        for takes in [Arguments::Taken, Arguments::None] {
            for (line, error) in [
                ("restart -node=n2", Misread::Late(node())),
                ("restart -nodes=n2", Misread::Late(node())),
                ("-quiet 0 restart", Misread::DetachedSwitch(quiet())),
                ("restart --node n2", Misread::Late(node())),
                ("restart -node=噂 --", Misread::Late(node())),
                ("-quiet true -node=n2", Misread::Late(node())),
                (" -quiet", Misread::Late(quiet())),
                ("–node=n2 restart", Misread::Dash(node())),
                ("-node -quiet", Misread::Swallowed { flag: node(), taken: quiet() }),
                ("-quiet false", Misread::DetachedSwitch(quiet())),
            ] {
                assert_eq!(checked(takes, line), Err(error), "{line}");
            }
        }
        let named_true = checked(Arguments::Taken, "-quiet true restart");
        assert_eq!(named_true, Err(Misread::DetachedSwitch(quiet())));
    }

    #[test]
    fn a_command_without_arguments_ignores_no_word() {
        for (line, place) in [("n2", 1), ("-node a b", 3), ("-quiet true n2", 3), ("-- n2", 2)] {
            let error = Misread::Ignored { command: "test".to_owned(), place };
            assert_eq!(checked(Arguments::None, line), Err(error), "{line}");
        }
    }

    #[test]
    fn what_only_resembles_a_mistake_is_accepted() {
        for line in ["-quiet true", "-quiet 1", "-node a ", "-node=-quiet", "-node -5", "--"] {
            assert_eq!(checked(Arguments::None, line), Ok(()), "{line}");
        }
        for line in [
            "-- restart -node=n2",
            "restart -- -node=n2",
            "deploy --force",
            "deploy --mode=fast",
            "cool -5",
            "node",
            "-quiet 1",
            "-quiet -- true",
            "-quiet=false true",
        ] {
            assert_eq!(checked(Arguments::Taken, line), Ok(()), "{line}");
        }
    }
}
