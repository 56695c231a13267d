//! The replies to queries, summed for each name. Queries of different names ask different nodes in different ways.

use uwasa_core::collections::Order as _;
use uwasa_sim_base::count;

use super::metrics::{QuerySpread, Replies, SeedResult};

/// All queries of one name.
pub struct QueryName<'a> {
    pub name: &'a str,
    pub sent: usize,
    /// Of those sent, how many their own node refused.
    pub refused: usize,
    pub acks: Share,
    pub responses: Share,
}

/// The replies that came, and those that the matching live nodes owed.
#[derive(Clone, Copy, Default)]
pub struct Share {
    pub came: usize,
    pub owed: usize,
}

impl Share {
    pub(super) fn of(all: &mut dyn Iterator<Item = &Replies>) -> Self {
        all.fold(Self::default(), |sum, it| Self {
            came: sum.came + it.delays.len(),
            owed: sum.owed + it.audience as usize,
        })
    }

    /// `None`: no node owed a reply.
    pub fn percent(self) -> Option<f64> {
        (self.owed > 0).then(|| 100.0 * count(self.came) / count(self.owed))
    }
}

/// Over all of these runs, in the order in which the names were first sent.
pub fn query_names(results: &[SeedResult]) -> Vec<QueryName<'_>> {
    let mut queries = Vec::from_iter(results.iter().flat_map(|it| &it.queries).enumerate());
    queries.order_by_key(|(index, it)| (it.name.as_str(), *index));
    let mut names = Vec::from_iter(queries.chunk_by(|one, other| one.1.name == other.1.name));
    names.order_by_key(|same| same[0].0);
    names.into_iter().map(sum).collect()
}

fn sum<'a>(same: &[(usize, &'a QuerySpread)]) -> QueryName<'a> {
    let all = || same.iter().map(|(_, it)| *it);
    QueryName {
        name: &same[0].1.name,
        sent: same.len(),
        refused: all().filter(|it| it.refused).count(),
        acks: Share::of(&mut all().filter_map(|it| it.acks.as_ref())),
        responses: Share::of(&mut all().filter_map(|it| it.responses.as_ref())),
    }
}
