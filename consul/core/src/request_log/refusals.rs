//! The lines about refused requests, which are summed up so that no caller can fill the disk or the memory.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde_json::Value;
use uwasa_core::time::{Instant, SECOND};

use super::request_line;
use crate::acl::Denied;
use crate::action::{Action, Sender, UNCHECKED, UNKNOWN};
use crate::http::{Response, route_of};

/// A period begins with a refusal, and ends with the lines that count what it has left out.
const PERIOD: u64 = 60 * SECOND;
/// Most different refusals that are logged in one period: of one [`Group`], and of all.
const GROUP_LINES_MAX: usize = 5;
const LINES_MAX: usize = 50;

/// A caller's address without its port, its accessor, and its method and route. A program that floods one endpoint thus
/// hides neither the refusals of another program on its host, nor its own at another endpoint.
type Group = (IpAddr, Option<String>, String, Option<&'static str>);

/// A request that lacked a right.
pub struct Refusal {
    action: Action,
    method: String,
    route: Option<&'static str>,
    /// What stands for the accessor, if the refusal shows that a lookup of the token would fail.
    pub accessor: Option<&'static str>,
}

impl Refusal {
    /// The refusal that a response stands for, if any.
    #[must_use]
    pub fn of(method: &str, target: &str, response: &Response) -> Option<Self> {
        let reason = match response.status {
            403 => String::from_utf8_lossy(&response.body).into_owned(),
            // A transaction reports a missing right as the error of one step.
            409 => {
                let report: Value = serde_json::from_slice(&response.body).ok()?;
                let mut errors = report["Errors"].as_array()?.iter();
                errors.find_map(|it| Denied::recognize(it["What"].as_str()?))?.to_string()
            }
            // A JWT that is refused gets this status, as in Consul. The response may quote its claims.
            500 if route_of(target) == Some("/v1/acl/login") => "the login has failed".to_owned(),
            _ => return None,
        };
        let accessor = match Denied::recognize(&reason) {
            // The ACL endpoints have the same text for an object that does not exist.
            Some(Denied::UnknownToken) if !target.starts_with("/v1/acl/") => Some(UNKNOWN),
            Some(denied) if denied.is_unchecked() => Some(UNCHECKED),
            _ => None,
        };
        let action =
            Action::new("request refused", &request_line(method, target)).with("reason", &reason);
        let method = uwasa_core::text::start(method, 16).to_owned();
        Some(Self { action, method, route: route_of(target), accessor })
    }
}

#[derive(Default)]
struct Tally {
    /// The requests and reasons that were logged. HashiCorp's servers give the same reason for every key.
    logged: Vec<[String; 2]>,
    /// The last refusal that was left out, with the number of all.
    rest: Option<(Action, Sender)>,
}

/// The refusals of the current period.
#[derive(Default)]
pub struct Refusals {
    ends: Option<Instant>,
    lines: usize,
    /// A group enters with its first line, so there are at most [`LINES_MAX`]. `None` counts for those that came too late.
    groups: BTreeMap<Option<Group>, Tally>,
}

impl Refusals {
    /// Begins a period, unless one runs. The driver calls [`Self::sum_up`] at the time that this returns.
    pub fn begin(&mut self, now: Instant) -> Option<Instant> {
        self.ends.is_none().then(|| *self.ends.insert(now.plus_nanos(PERIOD)))
    }

    /// Returns the line for a refusal, or counts it.
    pub fn note(&mut self, refusal: Refusal, sender: &Sender) -> Option<Action> {
        let Refusal { action, method, route, .. } = refusal;
        let group = Some((sender.address.ip(), sender.accessor.clone(), method, route));
        let has_room = self.lines < LINES_MAX;
        let has_tally = has_room || self.groups.contains_key(&group);
        let tally = self.groups.entry(group.filter(|_| has_tally)).or_default();
        let line = [action.object.clone(), action.detail.1.clone()];
        if has_room && tally.logged.len() < GROUP_LINES_MAX && !tally.logged.contains(&line) {
            tally.logged.push(line);
            self.lines += 1;
            return Some(action);
        }
        let name =
            if has_tally { "more requests refused" } else { "requests of more callers refused" };
        let count = tally.rest.as_ref().and_then(|(last, _)| last.count).unwrap_or(0) + 1;
        tally.rest = Some((Action { name, count: Some(count), ..action }, sender.clone()));
        None
    }

    /// Ends the period, and returns a line for each group of which it has left refusals out.
    pub fn sum_up(&mut self) -> impl Iterator<Item = (Action, Sender)> + use<> {
        std::mem::take(self).groups.into_values().filter_map(|tally| tally.rest)
    }
}
