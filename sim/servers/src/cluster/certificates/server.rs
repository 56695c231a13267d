//! A server keeps the CA, judges the certificates of clients, and answers their requests for new ones.

use std::time::Duration;

use uuid::Uuid;
use uwasa_consul_core::acl::{ANONYMOUS_SECRET, Secret};
use uwasa_consul_core::agent::{ClusterError, Input, LinkId, Response};
use uwasa_consul_core::auto_encrypt::{Keeper, authorize};
use uwasa_consul_core::entry::Ca;
use uwasa_consul_core::rpc::{ResolveCall, RpcRequest};
use uwasa_sim_engine::fact::guard::CertificateFact;
use uwasa_sim_scenario::NodeIndex;

use super::super::commands::Command;
use super::super::host::{Caller, Task};
use super::super::{Cluster, Context};
use super::{Certificate, Step, Waiter};
use crate::tcp::{DIALLER, LISTENER};

impl Cluster {
    /// Closes the links that depend on a former CA, and creates one if there is none.
    pub(super) fn keep_ca(&mut self, host: NodeIndex, context: &mut Context<'_>) {
        let it = &mut self.hosts[host as usize];
        let Some(process) = &mut it.process else { return };
        let (Some(tls), view) = (&mut process.tls, process.agent.view()) else { return };
        let ca = view.store.ca().map(|it| it.id);
        let is_new = std::mem::replace(&mut tls.trusted, ca) != ca;
        let outdated = if is_new { std::mem::take(&mut tls.client_links) } else { Vec::new() };
        if tls.keeper.is_due(view, false, context.local(host)) {
            let id = Uuid::from_u64_pair(it.rng.next_u64(), it.rng.next_u64());
            let ca = Ca { id, certificate: String::new(), key: "stand-in".into() };
            self.submit(host, Caller::Command(Command::Other), Keeper::creation(ca));
        }
        for id in outdated {
            if self.process(host).is_some_and(|it| it.links.contains_key(&id)) {
                self.close(host, id, context);
                self.give(host, Task::Input(Input::Closed(id)));
            }
        }
    }

    /// The handshake of a link that has reached a server. Returns whether the server has refused it.
    pub(in super::super) fn refuses_handshake(
        &mut self,
        host: NodeIndex,
        link: u32,
        context: &mut Context<'_>,
    ) -> bool {
        let Some(client) = self.client_of(link, context) else { return false };
        self.keep_ca(host, context);
        if self.takes_certificate(host, client) {
            return false;
        }
        let (id, addr) = (self.links.id(link, DIALLER), self.links.dialled_address(link));
        if let Some((process, refusal)) = self.process(client).zip(id.zip(addr)) {
            process.refused.extend([refusal]);
        }
        self.tcp(context.fabric).release(link, LISTENER);
        true
    }

    /// A server has accepted a link under this id.
    pub(in super::super) fn note_accepted(
        &mut self,
        host: NodeIndex,
        (link, id): (u32, LinkId),
        context: &Context<'_>,
    ) {
        if self.client_of(link, context).is_some()
            && let Some(tls) = self.process(host).and_then(|it| it.tls.as_mut())
        {
            tls.client_links.push(id);
        }
    }

    /// The host that has dialled a link, if it needs a certificate of `auto_encrypt`.
    fn client_of(&self, link: u32, context: &Context<'_>) -> Option<NodeIndex> {
        self.plan.guards.certificate_lifetime?;
        let (host, _) = self.links.peer(link, LISTENER, context.fabric)?;
        self.hosts[host as usize].server().is_none().then_some(host)
    }

    pub(super) fn read_signing(&mut self, host: NodeIndex, number: u32, context: &mut Context<'_>) {
        let Some(signing) = self.signings.open.get_mut(&number) else { return };
        let it = &mut self.hosts[host as usize];
        let Some(process) = it.process.as_mut().filter(|it| it.agent.server().is_some()) else {
            return;
        };
        let (from, store) =
            (context.fabric.topology.addr(signing.client), &process.agent.view().store);
        let is_admitted = process
            .tls
            .as_mut()
            .is_some_and(|it| it.admission.admit(from.ip(), context.local(host)));
        let Some(ca) = store.ca().filter(|_| is_admitted) else {
            return self.answer_signing(number, Err("no CA, or too many requests".into()), context);
        };
        signing.arrival = (self.facts.now, store.index());
        let names = std::mem::take(&mut signing.names);
        match names.grant(&ca.trust_domain(), &it.context.datacenter, "consul") {
            Ok((node, names)) => (signing.granted, signing.names) = (Some((ca.id, node)), names),
            Err(refusal) => return self.answer_signing(number, Err(refusal.to_string()), context),
        }
        let (anonymous, lookup) = (Secret::from(ANONYMOUS_SECRET), ResolveCall::for_cluster());
        let lookup =
            RpcRequest::with_token(RpcRequest::Resolve(lookup), signing.token.or(&anonymous));
        self.submit(host, Caller::Certificate(Waiter::Signer(number)), lookup);
    }

    /// A server has looked up the token of a request.
    pub(in super::super) fn on_signer_lookup(
        &mut self,
        number: u32,
        result: Result<Response, ClusterError>,
        context: &mut Context<'_>,
    ) {
        let Some(signing) = self.signings.open.get_mut(&number) else { return };
        let Some((root, node)) = signing.granted.take() else { return };
        let caller = result.and_then(|it| it.authorizer().ok_or(ClusterError::UnexpectedResponse));
        if let Err(error) = caller.and_then(|it| Ok(authorize(&it, &node)?)) {
            return self.answer_signing(number, Err(error.to_string()), context);
        }
        let (server, client, (began, applied)) = (signing.server, signing.client, signing.arrival);
        let own = &self.hosts[client as usize].context;
        let uri = format!("spiffe://{root}.consul/agent/client/dc/{}/id/", own.datacenter);
        let has_proper_names = node == own.node
            && matches!(&signing.names.uris[..], [only] if only.starts_with(&uri))
            && signing.names.hosts == ["localhost"];
        let has_own_token = signing.token == crate::cluster::own_tokens::secret(client, None);
        self.emit_certificate(
            server,
            CertificateFact::Signed { client, began, applied, has_proper_names, has_own_token },
        );
        let from = self.hosts[server as usize].wall_clock.at(self.facts.now);
        let lifetime = Duration::from_nanos(self.plan.guards.certificate_lifetime.unwrap_or(0));
        self.answer_signing(
            number,
            Ok(Certificate { root, valid: from..from + lifetime }),
            context,
        );
    }

    fn answer_signing(
        &mut self,
        number: u32,
        answer: Result<Certificate, String>,
        context: &mut Context<'_>,
    ) {
        let Some(signing) = self.signings.open.get_mut(&number) else { return };
        let hosts = (signing.server, signing.client);
        if crate::tcp::is_path(context.fabric, hosts.0, hosts.1) {
            signing.answer = Some(answer);
            self.carry(hosts, Step::End(number), context);
        }
    }
}
