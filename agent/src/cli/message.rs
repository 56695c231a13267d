//! The arguments that `event` and `query` share: a name, and perhaps a payload.

use clap::ArgMatches;

use super::rpc::Stop;
use crate::go::flags;

/// The name and the payload. `last` is the last word of the command line, byte for byte, and `no_name` the error for a missing name.
pub(super) fn name_and_payload<'a>(
    matches: &'a ArgMatches,
    last: &'a [u8],
    no_name: &'static str,
) -> Result<(&'a str, Option<&'a [u8]>), Stop> {
    match flags::words(matches).collect::<Vec<_>>()[..] {
        [] => Err(Stop::Usage(no_name)),
        [name] => Ok((name, None)),
        [name, _] | [name, "--", _] => Ok((name, Some(last))),
        _ => Err(Stop::Usage(
            "Too many command line arguments. Only a name and payload must be specified.",
        )),
    }
}
