//! `config`: a preset and every field of the core's `Options` by its own name, durations as strings.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
#[cfg(feature = "mutants")]
use uwasa_core::config::Mutant;
use uwasa_core::config::settings::{Kind, LIFEGUARD, SETTINGS, Setting, Value};
use uwasa_core::config::{Config, Options, StateRules, TimerPhase, is_strict_name};
use uwasa_core::keyring::{Key, Keyring};

use super::document::Value as Written;
use super::fault::Placed;
use super::field::{Field, Table};
use super::problem::{Place, Problems};
use crate::{Claimed, Fault, FaultKind, NodeSpec, OnDisk, Work, consul_settings, retired};

/// Keys that people look for here and that live elsewhere.
const HINTS: [(&str, &str); 4] = [
    ("timer_phase", "write phase = \"random\" or \"lockstep\" at the top of the file"),
    ("trace", "tracing is always on in the simulator"),
    ("keyring", "write encrypt = \"…\" with a key in base64 or hexadecimal"),
    ("fanout", "the fanout is called `gossip_nodes`"),
];

const WAN_CONFIG: &str = "wan.config";

/// How long `serf` collects coalescable events at most, and the quiet time that ends the wait earlier.
const AGENT_COALESCING: [Duration; 2] = [Duration::from_secs(3), Duration::from_secs(1)];

/// The settings, and where those were written that depend on the rest of the scenario.
pub(super) struct Settings {
    pub(super) config: Arc<Config>,
    pub(super) joins_any_seed: bool,
    pub(super) buggify: bool,
    pub(super) buggify_driver: bool,
    pub(super) exact_bytes: bool,
    place: Place,
    places: Vec<(&'static str, Place)>,
}

impl Settings {
    /// What a restarted agent finds of its snapshot, unless the fault says what has become of the file.
    pub(super) fn on_disk(&self) -> OnDisk {
        if self.config.snapshot { OnDisk::Kept } else { OnDisk::None }
    }

    /// A restart that keeps its state needs a snapshot to keep it in.
    pub(super) fn keep_snapshots(&mut self, faults: &[Placed<Fault>], problems: &mut Problems<'_>) {
        let keeps = |fault: &&Placed<Fault>| !fault.value.kind.snapshots_of().is_empty();
        let Some(fault) = faults.iter().find(keeps).filter(|_| !self.config.snapshot) else {
            return;
        };
        if let Some((_, place)) = self.places.iter().find(|(field, _)| *field == "snapshot") {
            problems.add(
                *place,
                "config.snapshot",
                format!(
                    "is false, but {} keeps state, which needs the snapshot: remove one of the two",
                    fault.path
                ),
            );
        }
        let options = Options { snapshot: true, ..Options::clone(&self.config) };
        let config = validated(options, self.place, &self.places, problems);
        self.config = Arc::new(config.with_rules(*self.config.rules()));
    }

    /// Every `serf` agent has a coalescer, so a coalescable event gets the agent's periods unless the file gives its own.
    /// `consul` has none.
    pub(super) fn coalesce_events(
        &mut self,
        work: &[Placed<Work>],
        has_servers: bool,
        problems: &mut Problems<'_>,
    ) {
        if has_servers || !work.iter().any(|it| it.value.coalescable_event().is_some()) {
            return;
        }
        let mut options = Options::clone(&self.config);
        let periods = [
            ("user_coalesce_period", &mut options.user_coalesce_period),
            ("user_quiescent_period", &mut options.user_quiescent_period),
        ];
        for ((key, period), of_agent) in periods.into_iter().zip(AGENT_COALESCING) {
            if self.places.iter().all(|(written, _)| *written != key) {
                *period = of_agent;
            }
        }
        if options.user_coalesce_period.is_zero() {
            return;
        }
        let config = validated(options, self.place, &self.places, problems);
        self.config = Arc::new(config.with_rules(*self.config.rules()));
    }

    /// Notes which nodes keep to the rules of state of Go's Serf.
    pub(super) fn let_keep_serf_rules(&mut self, nodes: &[String]) {
        let ruled = |config: Config, name: &String| config.with_rules_of(name, StateRules::serf());
        if !nodes.is_empty() {
            self.config = Arc::new(nodes.iter().fold(Config::clone(&self.config), ruled));
        }
    }

