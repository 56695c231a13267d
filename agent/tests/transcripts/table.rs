//! The table of set-ups as a whole: all cases, what is not run, and what may differ.

use crate::acts::{Case, Difference};
use crate::agent_cases::AGENT_CASES;
use crate::command_cases::COMMAND_CASES;
use crate::play::KILLED;

/// The set-ups of all cases.
pub(crate) fn cases() -> impl Iterator<Item = &'static Case> {
    AGENT_CASES.iter().chain(COMMAND_CASES)
}

/// Cases that are not run, with the reason.
pub(crate) static NOT_RUN: &[(&str, &str)] = &[];

const TRUNCATED: &str = "the asker gets the end of an answer that is too long";
const JOINED: &str = "the outputs of all handlers of a query are one answer";

/// Deliberate differences of this project's program from the recordings.
pub(crate) static DIFFERENCES: &[Difference] = &[
    Difference {
        case: "agent-name-conflict",
        step: 0,
        from: "agent: Serf shutdown detected, quitting\n",
        to: "agent: Serf shutdown detected, quitting\n    {TS} [ERR] agent: Unrequested shutdown, \
             another node has this node's name: exit status 1\n",
        exit: Some(1),
        reason: "whoever watches the agent starts it again",
    },
    Difference {
        case: "agent-config-errors",
        step: 15,
        from: "==> Error decoding '{DIR}/e16.json': 1 error(s) decoding:\n\n* '' has invalid keys: mdns\n",
        to: "==> mDNS interface specified without enabling mDNS discovery\n",
        exit: None,
        reason: NEWER_KEY,
    },
    Difference {
        case: "agent-config-errors",
        step: 16,
        from: "==> Error decoding '{DIR}/e17.json': 1 error(s) decoding:\n\n* '' has invalid keys: validate_node_names\n",
        to: RUNNING,
        exit: Some(KILLED),
        reason: NEWER_KEY,
    },
    placed(9, "unexpected EOF\n", "EOF while parsing an object at line 1 column 17\n"),
    placed(
        24,
        "invalid character 'n' looking for beginning of object key string\n",
        "key must be a string at line 1 column 2\n",
    ),
    placed(26, "unexpected end of JSON input\n", "EOF while parsing a list at line 1 column 1\n"),
    placed(
        31,
        "unexpected end of JSON input\n",
        "EOF while parsing an object at line 1 column 1\n",
    ),
    Difference {
        case: "agent-signals",
        step: 8,
        from: "SIGQUIT: quit\n{GO STACK DUMP}\n",
        to: "SIGQUIT: quit\n",
        exit: None,
        reason: "there are no goroutines whose stacks could be shown",
    },
    Difference {
        case: "handler-behaviour",
        step: 18,
        from: "    {TS} [WARN] agent: Script 'sleep 2 & echo parent-exits' slow, execution exceeding 1s\n",
        to: "",
        exit: None,
        reason: "a script ends when its shell does, whatever that started in the background",
    },
    Difference {
        case: "handler-behaviour",
        step: 11,
        from: "Query 'big' dispatched\nAck from 'n55'\nTotal Acks: 1\nTotal Responses: 0\n",
        to: "Query 'big' dispatched\nAck from 'n55'\n\
             Response from 'n55': [too long: 1100 bytes, start cut off]\n{A*942}\n\
             Total Acks: 1\nTotal Responses: 1\n",
        exit: None,
        reason: TRUNCATED,
    },
    Difference {
        case: "handler-behaviour",
        step: 13,
        from: "Query 'huge' dispatched\nAck from 'n55'\nTotal Acks: 1\nTotal Responses: 0\n",
        to: "Query 'huge' dispatched\nAck from 'n55'\n\
             Response from 'n55': [too long: 20000 bytes, start cut off]\n{A*941}\n\
             Total Acks: 1\nTotal Responses: 1\n",
        exit: None,
        reason: TRUNCATED,
    },
    Difference {
        case: "handler-behaviour",
        step: 18,
        from: "response exceeds limit of 1024 bytes\n",
        to: "response exceeds limit of 1024 bytes\n    \
             {TS} [WARN] agent: Sent the response truncated to {N} bytes\n",
        exit: None,
        reason: TRUNCATED,
    },
    Difference {
        case: "handler-behaviour",
        step: 17,
        from: "Response from 'n55': first\n",
        to: "Response from 'n55': first\nsecond\n",
        exit: None,
        reason: JOINED,
    },
    Difference {
        case: "handler-behaviour",
        step: 18,
        from: "    {TS} [WARN] agent: Failed to respond to query 'query: twice': \
               failed to respond to key query: response already sent\n",
        to: "",
        exit: None,
        reason: JOINED,
    },
    Difference {
        case: "agent-reload",
        step: 0,
        from: "    {TS} [INFO] serf: EventMemberUpdate: n30\n",
        to: "    {TS} [WARN] agent: Changed, but takes effect only after a restart: rpc_auth\n    \
             {TS} [INFO] serf: EventMemberUpdate: n30\n",
        exit: None,
        reason: "a new value without effect is a surprise at the next restart",
    },
    Difference {
        case: "agent-reload",
        step: 2,
        from: UPDATED,
        to: "==> Reloading configuration...\n",
        exit: None,
        reason: TAGS_STAY,
    },
    Difference {
        case: "agent-reload",
        step: 2,
        from: "alive  v=1\n",
        to: "alive  runtime=yes\n",
        exit: None,
        reason: TAGS_STAY,
    },
    Difference {
        case: "agent-tags-file",
        step: 2,
        from: UPDATED,
        to: "==> Reloading configuration...\n",
        exit: None,
        reason: TAGS_STAY,
    },
    Difference {
        case: "agent-tags-file",
        step: 2,
        from: "alive\n",
        to: "alive  a<b=x&y,role=web\n",
        exit: None,
        reason: TAGS_STAY,
    },
    Difference {
        case: "agent-tags-file",
        step: 2,
        from: "{}",
        to: "{\n  \"a\\u003cb\": \"x\\u0026y\",\n  \"role\": \"web\"\n}",
        exit: None,
        reason: TAGS_STAY,
    },
    Difference {
        case: "agent-misc",
        step: 2,
        from: "{\n  \"a\": \"b\",\n  \"x\": \"{y*600}\"\n}",
        to: "{\"a\": \"b\"}",
        exit: None,
        reason: REFUSED_TAGS,
    },
    Difference {
        case: "agent-misc",
        step: 3,
        from: "==> Failed to start the Serf agent: Error creating Serf: Encoded length of tags exceeds limit of 512 bytes\n",
        to: RUNNING_WITH_A_TAG,
        exit: Some(KILLED),
        reason: REFUSED_TAGS,
    },
    named("info", 0, HANDLERS, HANDLER_NAMES),
    named("info", 1, HANDLERS_IN_JSON, HANDLER_NAMES_IN_JSON),
    named("info", 2, HANDLERS, HANDLER_NAMES),
    named("agent-reload", 0, "*: = echo one", "*: = 1:echo"),
    named("agent-telemetry", 0, "invoke.echo_hi'", "invoke.1:echo'"),
    named("agent-telemetry", 1, "invoke.echo_hi:", "invoke.1_echo:"),
    named("handler-behaviour", 18, "'sleep 2.2; echo done'", "'1:sleep'"),
    named("handler-behaviour", 18, "'echo to-stdout; echo to-stderr >&2; exit 3'", "'2:echo'"),
    named("handler-behaviour", 18, "'/nonexistent/script --flag'", "'3:/nonexistent/script'"),
    named("handler-behaviour", 18, "'kill -9 $$'", "'4:kill'"),
    named("handler-behaviour", 18, "'sleep 1.5; echo late'", "'14:sleep'"),
    named("handler-behaviour", 18, "'echo out; exit 1'", "'16:echo'"),
    dumped("[{INTERVAL}][G] 'serf-agent.runtime.malloc_count': {F}\n", NO_COLLECTOR),
    dumped("[{INTERVAL}][G] 'serf-agent.runtime.free_count': {F}\n", NO_COLLECTOR),
    dumped("[{INTERVAL}][G] 'serf-agent.runtime.heap_objects': {F}\n", NO_COLLECTOR),
    pushed("serf-agent.{HOST}.runtime.malloc_count:{F}|g\n", NO_COLLECTOR),
    pushed("serf-agent.{HOST}.runtime.free_count:{F}|g\n", NO_COLLECTOR),
    pushed("serf-agent.{HOST}.runtime.heap_objects:{F}|g\n", NO_COLLECTOR),
];

