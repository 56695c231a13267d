//! All commands, with their flags and help.

mod forms;

use uwasa_agent::manual;

use super::call::{Call, Outcome};
use super::{
    agents, catalog, event, exec, keyring, kv, lock, manual as pages, members, operator, services,
    snapshot, tls, trees, watch,
};

/// What a flag takes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Kind {
    /// A text, and its default.
    Text(&'static str),
    /// Texts: it may be given many times.
    List,
    /// Off unless given.
    Switch,
    /// On unless `=false`.
    On,
    Number,
    Time,
}

/// A flag: its name, what it takes, what it does.
#[derive(Clone, Copy, Debug)]
pub(super) struct Flag(&'static str, Kind, &'static str);

/// A command.
#[derive(Clone, Copy, Debug)]
pub(super) struct Command {
    /// As it is called; groups have two or three words.
    pub(super) name: &'static str,
    /// What it does.
    what: &'static str,
    /// The words behind its flags.
    words: &'static str,
    flags: &'static [Flag],
    /// It asks an agent.
    asks: bool,
    pub(super) run: fn(&Call) -> Outcome,
}

const CLIENT: &[Flag] = &[
    Flag(
        "http-addr",
        Text(""),
        "The agent's address: ip:port, http://…, https://… or unix://…; else CONSUL_HTTP_ADDR, else 127.0.0.1:8500",
    ),
    Flag("token", Text(""), "The token for changes; else CONSUL_HTTP_TOKEN"),
    Flag("token-file", Text(""), "A file with the token; else CONSUL_HTTP_TOKEN_FILE"),
    Flag("datacenter", Text(""), "The datacentre that is asked"),
    Flag("stale", Switch, "Any server may answer, also without a leader"),
    Flag(
        "ca-file",
        Text(""),
        "The CA of the agent's certificate, for https://; else CONSUL_CACERT, else those of the system",
    ),
    Flag("ca-path", Text(""), "A folder with such files; else CONSUL_CAPATH"),
    Flag("client-cert", Text(""), "The certificate to show to the agent; else CONSUL_CLIENT_CERT"),
    Flag("client-key", Text(""), "Its key; else CONSUL_CLIENT_KEY"),
    Flag(
        "tls-server-name",
        Text(""),
        "The name in the agent's certificate, unless it is that in the address; else CONSUL_TLS_SERVER_NAME",
    ),
];

const NODE: Flag = Flag("node", Text(""), "An expression for names of nodes");
const SERVICE: Flag = Flag("service", Text(""), "An expression for names of services on them");
const TAG: Flag = Flag("tag", Text(""), "An expression for tags of these services");

const fn command(
    name: &'static str,
    words: &'static str,
    what: &'static str,
    flags: &'static [Flag],
    run: fn(&Call) -> Outcome,
) -> Command {
    Command { name, what, words, flags, asks: true, run }
}

const fn local(command: Command) -> Command {
    Command { asks: false, ..command }
}

use Kind::{List, Number, On, Switch, Text, Time};

