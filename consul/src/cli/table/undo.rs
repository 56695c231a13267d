//! The commands that read earlier keys from a backup, an export or a data directory.

use super::Kind::{Number, Switch, Text};
use super::{Command, Flag, command, local};
use crate::cli::{export, undo};

const FROM: Flag = Flag(
    "from",
    Text(""),
    "A backup in either format, the JSON of kv export, or a server's data directory",
);
const BEFORE: Flag = Flag(
    "before",
    Text(""),
    "For a data directory: an index, an RFC 3339 time, or an age such as 1h; else its newest state",
);

pub(super) const EXPORT: Command = command(
    "kv export",
    "[PREFIX]",
    "Exports a KV prefix as JSON",
    &[BEFORE, FROM],
    export::export,
);

pub(super) const HISTORY: Command = local(command(
    "kv history",
    "[PREFIX]",
    "Lists the changes of a KV prefix that a server's data directory holds",
    &[
        Flag("format", Text("pretty"), "pretty, or json for one object a line"),
        Flag("from", Text(""), "A server's data directory; the server may be running"),
        Flag("values", Switch, "Also shows values, and each deleted key"),
    ],
    undo::history,
));

pub(super) const RESTORE: Command = command(
    "kv restore",
    "PREFIX",
    "Brings back an earlier state of a KV prefix; shows a preview unless -apply is given",
    &[
        Flag(
            "apply",
            Number,
            "The number that the preview names; writes exactly what that preview listed, or nothing",
        ),
        BEFORE,
        FROM,
        Flag("missing", Switch, "Only creates keys, so that all later writes stay"),
    ],
    undo::restore,
);
