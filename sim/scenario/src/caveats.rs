//! What limits the meaning of a scenario's verdict, and is known before it runs. Every output shows this beside the verdict.

use serde::{Deserialize, Serialize};
use uwasa_core::config::StateRules;
use uwasa_sim_base::{csv, grouped};

use crate::{Scenario, Spec, sides};

/// Above these rates, the CPUs of real servers matter. They are about a fifth of what three servers take on a machine with two CPUs.
const WRITES_FREE: u64 = 2_000;
const READS_FREE: u64 = 10_000;
const WRITTEN_BYTES_FREE: u64 = 10_000_000;

/// One limit of a verdict.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Caveat {
    pub topic: Topic,
    /// The hosts on no side, or the requests per second.
    pub size: u64,
    /// A few words for the line of the verdict.
    pub gist: String,
    /// Whole sentences.
    pub text: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Topic {
    /// A partition leaves hosts on no side.
    Bridge,
    /// Clients ask for more than real servers may take.
    Load,
}

impl Caveat {
    /// The last column of a CSV file, which has it only if there are caveats.
    pub const COLUMN: &str = "caution";

    /// The cell in that column.
    pub fn cell<'a>(all: impl IntoIterator<Item = &'a Self>) -> String {
        csv::text(&Vec::from_iter(all.into_iter().map(|it| it.gist.as_str())).join("; "))
    }

    /// Adds those of another point of a study. Of each topic, only the largest stays.
    pub fn merge(all: &mut Vec<Self>, more: Vec<Self>) {
        for new in more {
            match all.iter_mut().find(|it| it.topic == new.topic) {
                Some(old) if old.size < new.size => *old = new,
                Some(_) => {}
                None => all.push(new),
            }
        }
    }
}

impl Spec {
    /// Those of all its pools.
    pub fn caveats(&self) -> Vec<Caveat> {
        self.pools().flat_map(Scenario::caveats).collect()
    }

    /// Whose agent is simulated, as in `Uwasa's consul`.
    pub fn agent(&self) -> String {
        self.datacenters[0].agent()
    }
}

impl Scenario {
    pub fn caveats(&self) -> Vec<Caveat> {
        let place = match self.servers().and_then(|it| it.federation.as_ref()) {
            Some(_) => format!(" in {}", self.name),
            None if self.is_wan => " in the WAN pool".to_owned(),
            None => String::new(),
        };
        let bridges = sides::bridges(self).into_iter().map(|it| {
            let (are, connect) = if it.count == 1 { ("is", "connects") } else { ("are", "connect") };
            let (hosts, at) = (it.hosts, crate::format_duration(it.at));
            Caveat {
                topic: Topic::Bridge,
                size: it.count as u64,
                gist: format!("{hosts}{place} {are} on no side and {connect} the sides"),
                text: format!("{hosts}{place} {are} on no side of the partition at {at}, and {connect} its sides."),
            }
        });
        bridges.chain(self.load(&place)).collect()
    }

    /// Whose program its hosts run.
    pub const fn program(&self) -> &'static str {
        if self.servers.is_some() || self.is_wan { "Uwasa's consul" } else { "Uwasa's serf" }
    }

    /// The same with its rules. Serf's rules do not make it HashiCorp's.
    pub fn agent(&self) -> String {
        let is_like_serf = *self.config.rules() == StateRules::serf();
        format!("{}{}", self.program(), if is_like_serf { " under Serf's rules" } else { "" })
    }

    fn load(&self, place: &str) -> Option<Caveat> {
        let peak = self.servers()?.peak_demand();
        let (size, what) = if peak.writes > WRITES_FREE {
            (peak.writes, format!("{} writes", grouped(peak.writes)))
        } else if peak.reads > READS_FREE {
            (peak.reads, format!("{} reads", grouped(peak.reads)))
        } else if peak.written_bytes > WRITTEN_BYTES_FREE {
            (peak.writes, format!("{} MB of writes", grouped(peak.written_bytes / 1_000_000)))
        } else {
            return None;
        };
        Some(Caveat {
            topic: Topic::Load,
            size,
            gist: format!("{what} a second{place} cost no CPU time here"),
            text: format!(
                "The clients{place} ask for up to {what} a second. A simulated request costs no CPU time, so these results do not \
                 show whether real servers can take that."
            ),
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::Spec;

    fn gists(rest: &str) -> Vec<String> {
        let spec =
            Spec::of(&format!("title = 't'\nnodes = 9\nservers = 3\nduration = '20s'\n{rest}"));
        spec.caveats().into_iter().map(|it| it.gist).collect()
    }

    #[test]
    fn a_load_that_real_servers_may_not_take_is_named_however_it_is_written() {
        let open = "put = 'k', rate = 1500, timeout = '10ms'";
        for (blocks, expected) in [
            (format!("{{ at = '1s', {open} }}, {{ at = '5s', {open} }}"), Some("3,000 writes")),
            (format!("{{ at = '1s', until = '5s', {open} }}, {{ at = '5s', {open} }}"), None),
            (
                "{ at = '1s', swap = 'k', clients = 100, every = '10ms' }".into(),
                Some("10,000 writes"),
            ),
            (
                "{ at = '1s', read = 'k', rate = 50000, timeout = '10ms' }".into(),
                Some("50,000 reads"),
            ),
            (
                "{ at = '1s', put = 'k', rate = 200, value_size = '100kB' }".into(),
                Some("19 MB of writes"),
            ),
            (
                "{ at = '1s', put = 'k' }, { at = '1s', watch = 'k', clients = 1000 }".into(),
                Some("50,000 reads"),
            ),
            (
                "{ at = '1s', put = 'k' }, { at = '1s', watch = 'other', clients = 1000 }".into(),
                None,
            ),
        ] {
            let expected = expected.map(|it| format!("{it} a second cost no CPU time here"));
            assert_eq!(gists(&format!("work = [{blocks}]")), Vec::from_iter(expected), "{blocks}");
        }
    }

    #[test]
    fn hosts_on_no_side_are_named_in_every_form_of_a_partition() {
        for (partition, expected) in [
            ("[['host1..host2'], ['host4..host6']]", Some("host3 and host7..host9 are")),
            ("[0.3, 0.3]", Some("host6..host9 are")),
            ("{ bridge = 'host5' }", Some("host5 is")),
            ("[['leader'], ['follower']]", Some("1 server and host4..host9 are")),
            ("[['leader'], ['followers', 'host4..host9']]", None),
            ("'leader'", None),
            ("[0.3, 0.7]", None),
        ] {
            let found = gists(&format!("fault = [{{ at = '5s', partition = {partition} }}]"));
            let hosts = found.first().and_then(|it| it.split(" on no side").next());
            assert_eq!(hosts, expected, "{partition}");
        }
    }

    #[test]
    fn a_host_that_is_away_during_a_partition_connects_nothing() {
        let split = "{ at = '5s', for = '5s', partition = [['host1..host4'], ['host5..host8']] }";
        assert!(gists(&format!("fault = [{{ at = '1s', crash = 'host9' }}, {split}]")).is_empty());
        assert!(
            gists(&format!("node = [{{ name = 'host9', at = '11s' }}]\nfault = [{split}]"))
                .is_empty()
        );
        assert_eq!(
            gists(&format!("fault = [{{ at = '1s', for = '6s', crash = 'host9' }}, {split}]"))
                .len(),
            1
        );
    }
}