static COMMANDS: [Command; 42] = [
    // Its flags are those of the configuration: see `config/flags.rs`.
    local(command(
        "agent",
        "",
        "Runs an agent",
        &[
            Flag("dev", Switch, "One server in memory, for trying things out"),
            Flag("server", Switch, "This agent keeps the catalog"),
            Flag("bootstrap-expect", Number, "Servers that begin a cluster; 1 for a single one"),
            Flag("data-dir", Text(""), "Where everything is kept"),
            Flag(
                "config-file",
                List,
                "A file of the configuration, JSON or HCL; may be given many times",
            ),
            Flag("config-dir", List, "A folder of such files; may be given many times"),
            Flag("node", Text(""), "The name of this node; else the name of the machine"),
            Flag("datacenter", Text("dc1"), "The datacentre of this agent"),
            Flag("bind", Text(""), "The address for gossip"),
            Flag("advertise", Text(""), "The address that others are told"),
            Flag("client", Text("127.0.0.1"), "Addresses for HTTP and DNS, separated by blanks"),
            Flag("http-port", Number, "The port for HTTP: 8500"),
            Flag("dns-port", Number, "The port for DNS: 8600"),
            Flag("join", List, "An agent to join at the start; may be given many times"),
            Flag("retry-join", List, "The same, tried again until it works"),
            Flag("recursor", List, "A name server for all other names; may be given many times"),
            Flag("encrypt", Text(""), "The key for gossip, made by keygen"),
            Flag("enable-script-checks", Switch, "Checks may run programs"),
            Flag("enable-local-script-checks", Switch, "The same, for checks from files only"),
            Flag("log-level", Text("info"), "trace, debug, info, warn or err"),
            Flag("ui", Switch, "Shows a page for people at /ui/"),
        ],
        |_| Ok(0),
    )),
    command("catalog datacenters", "", "Lists the datacentres", &[], catalog::datacenters),
    command(
        "catalog nodes",
        "",
        "Lists the nodes",
        &[
            Flag("detailed", Switch, "Shows addresses and metadata, and whole ids"),
            Flag("filter", Text(""), "An expression that chooses nodes"),
            Flag("near", Text(""), "Sorts by the distance from this node; _agent: the agent's own"),
            Flag("node-meta", List, "Only nodes with this key=value; may be given many times"),
            Flag("service", Text(""), "Only nodes with this service"),
        ],
        catalog::nodes,
    ),
    command(
        "catalog services",
        "",
        "Lists the services",
        &[
            Flag("node", Text(""), "Only those of this node, by name or id"),
            Flag(
                "node-meta",
                List,
                "Only those of nodes with this key=value; may be given many times",
            ),
            Flag("tags", Switch, "Shows their tags"),
        ],
        catalog::services,
    ),
    command(
        "event",
        "[PAYLOAD]",
        "Sends an event to all agents",
        &[Flag("name", Text(""), "The name of the event"), NODE, SERVICE, TAG],
        event::run,
    ),
    command(
        "exec",
        "COMMAND…",
        "Runs a command on all agents that allow it",
        &[
            NODE,
            SERVICE,
            TAG,
            Flag("prefix", Text("_rexec"), "The keys that carry command and output"),
            Flag("shell", On, "Gives the words to a shell"),
            Flag("wait", Time, "How long the output may pause before the end: 2s"),
            Flag("wait-repl", Time, "How long the command has to reach all servers: 200ms"),
            Flag("verbose", Switch, "Says what happens"),
        ],
        exec::run,
    ),
    command(
        "force-leave",
        "NODE",
        "Has all others see a node as gone",
        &[Flag("prune", Switch, "Forgets it at once")],
        members::force_leave,
    ),
    command("info", "", "Shows figures of the agent", &[], agents::info),
    command(
        "join",
        "ADDRESS…",
        "Has the agent join others",
        &[Flag("wan", Switch, "Joins servers of other datacentres")],
        members::join,
    ),
    local(command("keygen", "", "Makes a key for gossip", &[], keyring::generate)),
    command(
        "keyring",
        "",
        "Looks after the keys for gossip",
        &[
            Flag("install", Text(""), "Adds this key everywhere"),
            Flag("list", Switch, "Lists the keys"),
            Flag("list-primary", Switch, "Lists the keys that encrypt"),
            Flag("remove", Text(""), "Removes this key everywhere"),
            Flag("use", Text(""), "Encrypts with this key from now on"),
            Flag("relay-factor", Number, "Members that pass answers on, 0 to 5"),
        ],
        keyring::run,
    ),
    command(
        "kv delete",
        "KEY",
        "Deletes keys",
        &[
            Flag("cas", Switch, "Only if nobody has written it since -modify-index"),
            Flag("modify-index", Number, "Its index when it was read"),
            Flag("recurse", Switch, "All keys that begin so"),
        ],
        kv::delete,
    ),
    command("kv export", "[PREFIX]", "Writes keys as JSON", &[], trees::export),
    command(
        "kv get",
        "[KEY]",
        "Reads keys",
        &[
            Flag("base64", Switch, "Shows values in base64"),
            Flag("detailed", Switch, "Shows all that is known of them"),
            Flag("keys", Switch, "Lists names alone, up to the next separator"),
            Flag("recurse", Switch, "All keys that begin so"),
            Flag("separator", Text("/"), "What ends a name for -keys"),
        ],
        kv::get,
    ),
    command(
        "kv import",
        "DATA",
        "Writes the keys of an export: JSON, @file, or - for standard input",
        &[Flag("prefix", Text(""), "Stands before every key")],
        trees::import,
    ),
    command(
        "kv put",
        "KEY [DATA]",
        "Writes a key: a text, @file, or - for standard input",
        &[
            Flag("acquire", Switch, "Takes its lock for -session"),
            Flag("base64", Switch, "DATA is base64"),
            Flag(
                "cas",
                Switch,
                "Only if nobody has written it since -modify-index; 0: only if it is absent",
            ),
            Flag("flags", Number, "A number that is kept with it"),
            Flag("modify-index", Number, "Its index when it was read"),
            Flag("release", Switch, "Gives its lock back for -session"),
            Flag("session", Text(""), "Who locks"),
        ],
        kv::put,
    ),
    command("leave", "", "Has the agent leave and end", &[], members::leave),
    command(
        "lock",
        "PREFIX COMMAND…",
        "Runs a command while it holds a lock",
        &[
            Flag("child-exit-code", Switch, "Exits with 2 if the command fails"),
            Flag("monitor-retry", Number, "How often a failing look at the lock is tried again: 3"),
            Flag("n", Number, "How many may hold it at once: 1"),
            Flag("name", Text(""), "The name of the session"),
            Flag("pass-stdin", Switch, "The command reads standard input"),
            Flag("shell", On, "Gives the words to a shell"),
            Flag("timeout", Time, "How long to wait for the lock: without end"),
            Flag("try", Time, "The same"),
            Flag("verbose", Switch, "Says what happens"),
        ],
        lock::run,
    ),
    command(
        "maint",
        "",
        "Puts a node or a service into maintenance, or shows what is",
        &[
            Flag("disable", Switch, "Ends it"),
            Flag("enable", Switch, "Begins it"),
            Flag("reason", Text(""), "Why"),
            Flag("service", Text(""), "The id of a service; else the node"),
        ],
        agents::maint,
    ),
    local(command(
        "manual",
        "[bash|fish|zsh]",
        "Prints the manual page, or completions for a shell",
        &[],
        pages::run,
    )),
    command(
        "members",
        "",
        "Lists the members of the cluster",
        &[
            Flag("detailed", Switch, "Shows their tags"),
            Flag("segment", Text("_all"), "For another program's segments"),
            Flag("status", Text(".*"), "An expression for their state"),
            Flag("wan", Switch, "Lists the servers of all datacentres"),
        ],
        members::list,
    ),
    command(
        "monitor",
        "",
        "Shows the agent's log as it comes",
        &[Flag("log-json", Switch, "As JSON"), Flag("log-level", Text("INFO"), "Its least level")],
        agents::monitor,
    ),
    command(
        "operator autopilot get-config",
        "",
        "Shows how servers are looked after",
        &[],
        operator::settings,
    ),
    command(
        "operator autopilot set-config",
        "",
        "Changes how servers are looked after",
        &[
            Flag("cleanup-dead-servers", Text(""), "Removes dead servers: true or false"),
            Flag("last-contact-threshold", Text(""), "Silence after which a server is unhealthy"),
            Flag("max-trailing-logs", Text(""), "Entries that a healthy server may be behind"),
            Flag("min-quorum", Text(""), "Servers that are never removed"),
            Flag(
                "server-stabilization-time",
                Text(""),
                "How long a new server must be healthy before it votes",
            ),
        ],
        operator::set,
    ),
    local(command(
        "operator raft inspect",
        "DATA_DIR...",
        "Shows whose data is newest, and how to go on without lost servers",
        &[],
        operator::inspect,
    )),
    command(
        "operator raft list-peers",
        "",
        "Lists the servers that keep the catalog",
        &[],
        operator::peers,
    ),
    command(
        "operator raft remove-peer",
        "",
        "Removes a server",
        &[Flag("address", Text(""), "Its address, ip:port"), Flag("id", Text(""), "Its id")],
        operator::remove,
    ),
    command(
        "operator raft transfer-leader",
        "",
        "Lets another server lead",
        &[Flag("id", Text(""), "Its id; any, unless given")],
        operator::transfer,
    ),
    command("reload", "", "Has the agent read its configuration again", &[], agents::reload),
    command(
        "rtt",
        "NODE [NODE]",
        "Estimates the round-trip time between nodes",
        &[Flag("wan", Switch, "Between servers, named node.datacentre")],
        members::distance,
    ),
    command(
        "services deregister",
        "[FILE…]",
        "Removes the services of definition files",
        &[Flag("id", Text(""), "The id of a service")],
        services::deregister,
    ),
    command(
        "services register",
        "[FILE…]",
        "Registers the services of definition files",
        &[
            Flag("address", Text(""), "Its address; else the node's"),
            Flag("id", Text(""), "Its id; else its name"),
            Flag("meta", List, "A key=value; may be given many times"),
            Flag("name", Text(""), "The name of a service"),
            Flag("port", Number, "Its port"),
            Flag("tag", List, "A tag; may be given many times"),
        ],
        services::register,
    ),
    local(command("snapshot inspect", "FILE", "Shows what a backup is", &[], snapshot::inspect)),
    command("snapshot restore", "FILE", "Brings back a backup", &[], snapshot::restore),
    command(
        "snapshot save",
        "FILE",
        "Writes a backup of all that the servers know, and reads it back",
        &[],
        snapshot::save,
    ),
    local(command(
        "tls ca create",
        "",
        "Makes a certificate authority: DOMAIN-agent-ca.pem and its key",
        &[
            Flag(
                "additional-name-constraint",
                List,
                "Another name that -name-constraint allows; may be given many times",
            ),
            Flag("days", Number, "How long it counts: 1825"),
            Flag("domain", Text("consul"), "The domain of the cluster"),
            Flag(
                "name-constraint",
                Switch,
                "Its certificates are for the domain and localhost only",
            ),
        ],
        tls::authority,
    )),
    local(command(
        "tls cert create",
        "",
        "Makes a certificate for an agent, or for commands, and its key",
        &[
            Flag(
                "additional-dnsname",
                List,
                "Another name that it is for; may be given many times",
            ),
            Flag(
                "additional-ipaddress",
                List,
                "An address that it is for; may be given many times",
            ),
            Flag("ca", Text(""), "The file of the authority: DOMAIN-agent-ca.pem"),
            Flag("cli", Switch, "For commands"),
            Flag("client", Switch, "For a client"),
            Flag("days", Number, "How long it counts: 365"),
            Flag("dc", Text("dc1"), "The datacentre"),
            Flag("domain", Text("consul"), "The domain of the cluster"),
            Flag("key", Text(""), "The authority's key: DOMAIN-agent-ca-key.pem"),
            Flag("node", Text(""), "With -server: also for NODE.server.DATACENTRE.DOMAIN"),
            Flag("server", Switch, "For a server"),
        ],
        tls::certificate,
    )),
    local(command(
        "validate",
        "FILE…",
        "Checks configuration files and folders",
        &[
            Flag("config-format", Text(""), "json or hcl, whatever the files are called"),
            Flag("quiet", Switch, "Says nothing if they are right"),
        ],
        agents::validate,
    )),
    local(command("version", "", "Shows the version", &[], |_| {
        super::version();
        Ok(0)
    })),
    command(
        "watch",
        "[COMMAND…]",
        "Shows a view once, or runs a command at every change of it",
        &[
            Flag("key", Text(""), "For -type=key"),
            Flag("name", Text(""), "For -type=event: only events of this name"),
            Flag(
                "passingonly",
                Text(""),
                "For -type=service: only healthy instances, true or false",
            ),
            Flag("prefix", Text(""), "For -type=keyprefix"),
            Flag("service", Text(""), "For -type=service and checks"),
            Flag("shell", On, "Gives the words to a shell"),
            Flag("state", Text(""), "For -type=checks: passing, warning or critical"),
            Flag("tag", List, "For -type=service; may be given many times"),
            Flag("type", Text(""), "key, keyprefix, services, nodes, service, checks or event"),
        ],
        watch::run,
    ),
    // Older scripts call these so.
    command("configtest", "", "", &[], |_| {
        Err("configtest has become: consul validate FILE…".into())
    }),
    local(command("help", "", "", &[], |_| {
        super::say(&overview(""));
        Ok(0)
    })),
];

