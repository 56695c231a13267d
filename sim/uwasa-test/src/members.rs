//! The members as one simulated node sees them. All nodes share the decoded profiles.

use std::cell::RefCell;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use uwasa_app::Member;
use uwasa_app::runtime::View;
use uwasa_core::collections::Order as _;
use uwasa_core::node::{MemberView, Node};
use uwasa_core::pool::{Pool, Profile};

/// 2030-01-01, in nanoseconds of Unix time.
const EPOCH: i128 = 1_893_456_000_000_000_000;

/// The profile that was last asked for, by member.
#[derive(Default)]
pub(crate) struct Profiles(RefCell<Vec<Option<(Profile, Member)>>>);

impl Profiles {
    pub(crate) fn member(&self, profile: &Profile, pool: &Pool) -> Member {
        let (mut all, index) = (self.0.borrow_mut(), profile.node.0 as usize);
        if all.len() <= index {
            all.resize(index + 1, None);
        }
        all[index].take_if(|(known, _)| known != profile);
        all[index].get_or_insert_with(|| (profile.clone(), Member::new(profile, pool))).1.clone()
    }
}

pub(crate) struct NodeView<'a> {
    pub(crate) node: &'a Node,
    pub(crate) pool: &'a Pool,
    pub(crate) profiles: &'a Profiles,
    /// Nanoseconds since [`EPOCH`].
    pub(crate) wall: i128,
}

impl NodeView<'_> {
    fn convert(&self, member: MemberView<'_>) -> Member {
        self.profiles.member(member.profile, self.pool).with_status(member.status)
    }
}

impl View for NodeView<'_> {
    fn wall_clock(&self) -> SystemTime {
        UNIX_EPOCH
            + Duration::from_nanos(u64::try_from((EPOCH + self.wall).max(0)).unwrap_or(u64::MAX))
    }

    fn members(&self) -> Vec<Member> {
        let mut members = Vec::from_iter(self.node.members(self.pool).map(|it| self.convert(it)));
        members.order_by(|one, other| one.name().cmp(other.name()));
        members
    }

    fn member(&self, name: &str) -> Option<Member> {
        self.node.member(self.pool.find(name)?, self.pool).map(|it| self.convert(it))
    }

    fn can_address(&self, name: &str) -> bool {
        self.node.messages().can_address(name, self.pool)
    }
}