    /// Refuses keyrings that these settings do not go with.
    pub(super) fn check_rekeys(&self, faults: &[Placed<Fault>], problems: &mut Problems<'_>) {
        for fault in faults {
            let FaultKind::Rekey { keyring, .. } = &fault.value.kind else { continue };
            let options = Options { keyring: keyring.clone(), ..Options::clone(&self.config) };
            if let Err(error) = options.validate() {
                problems.add(fault.place, &format!("{}.rekey.keys", fault.path), error);
            }
        }
    }

    /// Refuses names by which a node would not start.
    pub(super) fn check_names(&self, nodes: &[NodeSpec], problems: &mut Problems<'_>) {
        // Who claims a name does not use its own.
        let own = |node: &&NodeSpec| node.claim.is_none_or(|claim| claim.what != Claimed::Name);
        let mut refused = nodes.iter().filter(own).filter(|node| !is_strict_name(&node.name));
        if self.config.validate_node_names
            && let Some(first) = refused.next()
        {
            let place = self.places.iter().find(|(field, _)| *field == "validate_node_names");
            problems.add(
                place.map_or(self.place, |(_, at)| *at),
                "config.validate_node_names",
                format!(
                    "rejects the name {:?}: use only A-Z, a-z, 0-9, - and ., at most 128 bytes, or leave the rule out",
                    first.name
                ),
            );
        }
    }

