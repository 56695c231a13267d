//! Command lines that Go's flag grammar accepts, but reads otherwise than they were meant.
//!
//! Serf runs them: `serf query restart -node=n2` restarts every member, and `serf leave n2` stops the local agent. They are refused
//! here. Last words that lose no flag only get a warning, because a start script with `-join $SEEDS` may have worked for years. No
//! message shows a value, because it may be a key or a token.

use std::fmt;

use clap::Command;

use crate::go::flags::{Split, Value, is_dash};

/// Whether a command takes words other than flags.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Arguments {
    Taken,
    /// Serf ignores them, and the command does no harm without them.
    Ignored,
    /// The command changes something, and without them it would change the wrong thing.
    Refused,
}

/// The flags that name configuration files. Any setting may be in a file that is not read, even the gossip key.
const CONFIG_FLAGS: [&str; 2] = ["config-file", "config-dir"];

/// An agent that has lost one of these flags runs without its protection.
const PROTECTING_FLAGS: [&str; 3] = ["encrypt", "keyring-file", "rpc-auth"];

/// The warning about last words that a command ignores.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Unused {
    count: usize,
    /// The last flag before them.
    flag: Option<String>,
}

impl fmt::Display for Unused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = if self.count == 1 { "word" } else { &format!("{} words", self.count) };
        match &self.flag {
            Some(flag) => write!(
                f,
                "Ignoring the last {words} of the command line, after the flag -{flag}. Repeat a flag for each of its values, and quote \
                 values with spaces"
            ),
            None => write!(
                f,
                "Ignoring the last {words} of the command line: this command takes only flags"
            ),
        }
    }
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
    #[error(
        "-{0} is empty, so the word after it would be ignored. Write -{0}=VALUE without a space"
    )]
    DetachedValue(String),
}

/// Checks words that [`parse`](crate::go::flags::parse) has accepted, and returns the warning about them, if any.
///
/// # Errors
///
/// The command would not do what the words say.
pub(crate) fn check(
    command: &Command,
    takes: Arguments,
    words: &[String],
) -> Result<Option<Unused>, Misread> {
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
                (Arguments::Ignored | Arguments::Refused, Some(true)) => arguments = rest,
                (_, Some(_)) => return Err(Misread::DetachedSwitch(switch.to_owned())),
                (_, None) => {}
            }
        }
    }
    // A script that quotes an empty variable passes an empty word.
    let first = arguments.iter().position(|word| !word.is_empty());
    let Some(first) = first.filter(|_| takes != Arguments::Taken) else { return Ok(None) };
    let last_flag = split.flags.last().map(|&(flag, value)| (flag, value.text()));
    if let Some((flag, "")) = last_flag {
        return Err(Misread::DetachedValue(flag.to_owned()));
    }
    let follows_pair = last_flag.is_some_and(|(_, value)| value.contains('='));
    if takes == Arguments::Refused
        || last_flag.is_some_and(|(flag, _)| CONFIG_FLAGS.contains(&flag))
        || hides_flag(command, arguments, follows_pair)
    {
        let place = words.len() - arguments.len() + first + 1;
        return Err(Misread::Ignored { command: command.get_name().to_owned(), place });
    }
    let count = arguments.iter().filter(|word| !word.is_empty()).count();
    Ok(Some(Unused { count, flag: last_flag.map(|(flag, _)| flag.to_owned()) }))
}

/// Whether one of the last words was probably meant as a flag. `follows_pair`: the value before them is such as `dc=east`.
fn hides_flag(command: &Command, words: &[String], follows_pair: bool) -> bool {
    words.iter().enumerate().any(|(at, word)| {
        // Pasted text has no-break spaces, and lines that were joined keep their backslash.
        let word = word.trim_start_matches(|c: char| c.is_whitespace() || c == '\\');
        if let Some(name) = word.strip_prefix(is_dash) {
            return name.trim_start_matches(is_dash).starts_with(char::is_alphabetic);
        }
        let Some(flag) = flag_in(command, &format!("-{word}")) else { return false };
        if word.contains('=') {
            // After `-tag dc=east`, the word `role=web` is a further tag, and not the flag `-role` without its dash.
            !follows_pair || PROTECTING_FLAGS.contains(&flag.as_str())
        } else {
            at + 1 < words.len()
        }
    })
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

    fn checked(takes: Arguments, line: &str) -> Result<Option<Unused>, Misread> {
        let command = Command::new("test")
            .args(["node", "config-file", "encrypt"].map(list))
            .arg(switch("quiet"));
        check(&command, takes, &line.split(' ').map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn a_flag_is_never_dropped_or_taken_for_an_argument() {
        let (node, quiet) = (|| "node".to_owned(), || "quiet".to_owned());
        for takes in [Arguments::Taken, Arguments::Ignored, Arguments::Refused] {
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
    fn a_command_that_changes_something_ignores_no_word() {
        for (line, place) in [("n2", 1), ("-node a b", 3), ("-quiet true n2", 3), ("-- n2", 2)] {
            let error = Misread::Ignored { command: "test".to_owned(), place };
            assert_eq!(checked(Arguments::Refused, line), Err(error), "{line}");
        }
    }

    #[test]
    fn a_key_whose_flag_has_lost_its_dash_or_gained_a_space_is_not_ignored() {
        for line in [
            "-node a \u{a0}-encrypt=k",
            "-node a \\-encrypt=k",
            "-node a encrypt k",
            "-node a=b encrypt=k",
        ] {
            let error = Misread::Ignored { command: "test".to_owned(), place: 3 };
            assert_eq!(checked(Arguments::Ignored, line), Err(error), "{line}");
        }
    }

    #[test]
    fn last_words_that_lose_no_flag_get_a_warning() {
        for (line, count, flag) in [
            ("n2", 1, None),
            ("-node a b", 1, Some("node")),
            ("-node=a b  c -5", 3, Some("node")),
            ("-node a=b node=c", 1, Some("node")),
            ("-config-file a -quiet true n2", 1, Some("quiet")),
        ] {
            let unused = Unused { count, flag: flag.map(str::to_owned) };
            assert_eq!(checked(Arguments::Ignored, line), Ok(Some(unused)), "{line}");
        }
    }

    #[test]
    fn last_words_that_may_lose_a_setting_are_refused() {
        let ignored = |place| Misread::Ignored { command: "test".to_owned(), place };
        for (line, error) in [
            ("-node= a", Misread::DetachedValue("node".to_owned())),
            ("-node  a", Misread::DetachedValue("node".to_owned())),
            ("-config-file a b", ignored(3)),
            ("-node a b -qiuet", ignored(3)),
            ("-- -quiet", ignored(2)),
            ("-quiet node=a", ignored(2)),
        ] {
            assert_eq!(checked(Arguments::Ignored, line), Err(error), "{line}");
        }
    }

    #[test]
    fn what_only_resembles_a_mistake_is_accepted() {
        for line in ["-quiet true", "-quiet 1", "-node a ", "-node=-quiet", "-node -5", "--"] {
            assert_eq!(checked(Arguments::Refused, line), Ok(None), "{line}");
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
            assert_eq!(checked(Arguments::Taken, line), Ok(None), "{line}");
        }
    }
}
