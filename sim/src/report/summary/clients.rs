//! The zones and lost locks of one run, as `summary.json` has them: with names and seconds.

use std::collections::BTreeMap;

use serde::Serialize;
use uwasa_core::collections::CollectTree as _;

use crate::report::servers::time;
use crate::results::metrics::impact::{self, HolderStop, Impact, LostLock, SessionCause};
use crate::scenario::{Measure, Scenario};

#[derive(Serialize)]
pub(super) struct Zone {
    name: String,
    #[serde(flatten)]
    figures: BTreeMap<String, f64>,
    outages: Vec<Outage>,
}

#[derive(Serialize)]
struct Outage {
    measure: Measure,
    service: Option<String>,
    from_s: f64,
    until_s: f64,
    unresolved: bool,
    clients: u32,
    longest_s: f64,
    host: String,
    instance: Option<String>,
    error: Option<String>,
}

#[derive(Serialize)]
pub(super) struct Lock {
    key: String,
    host: String,
    zone: String,
    acquired_s: f64,
    lost_s: f64,
    why: String,
    holder_stopped_s: Option<f64>,
    holder_cause: Option<HolderStop>,
    session_ended_s: Option<f64>,
    session_cause: Option<SessionCause>,
    next_holder: Option<String>,
    handover_s: Option<f64>,
}

pub(super) fn zones(scenario: &Scenario, impact: &Impact) -> Vec<Zone> {
    let host = |host| scenario.node_name(host).to_owned();
    let text = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
    let outage = |it: &impact::Outage| Outage {
        measure: it.measure,
        service: text(&it.service),
        from_s: time(it.from),
        until_s: time(it.until),
        unresolved: it.unresolved,
        clients: it.clients,
        longest_s: time(it.longest),
        host: host(it.host),
        instance: it.instance.map(host),
        error: text(&it.error),
    };
    let zone = |(index, zone): (u16, &impact::Zone)| {
        let figure =
            |it: &Measure| (it.json_key(), impact.reading(*it, Some(&zone.name), None).number(*it));
        Zone {
            name: zone.name.clone(),
            figures: zone.measures.iter().map(figure).collect_tree(),
            outages: impact.outages.iter().filter(|it| it.zone == index).map(outage).collect(),
        }
    };
    (0..).zip(&impact.zones).filter(|(_, zone)| !zone.measures.is_empty()).map(zone).collect()
}

pub(super) fn locks(scenario: &Scenario, impact: &Impact) -> Vec<Lock> {
    let lock = |it: &LostLock| {
        let (stopped, holder_cause) = it.stopped.clone().unzip();
        let (ended, session_cause) = it.session_ended.clone().unzip();
        Lock {
            key: it.key.clone(),
            host: scenario.node_name(it.host).to_owned(),
            zone: impact.zone_name(it.zone).to_owned(),
            acquired_s: time(it.acquired),
            lost_s: time(it.at),
            why: it.why(),
            holder_stopped_s: stopped.map(time),
            holder_cause,
            session_ended_s: ended.map(time),
            session_cause,
            next_holder: it.next.map(|(_, host)| scenario.node_name(host).to_owned()),
            handover_s: it.next.map(|_| time(it.handover)),
        }
    };
    impact.locks_lost.iter().map(lock).collect()
}
