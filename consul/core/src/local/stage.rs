//! The order in which anti-entropy writes, so that the catalog never offers an instance that its agent knows to be unhealthy.

use crate::entry::{Change, Deregistration, PASSING, Registration};

/// A change is sent when the servers have answered all changes of the stages before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Stage {
    /// Node checks of which one does not pass. They apply to every service that follows.
    FailingNodeChecks,
    Services,
    /// A service check that does not pass. The catalog takes it only if it has the service.
    FailingServiceCheck,
    /// Checks that pass or are removed. One of them may be all that has kept an instance from being offered.
    Recoveries,
}

impl Stage {
    pub(crate) fn of(change: &Change) -> Self {
        match change {
            Change::Register(Registration { service: Some(_), .. })
            | Change::Deregister(Deregistration { service_id: Some(_), .. }) => Self::Services,
            Change::Register(Registration { checks, .. }) => {
                match checks.iter().find(|check| check.status != PASSING) {
                    Some(check) if check.service_id.is_empty() => Self::FailingNodeChecks,
                    Some(_) => Self::FailingServiceCheck,
                    None => Self::Recoveries,
                }
            }
            _ => Self::Recoveries,
        }
    }
}
