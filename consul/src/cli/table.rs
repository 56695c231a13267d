//! All commands, with their flags and help.

mod acl;
mod forms;
mod logins;
mod operations;
mod undo;

use uwasa_agent::manual;
use uwasa_core::collections::Order as _;

use super::call::{Call, CommandResult};
use super::error::ArgumentError;
use super::{
    agents, catalog, debug, doctor, env, event, exec, import, keyring, kv, lock, manual as pages,
    members, services, tls, watch, why,
};

/// The value type of a flag.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Kind {
    /// A string, with its default.
    Text(&'static str),
    /// A string flag that may be repeated.
    List,
    /// Off unless given.
    Switch,
    /// On unless `=false`.
    On,
    Number,
    Duration,
}

/// A flag: its name, value type and description.
#[derive(Clone, Copy, Debug)]
pub(super) struct Flag(&'static str, Kind, &'static str);

/// A command.
#[derive(Clone, Copy, Debug)]
pub(super) struct Command {
    /// The name; that of a subcommand has two or three words.
    pub(super) name: &'static str,
    /// The description.
    what: &'static str,
    /// The synopsis of its positional arguments.
    args: &'static str,
    flags: &'static [Flag],
    /// Whether it uses the HTTP API, and takes the client flags.
    uses_api: bool,
    pub(super) run: fn(&Call) -> CommandResult,
}

const CLIENT: &[Flag] = &[
    Flag(
        "http-addr",
        Text(""),
        "The agent's address: ip:port, http://…, https://… or unix://…; else CONSUL_HTTP_ADDR, else 127.0.0.1:8500",
    ),
    Flag("token", Text(""), "The ACL token, or the write token; else CONSUL_HTTP_TOKEN"),
    Flag("token-file", Text(""), "A file with the token; else CONSUL_HTTP_TOKEN_FILE"),
    Flag("datacenter", Text(""), "The datacenter to query"),
    Flag("stale", Switch, "Allows a stale read from any server, also without a leader"),
    Flag(
        "ca-file",
        Text(""),
        "The CA of the agent's certificate, for https://; else CONSUL_CACERT, else the system's CAs",
    ),
    Flag("ca-path", Text(""), "A directory of CA files; else CONSUL_CAPATH"),
    Flag("client-cert", Text(""), "The client certificate; else CONSUL_CLIENT_CERT"),
    Flag("client-key", Text(""), "The client certificate's private key; else CONSUL_CLIENT_KEY"),
    Flag(
        "tls-server-name",
        Text(""),
        "The server name to verify, if it differs from the address; else CONSUL_TLS_SERVER_NAME",
    ),
];

const FORMAT: Flag = Flag("format", Text("pretty"), "The output format: pretty or json");
const NODE: Flag = Flag("node", Text(""), "A regular expression for node names");
const SERVICE: Flag = Flag("service", Text(""), "A regular expression for service names");
const TAG: Flag = Flag("tag", Text(""), "A regular expression for service tags; needs -service");

const fn command(
    name: &'static str,
    args: &'static str,
    what: &'static str,
    flags: &'static [Flag],
    run: fn(&Call) -> CommandResult,
) -> Command {
    Command { name, what, args, flags, uses_api: true, run }
}

const fn local(command: Command) -> Command {
    Command { uses_api: false, ..command }
}

use Kind::{Duration, List, Number, On, Switch, Text};

