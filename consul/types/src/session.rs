//! The causes of a session's end.

/// Why a session has ended.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SessionEnd {
    /// It was destroyed on request.
    Destroyed,
    /// It was not renewed for twice its TTL.
    Expired,
    /// Its node has left the catalog.
    NodeGone,
    /// The check with this id was removed.
    CheckRemoved(String),
    /// The check with this id became critical.
    CheckCritical(String),
}

impl SessionEnd {
    /// For the log, about a session with this TTL; `None`: its end was requested.
    #[must_use]
    pub fn cause(&self, ttl: &dyn std::fmt::Display) -> Option<String> {
        Some(match self {
            Self::Destroyed => return None,
            Self::Expired => format!("it was not renewed for twice its TTL of {ttl}"),
            Self::NodeGone => "its node has left the catalog".to_owned(),
            Self::CheckRemoved(check) => format!("check {check} was removed"),
            Self::CheckCritical(check) => format!("check {check} is critical"),
        })
    }
}
