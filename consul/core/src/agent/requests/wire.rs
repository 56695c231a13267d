//! Translates at both ends of a call from another agent: raw HTTP on the way in, and errors on the way out.

use std::sync::Arc;

use super::Requests;
use super::task::Task;
use crate::agent::io::{ClusterError, LinkId};
use crate::api::RequestContext;
use crate::http::{self, Parsed};
use crate::rpc::{Credential, RpcRequest, RpcResponse};

impl Requests<'_> {
    /// Parses a raw HTTP request of an agent of 0.1.6 or 0.1.7. Returns `None` if the task has ended.
    pub(super) fn parse_raw(&mut self, mut task: Box<Task>) -> Option<Box<Task>> {
        let request = Arc::clone(&task.request);
        let RpcRequest::Http(raw) = &*request else { return Some(task) };
        if let Some(token) =
            http::tokens(&raw.target, |_| None).next().filter(|_| task.credential.is_none())
        {
            task.credential = Credential::Token(token);
        }
        // The caller's node is the default for sessions and for `?near=_agent`.
        let (node, pretty) = (raw.context.node.clone(), raw.context.pretty);
        let context = RequestContext { node, pretty, ..self.shared.settings.context.clone() };
        let response =
            match http::parse(&raw.request(), &context, None, &mut || self.shared.new_id()) {
                Parsed::Response(response) => response,
                Parsed::Servers(parsed) => {
                    (task.request, task.is_raw) = (Arc::new(RpcRequest::Api(parsed)), true);
                    return Some(task);
                }
                _ => http::Response::text(
                    403,
                    "the server port serves no agent endpoints: use this agent's HTTP API",
                ),
            };
        self.finish(task, Ok(RpcResponse::from(response).into()));
        None
    }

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