/// What this project's program adds on standard error, by case and step: a name that nobody has must not look like success.
pub(crate) static REMARKS: &[(&str, usize, &str)] = &[
    ("force-leave", 2, "No member is called \"nosuch\".\n"),
    ("query-json", 2, "No member is called \"nomatch\".\n"),
    ("query-text", 7, "No member is called \"nomatch\".\n"),
];

const NEWER_KEY: &str = "newer versions of Serf know this key";
const TAGS_STAY: &str = "a reload takes over what was edited; tags that clients have set stay";
const REFUSED_TAGS: &str =
    "tags that are refused do not reach the tags file, with which the next start would fail";
const NO_COLLECTOR: &str = "a figure of Go's memory manager";

/// What a reload shows that changes the tags.
const UPDATED: &str =
    "==> Reloading configuration...\n    {TS} [INFO] serf: EventMemberUpdate: n30\n";

/// What an agent shows that starts with a tag from its file, from its second line on.
const RUNNING_WITH_A_TAG: &str = "==> Starting Serf agent RPC...
==> Serf agent running!
                      Node name: 'n30'
                      Bind addr: '127.0.77.30:7946'
                       RPC addr: '127.0.77.30:7373'
                      Encrypted: false
                       Snapshot: false
                        Profile: lan
    Message Compression Enabled: true