    /// Refuses limits that a warm start, in which everybody knows everybody, would break from the first moment on.
    pub(super) fn check_warm(&self, nodes: &[NodeSpec], problems: &mut Problems<'_>) {
        let place = |key| self.places.iter().find(|(field, _)| *field == key).map(|(_, at)| *at);
        let limit = self.config.members_max;
        if nodes.len() > limit {
            problems.add(
                place("members_max").unwrap_or(self.place),
                "config.members_max",
                format!(
                    "{limit} is less than the {} nodes, which all know each other in a warm start: write {} or more, or \
                     start = \"cold\"",
                    nodes.len(),
                    nodes.len()
                ),
            );
        }
        let mut strangers = nodes.iter().filter(|node| !self.config.allows(node.advertise.ip()));
        if let Some(first) = strangers.next() {
            let others = match strangers.count() {
                0 => String::new(),
                1 => " (and 1 other)".into(),
                count => format!(" (and {count} others)"),
            };
            let allowed: Vec<String> =
                self.config.cidrs_allowed.iter().map(ToString::to_string).collect();
            problems.add(
                place("cidrs_allowed").unwrap_or(self.place),
                "config.cidrs_allowed",
                format!(
                    "{} does not contain {}, which {} advertises{others}, but in a warm start all nodes know each other: \
                     add a network that contains it, or write start = \"cold\"",
                    allowed.join(", "),
                    first.advertise.ip(),
                    first.name
                ),
            );
        }
    }
}

/// Reads `config` and `phase`. On problems the LAN preset stands in, so that the rest can be checked.
pub(super) fn read(root: &mut Table<'_>, problems: &mut Problems<'_>) -> Settings {
    let phases = [("random", TimerPhase::Random), ("lockstep", TimerPhase::Aligned)];
    let phase = root.field("phase").and_then(|field| field.word(&phases, problems));
    let (mut options, mut rules) = (Options::lan(), StateRules::default());
    let (mut places, mut joins_any_seed) = (Vec::new(), false);
    let (mut buggify, mut buggify_driver, mut exact_bytes) = (false, false, false);
    let has_servers = root.field("servers").is_some();
    let mut place = root.place();
    let wanted = "a table such as { preset = \"lan\" }";
    if let Some(field) = root.field("config") {
        place = field.place();
        if let Some(mut table) = field.table(wanted, problems) {
            let presets = ["lan", "wan", "local"].map(|name| (name, name));
            match table.field("preset").and_then(|field| field.word(&presets, problems)) {
                Some("wan") => options = Options::wan(),
                Some("local") => options = Options::local(),
                _ => {}
            }
            let sets = [("uwasa", StateRules::default()), ("serf", StateRules::serf())];
            rules =
                table.field("rules").and_then(|field| field.word(&sets, problems)).unwrap_or(rules);
            let mut reader = Reader { table: &mut table, problems, places: &mut places };
            reader.read(&mut options, &mut rules);
            joins_any_seed =
                reader.field("mutant").is_some_and(|it| mutant(&it, &mut options, problems));
            let driver =
                table.field("buggify_driver").filter(|it| it.boolean(problems) == Some(true));
            if let Some(it) = driver.as_ref().filter(|_| has_servers) {
                it.refuse("applies only to a scenario without servers: leave it out", problems);
            }
            buggify_driver = driver.is_some();
            [buggify, exact_bytes] = ["buggify", "exact_bytes"]
                .map(|key| table.field(key).and_then(|it| it.boolean(problems)) == Some(true));
            if problems.is_of_user && (has_servers || field.path == WAN_CONFIG) {
                refuse_beyond_consul(&field, &options, problems);
            }
            retired::accept("config", &mut table, problems);
            table.finish(&HINTS, problems);
        }
    }
    // `consul` does not catch up on events.
    if has_servers && places.iter().all(|(key, _)| *key != "catch_up_events") {
        rules.catch_up_events = false;
    }
    options.timer_phase = phase.unwrap_or_default();
    options.trace = true;
    let config = validated(options, place, &places, problems).with_rules(rules);
    Settings {
        config: Arc::new(config),
        joins_any_seed,
        buggify,
        buggify_driver,
        exact_bytes,
        place,
        places,
    }
}

/// Refuses each key of `config` that has changed a setting which `consul` does not have.
fn refuse_beyond_consul(config: &Field<'_>, options: &Options, problems: &mut Problems<'_>) {
    let own = if config.path == WAN_CONFIG { Options::wan() } else { Options::lan() };
    for name in consul_settings::lacking(options, &own) {
        let key = name.split('.').next().unwrap_or(name);
        let mut written =
            [key, "preset"].into_iter().filter_map(|key| Some((key, config.item.get(key)?)));
        if let Some((key, item)) = written.next() {
            problems.add(
                item.place,
                &format!("{}.{key}", config.path),
                consul_settings::refusal(key),
            );
        }
    }
}

fn validated(
    options: Options,
    place: Place,
    places: &[(&'static str, Place)],
    problems: &mut Problems<'_>,
) -> Config {
    let errors = match options.validate() {
        Ok(config) => return config,
        Err(errors) => errors,
    };
    for error in &errors.0 {
        let written = places.iter().find(|(field, _)| *field == error.field);
        let place = written.map_or(place, |(_, place)| *place);
        let path = format!("config.{}", error.field);
        problems.add(place, &path, format!("{} {}", error.value, error.rule));
    }
    #[expect(clippy::expect_used, reason = "our own preset; a test of the core holds it valid")]
    Options::lan().validate().expect("the LAN preset is valid")
}

/// Reads one field after the other and remembers where each was written, for the rules between fields.
struct Reader<'r, 't, 'p> {
    table: &'r mut Table<'t>,
    problems: &'r mut Problems<'p>,
    places: &'r mut Vec<(&'static str, Place)>,
}

impl<'t> Reader<'_, 't, '_> {
    fn read(&mut self, options: &mut Options, rules: &mut StateRules) {
        for setting in SETTINGS.iter().filter(|setting| !setting.name.contains('.')) {
            let field = self.field(setting.name);
            if let Some(value) = field.and_then(|field| value(&field, setting, self.problems)) {
                setting.put(value, options, rules);
            }
        }
        self.texts(options);
        if let Some(field) = self.field("lifeguard") {
            lifeguard(&field, options, rules, self.problems);
        }
        if let Some(field) = self.field("encrypt")
            && let Some(keyring) = keyring(&field, self.problems)
        {
            options.keyring = keyring;
        }
    }