/// The command that the words begin with, and the other words.
pub(super) fn find(words: &[String]) -> Option<(&'static Command, &[String])> {
    let fits = |command: &&Command| {
        let depth = command.name.split(' ').count();
        words.len() >= depth
            && command.name.split(' ').eq(words[..depth].iter().map(String::as_str))
    };
    let command = COMMANDS.iter().find(fits)?;
    Some((command, &words[command.name.split(' ').count()..]))
}

/// All commands that are shown, for the manual.
pub(super) fn described() -> Vec<manual::Command> {
    COMMANDS.iter().filter(|command| !command.what.is_empty()).map(Command::described).collect()
}

/// Whether commands stand behind these words.
pub(super) fn is_group(words: &str) -> bool {
    COMMANDS
        .iter()
        .any(|command| command.name.strip_prefix(words).is_some_and(|rest| rest.starts_with(' ')))
}

/// The commands, or those of a group.
pub(super) fn overview(group: &str) -> String {
    let start = if group.is_empty() { String::new() } else { format!("{group} ") };
    let known = COMMANDS.iter().filter(|command| !command.what.is_empty());
    let inside: Vec<_> = known
        .filter_map(|command| Some((command.name.strip_prefix(start.as_str())?, command.what)))
        .collect();
    let width = inside.iter().map(|(name, _)| name.len()).max().unwrap_or(0) + 4;
    let lines: String =
        inside.iter().map(|(name, what)| format!("\n    {name:<width$}{what}")).collect();
    let flags = if group.is_empty() { "[--version] [--help] " } else { "" };
    format!(
        "Usage: consul {start}{flags}<command> [<args>]\n\nCommands:{lines}\n\nconsul {start}<command> -help tells more."
    )
}