==> Log data will now stream in as it occurs:

    {TS} [INFO] agent: Restored 1 tag(s) from {DIR}/tf2.json
    {TS} [INFO] agent: Serf agent starting
    {TS} [INFO] serf: EventMemberJoin: n30 127.0.77.30
    {TS} [INFO] agent: Received event: member-join
";

/// What an agent shows that starts.
const RUNNING: &str = "==> Starting Serf agent...
==> Starting Serf agent RPC...
==> Serf agent running!
                      Node name: 'n30'
                      Bind addr: '127.0.77.30:7946'
                       RPC addr: '127.0.77.30:7373'
                      Encrypted: false
                       Snapshot: false
                        Profile: lan
    Message Compression Enabled: true

==> Log data will now stream in as it occurs:

    {TS} [INFO] agent: Serf agent starting
    {TS} [INFO] serf: EventMemberJoin: n30 127.0.77.30
    {TS} [INFO] agent: Received event: member-join
";

/// The handlers in `info`, as Serf shows them and as this project's program does.
const HANDLERS: &str = r#"	query:bin = printf "\377\376"
	query:echo = cat
	query:fail = echo x; exit 3
	query:html = printf "<a href=\"x\">&</a>"
	query:load = echo 0.5
	query:multi = printf "a\nb\n"
	query:noout = true
"#;
const HANDLER_NAMES: &str = "	query:bin = 6:printf
	query:echo = 7:cat
	query:fail = 4:echo
	query:html = 5:printf
	query:load = 1:echo
	query:multi = 2:printf
	query:noout = 3:true
";
const HANDLERS_IN_JSON: &str = r#"
    "query:bin": "printf \"\\377\\376\"",
    "query:echo": "cat",
    "query:fail": "echo x; exit 3",
    "query:html": "printf \"\u003ca href=\\\"x\\\"\u003e\u0026\u003c/a\u003e\"",
    "query:load": "echo 0.5",
    "query:multi": "printf \"a\\nb\\n\"",
    "query:noout": "true"
"#;
const HANDLER_NAMES_IN_JSON: &str = r#"
    "query:bin": "6:printf",
    "query:echo": "7:cat",
    "query:fail": "4:echo",
    "query:html": "5:printf",
    "query:load": "1:echo",
    "query:multi": "2:printf",
    "query:noout": "3:true"
"#;

/// A handler's position and program in the place of its command line.
const fn named(
    case: &'static str,
    step: usize,
    from: &'static str,
    to: &'static str,
) -> Difference {
    let reason = "any argument or setting of a script may be a secret";
    Difference { case, step, from, to, exit: None, reason }
}

/// A syntax error in JSON, which `serde_json` words and locates.
const fn placed(step: usize, from: &'static str, to: &'static str) -> Difference {
    let reason = "whoever writes JSON by hand wants to know where the mistake is";
    Difference { case: "agent-config-errors", step, from, to, exit: None, reason }
}

/// A line of the telemetry dump that does not come.
const fn dumped(from: &'static str, reason: &'static str) -> Difference {
    Difference { case: "agent-telemetry", step: 0, from, to: "", exit: None, reason }
}

/// A line that is not pushed to statsd and statsite.
const fn pushed(from: &'static str, reason: &'static str) -> Difference {
    Difference { case: "agent-telemetry", step: 1, from, to: "", exit: None, reason }
}

/// Values of the recordings that depend on how busy the machine is.
pub(crate) static LOOSE: &[(&str, &str)] = &[
    ("health_score = 0", "health_score = {N}"),
    ("\"health_score\": \"0\"", "\"health_score\": \"{N}\""),
];