static COMMANDS: [Command; 39] = [
    // Its flags are those of the configuration: see `config/flags.rs`.
    local(command(
        "agent",
        "",
        "Runs an agent",
        &[
            Flag("dev", Switch, "Development mode: one server that keeps its state in memory"),
            Flag("server", Switch, "Runs as a server, which takes part in Raft"),
            Flag("bootstrap-expect", Number, "The number of servers that bootstrap the cluster"),
            Flag("data-dir", Text(""), "The data directory"),
            Flag("config-file", List, "A configuration file, JSON or HCL; may be given many times"),
            Flag("config-dir", List, "A directory of configuration files; may be given many times"),
            Flag(
                "hcl",
                List,
                "Configuration in HCL, which overrides the files; may be given many times",
            ),
            Flag(
                "auto-reload-config",
                Switch,
                "Reload when a configuration file or certificate changes",
            ),
            Flag(
                "validate",
                Switch,
                "Checks flags, files and addresses, but not ports or a unit's sandbox and flags, and exits",
            ),
            Flag("node", Text(""), "The name of this node; else the name of the machine"),
            Flag("datacenter", Text("dc1"), "The datacenter of this agent"),
            Flag("bind", Text(""), "The address for gossip"),
            Flag("advertise", Text(""), "The address to advertise to other agents"),
            Flag("client", Text("127.0.0.1"), "Addresses for HTTP and DNS, separated by spaces"),
            Flag("http-port", Number, "The port for HTTP: 8500"),
            Flag("dns-port", Number, "The port for DNS: 8600"),
            Flag("join", List, "An agent to join at the start; may be given many times"),
            Flag(
                "retry-join",
                List,
                "Like -join, but retries until it succeeds. Both also take exec=COMMAND and provider=…",
            ),
            Flag("retry-join-wan", List, "A server of another datacenter to join, with retries"),
            Flag(
                "recursor",
                List,
                "An upstream DNS server for names outside the domain; may be given many times",
            ),
            Flag("encrypt", Text(""), "The gossip encryption key, from keygen"),
            Flag("enable-script-checks", Switch, "Allows script checks"),
            Flag(
                "enable-local-script-checks",
                Switch,
                "Allows script checks from configuration files only",
            ),
            Flag("log-level", Text("info"), "trace, debug, info, warn or err"),
            Flag("ui", Switch, "Serves the web UI"),
            Flag("ui-content-path", Text("/ui/"), "The path of the web UI"),
        ],
        |_| Ok(0),
    )),
    command("catalog datacenters", "", "Lists the datacenters", &[FORMAT], catalog::datacenters),
    command(
        "catalog nodes",
        "",
        "Lists the nodes",
        &[
            Flag("detailed", Switch, "Shows addresses and metadata, and full IDs"),
            Flag("filter", Text(""), "A filter expression"),
            FORMAT,
            Flag(
                "near",
                Text(""),
                "Sorts by estimated round-trip time from this node; _agent: the agent's own",
            ),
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
            FORMAT,
            Flag("node", Text(""), "Only services on this node, by name or id"),
            Flag(
                "node-meta",
                List,
                "Only services on nodes with this key=value; may be given many times",
            ),
            Flag("tags", Switch, "Shows the tags of each service"),
        ],
        catalog::services,
    ),
    command(
        "debug",
        "",
        "Collects an agent's state, metrics and log in an archive",
        &[
            Flag("archive", On, "Writes OUTPUT.tar.gz; with false, the directory OUTPUT"),
            Flag("capture", List, "agent, host, members, metrics or logs; by default all"),
            Flag("duration", Duration, "How long to collect metrics and the log: 2m"),
            Flag("interval", Duration, "The time between samples of the metrics: 30s"),
            Flag("output", Text(""), "The name of the output: consul-debug-TIME"),
        ],
        debug::run,
    ),
    command(
        doctor::NAME,
        "",
        "Says what is wrong with the datacenter, where, and what to do",
        &[
            Flag("format", Text("text"), "The output format: text or json"),
            Flag("ignore", List, "The code of a finding to skip; may be given many times"),
        ],
        doctor::run,
    ),
    command(
        "env",
        "COMMAND…",
        "Runs a command with KV keys as its environment, and restarts it when they change",
        &[
            Flag("prefix", List, "A KV prefix; may be given many times, and later ones win"),
            Flag("once", Switch, "Reads the keys once, and ignores later changes"),
            Flag("upcase", Switch, "Turns variable names to upper case"),
            Flag("sanitize", Switch, "Replaces all but letters, digits and _ in names with _"),
            Flag("pristine", Switch, "The command gets the keys alone, and no other variable"),
            Flag("wait", Text("1s"), "The quiet period before a change counts: MIN or MIN:MAX"),
            Flag("reload-signal", Text(""), "Sends this signal on a change, and does not restart"),
            Flag("kill-signal", Text("SIGTERM"), "The signal that stops the command for a restart"),
            Flag("kill-timeout", Duration, "The time from -kill-signal to SIGKILL: 30s"),
        ],
        env::run,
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
        "COMMAND… | -",
        "Runs a command on all agents that allow it",
        &[
            NODE,
            SERVICE,
            TAG,
            Flag("prefix", Text("_rexec"), "The KV prefix for the command and its output"),
            Flag("shell", On, "Runs the command with $SHELL -c, else /bin/sh; Windows: cmd /C"),
            Flag("wait", Duration, "How long to wait for further nodes after the last output: 2s"),
            Flag(
                "wait-repl",
                Duration,
                "How long to wait for the job to replicate before the event is fired: 200ms",
            ),
            Flag("verbose", Switch, "Prints progress"),
        ],
        exec::run,
    ),
    command(
        "force-leave",
        "NODE",
        "Forces a member into the left state",
        &[
            Flag("prune", Switch, "Also removes it from the member list"),
            Flag("wan", Switch, "NODE is a server of the WAN gossip pool, as node.datacenter"),
        ],
        members::force_leave,
    ),
    command("info", "", "Shows the agent's Raft, gossip and runtime statistics", &[], agents::info),
    command(
        "join",
        "ADDRESS…",
        "Tells the agent to join a cluster",
        &[Flag("wan", Switch, "Joins the WAN gossip pool")],
        members::join,
    ),
    local(command("keygen", "", "Generates a gossip encryption key", &[], keyring::generate)),
    command(
        "keyring",
        "",
        "Manages gossip encryption keys",
        &[
            Flag("install", Text(""), "Installs this key on all members"),
            Flag("list", Switch, "Lists the keys"),
            Flag("list-primary", Switch, "Lists the primary keys"),
            Flag("local-only", Switch, "Lists only the LAN pool of this datacenter"),
            Flag("remove", Text(""), "Removes this key everywhere"),
            Flag("use", Text(""), "Makes this the primary key"),
            Flag("relay-factor", Number, "Members that relay each response, 0 to 5"),
        ],
        keyring::run,
    ),
    command(
        "kv delete",
        "KEY",
        "Deletes keys from the KV store",
        &[
            Flag("cas", Switch, "Compare-and-set against -modify-index"),
            Flag("modify-index", Number, "The expected modify index, for -cas"),
            Flag("recurse", Switch, "Applies to all keys with this prefix"),
        ],
        kv::delete,
    ),
    undo::EXPORT,
    command(
        "kv get",
        "[KEY]",
        "Reads keys from the KV store",
        &[
            Flag("base64", Switch, "Shows values in base64"),
            Flag("detailed", Switch, "Also shows flags, indexes and session"),
            Flag("keys", Switch, "Lists key names only, up to the next separator"),
            Flag("recurse", Switch, "Applies to all keys with this prefix"),
            Flag("separator", Text("/"), "The separator for -keys"),
        ],
        kv::get,
    ),
    undo::HISTORY,
    command(
        "kv import",
        "DATA",
        "Imports a KV export: JSON, @file, or - for standard input",
        &[Flag("prefix", Text(""), "A prefix for every imported key")],
        import::run,
    ),
    command(
        "kv put",
        "KEY [DATA]",
        "Writes a key to the KV store: a string, @file, or - for standard input",
        &[
            Flag("acquire", Switch, "Acquires the key's lock for -session"),
            Flag("base64", Switch, "DATA is base64"),
            Flag("cas", Switch, "Compare-and-set against -modify-index; 0: only if it is absent"),
            Flag("flags", Number, "An integer stored with the key"),
            Flag("modify-index", Number, "The expected modify index, for -cas"),
            Flag("release", Switch, "Releases the key's lock held by -session"),
            Flag("session", Text(""), "The session id, for -acquire and -release"),
        ],
        kv::put,
    ),
    undo::RESTORE,
    command(
        "leave",
        "",
        "Tells the agent to leave the cluster and shut down",
        &[Flag("wan", Switch, "Leaves only the WAN gossip pool; the server keeps running")],
        members::leave,
    ),
    command(
        "lock",
        "PREFIX COMMAND…",
        "Runs a command while it holds a lock",
        &[
            Flag("child-exit-code", Switch, "Exits with 2 if the command fails"),
            Flag("monitor-retry", Number, "Retries when monitoring the lock fails: 3"),
            Flag("n", Number, "The number of holders; above 1 it is a semaphore: 1"),
            Flag("name", Text(""), "The name of the session"),
            Flag("pass-stdin", Switch, "The command reads standard input"),
            Flag("shell", On, "Runs the command with $SHELL -c, else /bin/sh; Windows: cmd /C"),
            Flag("timeout", Duration, "How long to wait for the lock; by default no limit"),
            Flag("try", Duration, "Same as -timeout"),
            Flag("verbose", Switch, "Prints progress"),
        ],
        lock::run,
    ),
    command(
        "maint",
        "",
        "Sets or shows the maintenance mode of the node or a service",
        &[
            Flag("disable", Switch, "Disables maintenance mode"),
            Flag("enable", Switch, "Enables maintenance mode"),
            Flag("reason", Text(""), "The reason for the maintenance; needs -enable"),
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
            Flag("detailed", Switch, "Shows the tags of each member"),
            Flag("filter", Text(""), "A filter expression"),
            FORMAT,
            Flag("segment", Text("_all"), "Lists only members of this network segment"),
            Flag("status", Text(".*"), "A regular expression for the member status"),
            Flag("wan", Switch, "Lists the WAN gossip pool"),
        ],
        members::list,
    ),
    command(
        "monitor",
        "",
        "Streams the agent's log",
        &[
            Flag("log-json", Switch, "Prints the log as JSON"),
            Flag("log-level", Text("INFO"), "The minimum log level"),
        ],
        agents::monitor,
    ),
    command("reload", "", "Reloads the agent's configuration", &[], agents::reload),
    command(
        "rtt",
        "NODE [NODE]",
        "Estimates the round-trip time between nodes",
        &[Flag("wan", Switch, "Uses WAN coordinates; name servers as node.datacenter")],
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
            Flag("address", Text(""), "The service's address; else the node's"),
            Flag("id", Text(""), "The service's ID; else its name"),
            Flag("kind", Text(""), "The service's kind"),
            Flag("tagged-address", List, "An address as name=host:port; may be given many times"),
            Flag("meta", List, "Metadata as key=value; may be given many times"),
            Flag("name", Text(""), "The name of a service"),
            Flag("port", Number, "The service's port"),
            Flag("tag", List, "A tag; may be given many times"),
        ],
        services::register,
    ),
    local(command(
        "tls ca create",
        "",
        "Creates a certificate authority: DOMAIN-agent-ca.pem and its key",
        &[
            Flag(
                "additional-name-constraint",
                List,
                "Another name that -name-constraint allows; may be given many times",
            ),
            Flag("days", Number, "Days of validity: 1825"),
            Flag("domain", Text("consul"), "The domain of the cluster"),
            Flag("name-constraint", Switch, "Restricts the CA to the domain and localhost"),
        ],
        tls::authority,
    )),
    local(command(
        "tls cert create",
        "",
        "Creates a certificate and key for an agent or the CLI",
        &[
            Flag("additional-dnsname", List, "An additional DNS name; may be given many times"),
            Flag("additional-ipaddress", List, "An additional IP address; may be given many times"),
            Flag("ca", Text(""), "The CA certificate file: DOMAIN-agent-ca.pem"),
            Flag("cli", Switch, "Creates a certificate for the CLI"),
            Flag("client", Switch, "Creates a certificate for a client agent"),
            Flag("days", Number, "Days of validity: 365"),
            Flag("dc", Text("dc1"), "The datacenter"),
            Flag("domain", Text("consul"), "The domain of the cluster"),
            Flag("key", Text(""), "The CA's private key file: DOMAIN-agent-ca-key.pem"),
            Flag("node", Text(""), "With -server: also for NODE.server.DATACENTER.DOMAIN"),
            Flag("server", Switch, "Creates a certificate for a server"),
        ],
        tls::certificate,
    )),
    local(command(
        "validate",
        "FILE…",
        "Validates configuration files and directories",
        &[
            Flag("config-format", Text(""), "json or hcl, overriding the file extensions"),
            Flag("quiet", Switch, "Prints nothing on success"),
        ],
        agents::validate,
    )),
    local(command("version", "", "Shows the version", &[FORMAT], super::version_command)),
    command(
        "watch",
        "[COMMAND…]",
        "Prints the result of a query, or runs a command whenever it changes",
        &[
            Flag(
                "filter",
                Text(""),
                "For -type=services, nodes, service and checks: a filter expression",
            ),
            Flag("key", Text(""), "For -type=key: the key to watch"),
            Flag("name", Text(""), "For -type=event: only events of this name"),
            Flag(
                "passingonly",
                Text(""),
                "For -type=service: only healthy instances, true or false",
            ),
            Flag("prefix", Text(""), "For -type=keyprefix: the KV prefix to watch"),
            Flag("service", Text(""), "For -type=service and checks: the service name"),
            Flag("shell", On, "Runs the command with $SHELL -c, else /bin/sh; Windows: cmd /C"),
            Flag("state", Text(""), "For -type=checks: any, passing, warning or critical"),
            Flag("tag", List, "For -type=service: a required tag; may be given many times"),
            Flag("type", Text(""), "key, keyprefix, services, nodes, service, checks or event"),
        ],
        watch::run,
    ),
    command(
        "why",
        "NODE",
        "Explains why this agent sees a member as alive, failed or left",
        &[
            Flag(
                "at",
                Text(""),
                "Explains the incident nearest to this time, such as 03:15 or one from the list",
            ),
            Flag("format", Text("text"), "The output format: text or json"),
            Flag("wan", Switch, "Asks about the WAN pool; NODE is name.datacenter"),
        ],
        why::run,
    ),
    // Older command names that scripts still use.
    command("configtest", "", "", &[], |_| Err(ArgumentError::Configtest.into())),
    local(command("help", "", "", &[], |_| {
        super::say(&overview(""));
        Ok(0)
    })),
];

