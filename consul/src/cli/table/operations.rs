//! The commands for operators: `health`, `migrate`, `operator`, `snapshot` and `top`.

use super::Kind::{Duration, List, Number, Switch, Text};
use super::{Command, FORMAT, Flag, command, local};
use crate::cli::{
    claim_clients, data_dir, health, migrate, operator, snapshot, snapshot_agent, top,
};

pub(super) static COMMANDS: [Command; 20] = [
    command(
        "health",
        "[SERVICE]",
        "Lists the health of all services or of one service's instances, or when and why they were out of DNS",
        &[
            FORMAT,
            Flag(
                "passing",
                Switch,
                "Counts an instance with a warning as out of DNS, as dns_config.only_passing does",
            ),
            Flag(
                "since",
                Duration,
                "Lists each time that an instance was out of DNS within this time, such as 12h, or 168h for a week",
            ),
        ],
        health::run,
    ),
    command(
        "migrate check",
        "[FILE…]",
        "Reports what of a Consul installation works here, has no effect, or blocks the move; with -http-addr also of its data",
        &[
            Flag("config-dir", List, "A directory of configuration files, like FILE"),
            Flag("config-file", List, "A configuration file, like FILE"),
            Flag("data-dir", Text(""), "Consul's data directory, if the files name none"),
        ],
        migrate::check,
    ),
    command(
        "operator autopilot state",
        "",
        "Shows the health of the servers, as autopilot sees it",
        &[FORMAT],
        operator::state,
    ),
    command(
        "operator usage instances",
        "",
        "Counts the services and their instances",
        &[],
        operator::usage,
    ),
    command(
        "operator autopilot get-config",
        "",
        "Shows the autopilot configuration",
        &[],
        operator::settings,
    ),
    command(
        "operator autopilot set-config",
        "",
        "Changes the autopilot configuration",
        &[
            Flag("cleanup-dead-servers", Text(""), "Removes dead servers: true or false"),
            Flag(
                "last-contact-threshold",
                Text(""),
                "Time without contact after which a server is unhealthy",
            ),
            Flag("max-trailing-logs", Text(""), "Entries that a healthy server may be behind"),
            Flag("min-quorum", Text(""), "The minimum number of voters to keep"),
            Flag(
                "server-stabilization-time",
                Text(""),
                "How long a new server must be healthy before it votes",
            ),
        ],
        operator::set,
    ),
    command(
        "operator claim-clients",
        "",
        "Makes the clients that wait between two clusters use the cluster of this server",
        &[Flag("yes", Switch, "Does not ask for a confirmation")],
        claim_clients::run,
    ),
    local(command(
        "operator raft confirm-move",
        "DATA_DIR",
        "Lets a moved server vote; its original must never run again",
        &[Flag("cancel", Switch, "Takes back a confirmation that the server has not used")],
        data_dir::confirm_move,
    )),
    local(command(
        "operator raft inspect",
        "DATA_DIR...",
        "Shows which data directory has the newest Raft log, to recover from a lost quorum",
        &[],
        data_dir::inspect,
    )),
    command("operator raft list-peers", "", "Lists the Raft peers", &[FORMAT], operator::peers),
    command(
        "operator raft ready",
        "",
        "Exits with 0 if this server votes and the next one may be stopped",
        &[],
        operator::ready,
    ),
    local(command(
        "operator raft recover",
        "DATA_DIR",
        "Makes a server begin a new cluster at its next start, after the quorum is lost for good",
        &[Flag("cancel", Switch, "Takes back a recovery that has not begun")],
        data_dir::recover,
    )),
    command(
        "operator raft remove-peer",
        "",
        "Removes a server from the Raft configuration",
        &[
            Flag("address", Text(""), "The server's address, ip:port"),
            Flag("id", Text(""), "The server's ID, or its node name"),
        ],
        operator::remove,
    ),
    command(
        "operator raft transfer-leader",
        "",
        "Transfers Raft leadership to another server",
        &[Flag(
            "id",
            Text(""),
            "The new leader's id or name; by default the most up-to-date voter",
        )],
        operator::transfer,
    ),
    command(
        "operator raft verify",
        "",
        "Compares the states of the servers; exits with 2 if they differ",
        &[],
        operator::verify,
    ),
    command(
        snapshot_agent::NAME,
        "",
        "Saves, verifies and prunes snapshots on a schedule",
        &[
            Flag(
                "config-file",
                List,
                "A JSON or HCL file with a snapshot_agent block; may be given many times",
            ),
            Flag("config-dir", List, "A directory of such files; may be given many times"),
            Flag("validate", Switch, "Checks the flags and files, and exits"),
            Flag(
                "interval",
                Duration,
                "The time between snapshots, counted from midnight UTC; 0 saves once and exits: 1h",
            ),
            Flag("retain", Number, "The number of snapshots to keep; 0 keeps all: 30"),
            Flag(
                "local-path",
                Text(""),
                "The directory for the snapshots; else the working directory",
            ),
            Flag(
                "copy-command",
                Text(""),
                "A shell command that copies each snapshot off-site; the path is in CONSUL_SNAPSHOT_FILE",
            ),
            Flag(
                "lock-key",
                Text(""),
                "The KV key whose lock decides which daemon saves: consul-snapshot/lock",
            ),
            Flag(
                "max-failures",
                Number,
                "Failures in a row after which the daemon releases the lock: 3",
            ),
            Flag(
                "service",
                Text(""),
                "The service under which the daemon registers its checks: consul-snapshot",
            ),
            Flag(
                "deregister-after",
                Duration,
                "How long the service of a dead daemon stays registered; 0 means for ever: 72h",
            ),
            Flag(
                "local-scratch-path",
                Text(""),
                "Has no effect: a snapshot is verified in -local-path",
            ),
            Flag("log-level", Text(""), "trace, debug, info, warn or err; by default info"),
            Flag("syslog", Switch, "Also logs to syslog"),
            Flag("syslog-facility", Text(""), "The facility for -syslog: LOCAL0"),
        ],
        snapshot_agent::run,
    ),
    local(command(
        "snapshot inspect",
        "FILE",
        "Verifies a snapshot file and shows its metadata",
        &[],
        snapshot::inspect,
    )),
    command(
        "snapshot restore",
        "FILE",
        "Restores the cluster's state from a snapshot file of Uwasa or of Consul",
        &[],
        snapshot::restore,
    ),
    command(
        "snapshot save",
        "FILE",
        "Saves a snapshot of the cluster's state and verifies it",
        &[
            Flag(
                "format",
                Text("uwasa"),
                "uwasa, or consul for a file that HashiCorp's Consul restores",
            ),
            Flag(
                "append-filename",
                Text(""),
                "Adds these to the name, separated by commas: version, dc, node, status",
            ),
        ],
        snapshot::save,
    ),
    command(
        "top",
        "",
        "Shows who causes the load on the servers, by endpoint, agent and token",
        &[
            FORMAT,
            Flag(
                "interval",
                Duration,
                "Refreshes this often, such as 2s; by default it prints once",
            ),
            Flag("limit", Number, "Rows in each table; by default 10"),
            Flag("sort", Text("requests"), "requests, bytes, blocking or refused"),
        ],
        top::run,
    ),
];
