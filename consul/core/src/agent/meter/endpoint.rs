//! The endpoint under which a request is counted, and the limit that applies to it.

use crate::api::{AclRead, Mutation, Operation, Operator, Query, Read};
use crate::entry;
use crate::login::LoginWrite;
use crate::rpc::RpcRequest;

/// Which rate limit applies.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::agent) enum Class {
    Read,
    Write,
    /// A refusal would end sessions, falsify health, or keep the operator from finding and stopping an overload.
    Exempt,
}

macro_rules! endpoints {
    ($($class:ident: $($variant:ident $name:literal),*;)*) => {
        /// A kind of request, with the name of Consul's RPC method where there is one.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
        pub(in crate::agent) enum Endpoint {$($($variant,)*)*}

        /// In the order of the variants.
        pub(in crate::agent) const ENDPOINTS: &[(&str, Class)] = &[$($(($name, Class::$class),)*)*];
    };
}

endpoints! {
    Read: KvGet "KVS.Get", KvList "KVS.List", KvKeys "KVS.ListKeys", TxnRead "Txn.Read",
        Nodes "Catalog.ListNodes", Services "Catalog.ListServices", Instances "Catalog.ServiceNodes",
        NodeServices "Catalog.NodeServices", NodeChecks "Health.NodeChecks",
        ServiceChecks "Health.ServiceChecks", Checks "Health.ChecksInState", Health "Health.ServiceNodes",
        Coordinates "Coordinate.ListNodes", Session "Session.Get", Sessions "Session.List",
        Prepared "PreparedQuery.Get", Execute "PreparedQuery.Execute", Summary "Internal.Summary",
        AclRead "ACL.Read", Subscribe "Subscribe", Dns "DNS";
    Write: KvApply "KVS.Apply", TxnApply "Txn.Apply", SessionApply "Session.Apply",
        Register "Catalog.Register", Deregister "Catalog.Deregister", Coordinate "Coordinate.Update",
        PreparedApply "PreparedQuery.Apply", Login "ACL.Login";
    Exempt: Renew "Session.Renew", CheckUpdate "Health.Update", AntiEntropy "AntiEntropy",
        Token "ACL.TokenRead", AclApply "ACL.Apply", AclReplication "ACL.Replication", Status "Status",
        Operator "Operator", Snapshot "Snapshot";
}

impl Endpoint {
    pub(in crate::agent) const fn name(self) -> &'static str {
        ENDPOINTS[self as usize].0
    }

    pub(super) const fn class(self) -> Class {
        ENDPOINTS[self as usize].1
    }

    pub(in crate::agent) fn of(request: &RpcRequest) -> Self {
        match request {
            RpcRequest::Api(request) => match &request.operation {
                Operation::Read(read) => Self::of_query(&read.query),
                Operation::Write(write) => Self::of_mutation(&write.0),
                Operation::Renew(_) => Self::Renew,
                Operation::Operator(Operator::Leader | Operator::Peers | Operator::Ready) => {
                    Self::Status
                }
                Operation::Operator(_) => Self::Operator,
                Operation::Changes => Self::Summary,
                // Anybody can ask for it, so the rate limits apply.
                Operation::Acl(_) if matches!(request.login(), Some(LoginWrite::Login(_))) => {
                    Self::Login
                }
                Operation::Acl(_) => Self::AclApply,
                Operation::Replication => Self::AclReplication,
            },
            RpcRequest::Nodes(nodes) if nodes.is_empty() => Self::Status,
            RpcRequest::Apply(_) | RpcRequest::Sync(..) | RpcRequest::Nodes(_) => Self::AntiEntropy,
            // An examination makes every client ask at once, which must not use up the limit of the applications.
            RpcRequest::Dns(question) if question.is_trial() => Self::Status,
            RpcRequest::Dns(_) => Self::Dns,
            RpcRequest::Backup(_) | RpcRequest::RemoteBackup(..) => Self::Snapshot,
            RpcRequest::Datacenters => Self::Status,
            RpcRequest::Gossip(_) => Self::Operator,
            RpcRequest::Resolve(_) => Self::Token,
            RpcRequest::Acl(_) => Self::AclApply,
            RpcRequest::As(_, request) => Self::of(request),
        }
    }

    pub(super) fn of_query(query: &Query) -> Self {
        match query {
            Query::Key(_) | Query::Value(_) => Self::KvGet,
            Query::Tree(_) => Self::KvList,
            Query::Keys { .. } => Self::KvKeys,
            Query::Transaction(_) => Self::TxnRead,
            Query::Nodes(_) => Self::Nodes,
            Query::Services(_) | Query::GatewayServices => Self::Services,
            Query::Instances { .. } | Query::Proxies => Self::Instances,
            Query::Node { .. } | Query::NodeServices { .. } => Self::NodeServices,
            Query::NodeChecks { .. } => Self::NodeChecks,
            Query::ServiceChecks { .. } => Self::ServiceChecks,
            Query::Checks { .. } => Self::Checks,
            Query::Health { .. } => Self::Health,
            Query::NodeSummary | Query::ServiceSummary | Query::Summary(_) => Self::Summary,
            Query::Coordinates { .. } => Self::Coordinates,
            Query::Session(_) => Self::Session,
            Query::NodeSessions(_) | Query::Sessions => Self::Sessions,
            Query::Prepared(_) | Query::AllPrepared | Query::Explain(_) => Self::Prepared,
            Query::Execute(_) => Self::Execute,
            Query::Acl(read) if matches!(**read, AclRead::OwnToken | AclRead::Token(_)) => {
                Self::Token
            }
            Query::Acl(read) if matches!(**read, AclRead::Copy { .. }) => Self::AclReplication,
            Query::Acl(_) => Self::AclRead,
            Query::Usage | Query::CaRoots => Self::Operator,
            Query::Delta(_) => Self::Subscribe,
        }
    }

    fn of_mutation(mutation: &Mutation) -> Self {
        match mutation {
            Mutation::Key { .. } => Self::KvApply,
            // These two are how monitors of external nodes report.
            Mutation::Transaction(steps)
                if steps
                    .iter()
                    .all(|it| matches!(it.operation, entry::Operation::Check { .. })) =>
            {
                Self::CheckUpdate
            }
            Mutation::Register(it, _) if it.service.is_none() && !it.checks.is_empty() => {
                Self::CheckUpdate
            }
            Mutation::Transaction(_) => Self::TxnApply,
            Mutation::Register(..) | Mutation::RegisterListeners(..) => Self::Register,
            Mutation::Deregister(_) => Self::Deregister,
            Mutation::CreateSession(_) | Mutation::DestroySession(_) => Self::SessionApply,
            Mutation::Coordinate(..) => Self::Coordinate,
            Mutation::CreateQuery(..) | Mutation::UpdateQuery(..) | Mutation::DeleteQuery(_) => {
                Self::PreparedApply
            }
            Mutation::SetAutopilot(..) | Mutation::Ca(_) => Self::Operator,
        }
    }
}

impl Read {
    /// Consul's name for the time of this read, if it has one.
    #[must_use]
    #[expect(clippy::wildcard_enum_match_arm, reason = "few reads have one")]
    pub fn metric(&self) -> Option<&'static str> {
        match self.query {
            Query::Transaction(_) => Some("txn.read"),
            Query::Execute(_) => Some("prepared-query.execute"),
            Query::Explain(_) => Some("prepared-query.explain"),
            _ => None,
        }
    }
}