    fn field(&mut self, key: &'static str) -> Option<Field<'t>> {
        let field = self.table.field(key)?;
        self.places.push((key, field.place()));
        Some(field)
    }

    fn texts(&mut self, options: &mut Options) {
        let label = self.field("label");
        if let Some(text) = label.and_then(|field| field.string("a string", self.problems)) {
            options.label = text.into();
        }
        let Some(field) = self.field("cidrs_allowed") else { return };
        for one in field.list("a list such as [\"10.0.0.0/8\"]", self.problems).unwrap_or_default()
        {
            let Some(text) = one.string("a network such as \"10.0.0.0/8\"", self.problems) else {
                continue;
            };
            match text.parse() {
                Ok(network) => options.cidrs_allowed.push(network),
                Err(_) => one.refuse(
                    format!("\"{text}\" is not a network: write one such as \"10.0.0.0/8\""),
                    self.problems,
                ),
            }
        }
    }
}

/// Returns whether it is `retired_seed_reused`, which is a bug of the driver and not of the node.
#[cfg(feature = "mutants")]
fn mutant(field: &Field<'_>, options: &mut Options, problems: &mut Problems<'_>) -> bool {
    let mut choices = Mutant::ALL.map(|(mutant, name)| (name, Some(mutant))).to_vec();
    choices.push(("retired_seed_reused", None));
    let chosen = field.word(&choices, problems);
    options.mutant = chosen.flatten();
    chosen == Some(None)
}

#[cfg(not(feature = "mutants"))]
fn mutant(field: &Field<'_>, _: &mut Options, problems: &mut Problems<'_>) -> bool {
    field.refuse(
        "is a planted bug, and this simulator was built without them: build it with --features mutants",
        problems,
    );
    false
}

/// The value that was written for a setting; the core's own rules say which ones make sense.
fn value(field: &Field<'_>, setting: &Setting, problems: &mut Problems<'_>) -> Option<Value> {
    match setting.kind() {
        Kind::Duration => {
            field.duration(problems).map(|nanos| Value::Duration(Duration::from_nanos(nanos)))
        }
        Kind::Number(most) => field.integer(0, most.into(), problems).map(Value::Number),
        Kind::Bytes => field.size(problems).map(Value::Number),
        Kind::Switch => field.boolean(problems).map(Value::Switch),
    }
}

fn lifeguard(
    field: &Field<'_>,
    options: &mut Options,
    rules: &mut StateRules,
    problems: &mut Problems<'_>,
) {
    if let Written::Bool(on) = field.item.value {
        for setting in LIFEGUARD.into_iter().filter_map(Setting::named) {
            setting.put(Value::Switch(on), options, rules);
        }
        return;
    }
    let wanted = "true, false or a table such as { buddy = false }";
    let Some(mut table) = field.table(wanted, problems) else { return };
    for setting in SETTINGS {
        let Some(key) = setting.name.strip_prefix("lifeguard.") else { continue };
        let field = table.field(key);
        if let Some(value) = field.and_then(|field| value(&field, setting, problems)) {
            setting.put(value, options, rules);
        }
    }
    table.finish(&[], problems);
}

/// One key in either spelling.
pub(super) fn key(field: &Field<'_>, problems: &mut Problems<'_>) -> Option<Key> {
    let text = field.string("a key in base64 or hexadecimal", problems)?;
    let Some(bytes) = hexadecimal(text).or_else(|| base64(text)) else {
        field.refuse("is neither base64 nor hexadecimal", problems);
        return None;
    };
    Key::new(&bytes).map_err(|error| field.refuse(error, problems)).ok()
}

/// The bytes of a text that is a valid key.
pub(super) fn key_bytes(text: &str) -> Option<Vec<u8>> {
    hexadecimal(text).or_else(|| base64(text)).filter(|it| Key::new(it).is_ok())
}

/// One key, or a list whose first key seals.
pub(super) fn keyring(field: &Field<'_>, problems: &mut Problems<'_>) -> Option<Keyring> {
    let fields = if let Written::Array(_) = field.item.value {
        field.list("a list of keys", problems)?
    } else {
        vec![field.clone()]
    };
    let mut keyring = Keyring::default();
    for one in fields {
        keyring.install(key(&one, problems)?);
    }
    Some(keyring)
}

/// Only the three key lengths count as hexadecimal; anything else may be base64.
fn hexadecimal(text: &str) -> Option<Vec<u8>> {
    if !matches!(text.len(), 32 | 48 | 64) || !text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return None;
    }
    (0..text.len())
        .step_by(2)
        .map(|at| u8::from_str_radix(text.get(at..at + 2)?, 16).ok())
        .collect()
}

/// Base64 with or without its padding.
fn base64(text: &str) -> Option<Vec<u8>> {
    const LENIENT: GeneralPurpose = GeneralPurpose::new(
        &base64::alphabet::STANDARD,
        GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
    );
    LENIENT.decode(text).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_come_in_two_spellings() {
        assert_eq!(base64("AAECAwQFBgcICQoLDA0ODw=="), Some((0..16).collect()));
        assert_eq!(hexadecimal("000102030405060708090a0b0c0d0e0f"), Some((0..16).collect()));
        assert_eq!(base64("not base64!"), None);
    }
}
