//! The part of an expanded token that comes from the answering server's settings.

use std::sync::Arc;

use crate::agent::requests::Requests;
use crate::agent::requests::task::Task;
use crate::api::{AclRead, Operation, Query, Resolver};
use crate::rpc::RpcRequest;

impl Requests<'_> {
    /// Names this server in a read with `?expanded`.
    pub(super) fn name_resolver(&self, task: &mut Task) {
        let RpcRequest::Api(request) = &*task.request else { return };
        let Some(id) = request.expanded_token() else { return };
        let settings = &self.shared.gate.settings;
        let resolver = Resolver {
            node: self.shared.hello.name.clone(),
            default_policy: settings.default_policy,
            down_policy: settings.down_policy.name().to_owned(),
        };
        let mut request = request.clone();
        if let Operation::Read(read) = &mut request.operation {
            read.query = Query::Acl(Box::new(AclRead::ExpandedToken(id, resolver)));
        }
        task.request = Arc::new(RpcRequest::Api(request));
    }
}
