//! `query -missing`: the live members that a query addresses and that did not reply.

use std::collections::BTreeSet;

use serde::Serialize;
use uwasa_core::pattern::TagPattern;
use uwasa_core::text::shown;

use super::rpc::{self, Outcome, Stop};
use crate::rpc::client::{Client, Member, Texts};

/// Who has replied.
#[derive(Default)]
pub(super) struct Heard {
    pub(super) acks: BTreeSet<String>,
    pub(super) responses: BTreeSet<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Missing {
    acks: Vec<String>,
    responses: Vec<String>,
}

/// The live members that pass the filters of a query.
pub(super) async fn audience(
    client: &mut Client,
    nodes: &[String],
    tags: &Texts,
) -> Result<Vec<String>, Stop> {
    let members = client.members().await.map_err(rpc::failed("Error getting members"))?;
    let patterns: Vec<_> =
        tags.iter().map(|(tag, expr)| (tag, TagPattern::new(expr).ok())).collect();
    let is_addressed = |member: &Member| {
        let value = |tag: &String| member.tags.get(tag).map_or("", String::as_str);
        member.status == "alive"
            && (nodes.is_empty() || nodes.contains(&member.name))
            && patterns
                .iter()
                .all(|(tag, pattern)| pattern.as_ref().is_some_and(|it| it.is_match(value(tag))))
    };
    Ok(members.into_iter().filter(is_addressed).map(|member| member.name).collect())
}

impl Heard {
    pub(super) fn contains(&self, name: &str) -> bool {
        self.acks.contains(name) || self.responses.contains(name)
    }

    pub(super) fn missing(&self, audience: Vec<String>, wants_acks: bool) -> Missing {
        let acks = audience
            .iter()
            .filter(|name| wants_acks && !self.acks.contains(*name))
            .cloned()
            .collect();
        Missing {
            acks,
            responses: audience.into_iter().filter(|name| !self.responses.contains(name)).collect(),
        }
    }
}

impl Missing {
    pub(super) fn show(&self) -> Outcome {
        for (what, names) in [("ack", &self.acks), ("response", &self.responses)] {
            for name in names {
                rpc::say(format_args!("No {what} from '{}'", shown(name, "")))?;
            }
        }
        Ok(())
    }
}
