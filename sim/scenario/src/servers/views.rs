//! The keys about the views of client agents.

use crate::Nanos;
use crate::field::Table;
use crate::problem::Problems;

/// The default is that of `consul`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ViewPlan {
    /// `use_streaming_backend = false`.
    pub clients_poll: bool,
    /// `rpc.enable_streaming = false`.
    pub servers_refuse: bool,
    /// `dns_config.use_cache`, and `dns_config.cache_max_age`, where zero is no limit.
    pub caches_dns: bool,
    pub dns_max_age: Nanos,
    /// The positions in `lookups` of the groups with `share_answers`.
    pub sharing: Vec<usize>,
    /// The positions in `tokens` of the groups with `views`.
    pub token_groups: Vec<usize>,
}

pub(super) fn switch(
    table: &mut Table<'_>,
    key: &'static str,
    problems: &mut Problems<'_>,
) -> Option<bool> {
    table.field(key)?.boolean(problems)
}

impl ViewPlan {
    pub(super) fn read_agent(&mut self, table: &mut Table<'_>, problems: &mut Problems<'_>) {
        self.clients_poll = switch(table, "use_streaming_backend", problems) == Some(false);
        self.servers_refuse = switch(table, "enable_streaming", problems) == Some(false);
    }

    pub(super) fn read_dns(&mut self, table: &mut Table<'_>, problems: &mut Problems<'_>) {
        self.caches_dns = switch(table, "use_cache", problems) == Some(true);
        self.dns_max_age =
            table.field("cache_max_age").and_then(|it| it.duration(problems)).unwrap_or(0);
    }
}
