//! The full name of a figure, as expectations, CSV files and `--map` write it.

use std::fmt;

use super::{Kind, MEMBERS_SEEN, Metric, Unit, of_kind};
use crate::{NO_REGION, Scenario, in_zone};

/// In place of the name of a subject, such as an event or a zone, it stands for each of them.
pub const ANY: &str = "*";
/// The name of the [`Subject::Side`] that is all sides together.
pub const ALL_SIDES: &str = "all";

/// The part of a run that a figure belongs to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Scope {
    /// The whole run, or its only datacenter.
    Run,
    Datacenter(String),
    Wan,
}

impl Scope {
    pub fn of(pool: &Scenario) -> Self {
        match pool.servers().and_then(|it| it.federation.as_ref()) {
            _ if pool.is_wan => Self::Wan,
            Some(it) => Self::Datacenter(it.names[it.index].clone()),
            None => Self::Run,
        }
    }
}

/// What a figure is about.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Subject {
    Pool,
    Event(String),
    Query(String),
    Crash,
    Leave,
    /// A time of the run, such as `60s`.
    Moment(String),
    Zone(String),
    /// `eu.us.put` or `eu.us+asia.dns_failover`; `eu.us.put_2` for a second group of clients of the same kind.
    Route(String),
    /// A kind of request: `write`, `read`, `watch`, `dns` or `http`.
    Request(String),
    /// A side of a split by its rank, where `1` is the smallest, or [`ALL_SIDES`].
    Side(String),
}

impl Subject {
    /// The side of a split that has so many smaller ones.
    pub fn side(smaller: usize) -> Self {
        Self::Side((smaller + 1).to_string())
    }

    /// The word before its name in that of a figure, and that name. Either can be empty.
    pub fn words(&self) -> (&'static str, &str) {
        match self {
            Self::Pool => ("", ""),
            Self::Event(name) => ("event", name),
            Self::Query(name) => ("query", name),
            Self::Crash => ("crash", ""),
            Self::Leave => ("leave", ""),
            Self::Moment(at) => ("", at),
            Self::Zone(name) => ("zone", name),
            Self::Route(name) => ("route", name),
            Self::Request(name) => ("request", name),
            Self::Side(name) => ("side", name),
        }
    }

    /// Whether it is `other`, or stands for all of that kind.
    pub fn covers(&self, other: &Self) -> bool {
        self == other || self.words() == (other.words().0, ANY)
    }
}

/// `crash.t100`, `datacenter.eu.zone.a.dns_dead`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Name {
    pub scope: Scope,
    pub subject: Subject,
    pub metric: &'static Metric,
}

impl fmt::Display for Name {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.scope {
            Scope::Run => {}
            Scope::Datacenter(name) => write!(out, "datacenter.{name}.")?,
            Scope::Wan => write!(out, "wan.")?,
        }
        let (key, (word, name)) = (self.metric.key, self.subject.words());
        match self.metric.kind {
            Kind::Pool | Kind::Failover => write!(out, "{key}"),
            Kind::Moment => write!(out, "{key}.{name}"),
            Kind::Departure => write!(out, "{word}.{key}"),
            Kind::Event | Kind::Query | Kind::Zone | Kind::Route | Kind::Request | Kind::Side => {
                write!(out, "{word}.{name}.{key}")
            }
        }
    }
}

impl Name {
    /// Reads what [`fmt::Display`] writes. A figure of clients without its zone is that of all zones.
    pub fn parse(text: &str) -> Option<Self> {
        let (scope, text) = match text.split_once('.') {
            Some(("wan", rest)) => (Scope::Wan, rest),
            Some(("datacenter", rest)) => {
                rest.split_once('.').map(|(name, rest)| (Scope::Datacenter(name.into()), rest))?
            }
            _ => (Scope::Run, text),
        };
        let (word, rest) = text.split_once('.').unwrap_or(("", text));
        let (name, key) = rest.rsplit_once('.').unwrap_or((ANY, rest));
        let find = |kind, key, subject| Some((subject, of_kind(kind).find(|it| it.key == key)?));
        let (subject, metric) = match word {
            "" => find(Kind::Pool, text, Subject::Pool)
                .or_else(|| find(Kind::Failover, text, Subject::Pool))
                .or_else(|| find(Kind::Zone, text, Subject::Zone(ANY.into()))),
            "crash" => find(Kind::Departure, rest, Subject::Crash),
            "leave" => find(Kind::Departure, rest, Subject::Leave),
            "event" => find(Kind::Event, key, Subject::Event(name.into())),
            "query" => find(Kind::Query, key, Subject::Query(name.into())),
            "zone" => find(Kind::Zone, key, Subject::Zone(name.into())),
            "route" => find(Kind::Route, key, Subject::Route(name.into())),
            "request" => find(Kind::Request, key, Subject::Request(name.into())),
            "side" => find(Kind::Side, key, Subject::Side(name.into())),
            _ => (word == MEMBERS_SEEN.key).then(|| (Subject::Moment(rest.into()), MEMBERS_SEEN)),
        }?;
        Some(Self { scope, subject, metric })
    }

    /// The name for a column: that of `table.csv`, without the zone of a scenario that has no regions.
    pub fn short(&self) -> String {
        if self.metric == super::BYTE_RATE && self.scope == Scope::Run {
            return "B/s per node".into();
        }
        self.to_string().replacen(&format!("zone.{NO_REGION}."), "", 1)
    }

    /// What the figure measures, for a heading.
    pub fn title(&self) -> String {
        let Metric { kind, label, unit, .. } = *self.metric;
        let (word, name) = self.subject.words();
        let mut title = match kind {
            Kind::Zone if unit == Unit::Latency => {
                format!("latency of {label}{}, 99th percentile", in_zone(name))
            }
            Kind::Zone => format!("{label}{}", in_zone(name)),
            Kind::Departure => label.replace("{}", &format!("a {word}")),
            Kind::Event | Kind::Query => label.replace("{}", &format!("{word} \"{name}\"")),
            Kind::Side if name == ALL_SIDES => label.replace("{}", "all sides"),
            Kind::Side => label.replace("{}", &format!("side {name}")),
            Kind::Pool | Kind::Failover | Kind::Moment | Kind::Route | Kind::Request => {
                label.replace("{}", name)
            }
        };
        title[..1].make_ascii_uppercase();
        match &self.scope {
            Scope::Run => title,
            Scope::Datacenter(name) => format!("{title} (datacenter {name})"),
            Scope::Wan => format!("{title} (WAN pool)"),
        }
    }
}
