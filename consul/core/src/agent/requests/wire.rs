//! Translates the error of a call from another agent into its response.

use super::Requests;
use super::task::Task;
use crate::agent::io::{ClusterError, LinkId};
use crate::rpc::{RpcRequest, RpcResponse};

impl Requests<'_> {
    /// How an error travels back to the agent that has asked.
    pub(super) fn error_response(
        &self,
        task: &Task,
        link: LinkId,
        error: &ClusterError,
    ) -> RpcResponse {
        let can_fail_over =
            self.shared.links.accepted.get(&link).is_some_and(|caller| caller.server == 0);
        // Agents recognize this error by its exact text, and have the reason from the greeting or from `Message::Obstacle`.
        let has_reason =
            matches!(error, ClusterError::ServerWaits(_) | ClusterError::Obstructed(_));
        let error = if has_reason { &ClusterError::NoLeader } else { error };
        let tries_elsewhere = error.is_unavailable() && (task.is_pinned || can_fail_over);
        match &*task.request {
            _ if error.is_outdated() => RpcResponse::Outdated,
            // A view keeps its rows as in any outage.
            _ if error.is_before_restore() && task.followed_call().is_some() => {
                RpcResponse::NotLeader
            }
            RpcRequest::Api(_) if tries_elsewhere => RpcResponse::NotLeader,
            RpcRequest::Api(_) => RpcResponse::Api(error.into()),
            _ if matches!(
                error,
                ClusterError::NoPath
                    | ClusterError::Unreachable
                    | ClusterError::Denied(_)
                    | ClusterError::NotPrimary
            ) || error.is_before_restore() =>
            {
                RpcResponse::Done(Err(error.to_string()))
            }
            RpcRequest::Apply(_) | RpcRequest::Sync(..)
                if task.is_pinned && error.is_unavailable() =>
            {
                RpcResponse::NotLeader
            }
            RpcRequest::Backup(_) | RpcRequest::RemoteBackup(..) if error.is_unavailable() => {
                RpcResponse::NotLeader
            }
            RpcRequest::Apply(_)
            | RpcRequest::Sync(..)
            | RpcRequest::Backup(_)
            | RpcRequest::RemoteBackup(..) => RpcResponse::Done(Err(error.to_string())),
            _ => RpcResponse::NotLeader,
        }
    }
}