fn all() -> impl Iterator<Item = &'static Command> {
    let mut all: Vec<_> = acl::COMMANDS
        .iter()
        .chain(&logins::COMMANDS)
        .chain(&COMMANDS)
        .chain(&operations::COMMANDS)
        .collect();
    // The subcommands of a group keep their order.
    all.order_by_key(|command| command.name.split(' ').next());
    all.into_iter()
}

/// The command that the arguments begin with, and the remaining arguments.
pub(super) fn find(args: &[String]) -> Option<(&'static Command, &[String])> {
    let fits = |command: &&Command| {
        let depth = command.name.split(' ').count();
        args.len() >= depth && command.name.split(' ').eq(args[..depth].iter().map(String::as_str))
    };
    let command = all().find(fits)?;
    Some((command, &args[command.name.split(' ').count()..]))
}

/// The names of all commands that are shown.
pub(super) fn names() -> impl Iterator<Item = &'static str> {
    all().filter(|command| !command.what.is_empty()).map(|command| command.name)
}

/// All commands that are shown, for the manual.
pub(super) fn described() -> Vec<manual::Command> {
    all().filter(|command| !command.what.is_empty()).map(Command::described).collect()
}

/// Whether these words name a group of subcommands.
pub(super) fn is_group(args: &str) -> bool {
    all().any(|command| command.name.strip_prefix(args).is_some_and(|rest| rest.starts_with(' ')))
}

/// The commands, or those of a group.
pub(super) fn overview(group: &str) -> String {
    let start = if group.is_empty() { String::new() } else { format!("{group} ") };
    let known = all().filter(|command| !command.what.is_empty());
    let inside: Vec<_> = known
        .filter_map(|command| Some((command.name.strip_prefix(start.as_str())?, command.what)))
        .collect();
    let width = inside.iter().map(|(name, _)| name.len()).max().unwrap_or(0) + 4;
    let lines: String =
        inside.iter().map(|(name, what)| format!("\n    {name:<width$}{what}")).collect();
    let flags = if group.is_empty() { "[--version] [--help] " } else { "" };
    format!(
        "Usage: consul {start}{flags}<command> [<args>]\n\nCommands:{lines}\n\nRun consul {start}<command> -help for its flags."
    )
}
