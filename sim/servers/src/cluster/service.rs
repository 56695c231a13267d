//! Service instances: their definitions, their true health, and the checks that look at them.

use std::net::Ipv4Addr;

use uwasa_consul_core::entry::{self, CRITICAL, PASSING, WARNING};
use uwasa_consul_core::local::{
    CheckKind, Job, Local, LocalCheckDefinition, OUTPUT_MAX, ServiceDefinition, ServiceSpec,
};
use uwasa_core::time::duration_nanos;
use uwasa_sim_engine::fact::{Health, HostState, LocalStep, ServerFact, check_id};
use uwasa_sim_scenario::{Alias, Check, Failure, Nanos, NodeIndex, Servers, Start};

use super::host::{Host, Task};
use super::{Cluster, Context, Event, SECOND};

/// `check_update_interval`. Only the output of an alias ever changes.
const OUTPUT_INTERVAL: Nanos = 300 * SECOND;
/// The address of the instances on the first host. Gossip addresses can move or differ only by port, so they would not tell
/// which host a DNS answer means.
const FIRST_ADDRESS: Ipv4Addr = Ipv4Addr::new(100, 64, 0, 0);
/// The bits of an address that tell the host. Those above tell the datacenter.
const HOST_BITS: u32 = 17;

/// The instance of a service on one host. A host's instances are sorted by service.
pub(super) struct Instance {
    pub(super) service: u32,
    /// The actions that make it fail now.
    pub(super) failures: Vec<(u32, Failure)>,
    health: Health,
    /// The status that its agent was last reported to have.
    checked: Option<Health>,
    /// Whether the heartbeats of its TTL checks are in the queue.
    beats: bool,
}

pub(super) fn place(plan: &Servers, hosts: &mut [Host]) {
    for (service, it) in (0..).zip(&plan.services) {
        for host in &it.on {
            let (failures, health) = (Vec::new(), Health::Critical);
            let instance = Instance { service, failures, health, checked: None, beats: false };
            hosts[*host as usize].instances.push(instance);
        }
    }
}

pub(super) fn host_at(address: Ipv4Addr) -> NodeIndex {
    address.to_bits() & ((1 << HOST_BITS) - 1)
}

pub(super) fn datacenter_at(address: Ipv4Addr) -> usize {
    (address.to_bits().wrapping_sub(FIRST_ADDRESS.to_bits()) >> HOST_BITS) as usize
}

pub(super) fn address_of(host: NodeIndex, plan: &Servers) -> Ipv4Addr {
    let datacenter =
        plan.federation.as_ref().and_then(|it| u32::try_from(it.index).ok()).unwrap_or(0);
    Ipv4Addr::from_bits(FIRST_ADDRESS.to_bits() + (datacenter << HOST_BITS) + host)
}

pub(super) const fn status(health: Health) -> &'static str {
    match health {
        Health::Passing => PASSING,
        Health::Warning => WARNING,
        Health::Critical => CRITICAL,
    }
}

pub(super) fn health(status: &str) -> Health {
    match status {
        PASSING => Health::Passing,
        WARNING => Health::Warning,
        _ => Health::Critical,
    }
}

/// The worst of these statuses.
pub(super) fn worst<'a>(statuses: impl Iterator<Item = &'a str>) -> Health {
    statuses.map(health).max().unwrap_or(Health::Passing)
}

fn definition(service: &str, index: usize, check: &Check, is_warm: bool) -> LocalCheckDefinition {
    let signed = |nanos: Nanos| i64::try_from(nanos).unwrap_or(i64::MAX);
    // Nothing fails the checks of a node, so they need no heartbeats.
    let ttl = check.ttl.filter(|_| !service.is_empty());
    let mut definition = LocalCheckDefinition {
        id: check_id(service, index),
        name: check_id(service, index),
        notes: String::new(),
        service_id: service.to_owned(),
        status: if is_warm { PASSING } else { "" }.to_owned(),
        way: if ttl.is_some() { CheckKind::Ttl } else { CheckKind::Tcp("localhost:80".into()) },
        interval: if ttl.is_some() { 0 } else { signed(check.interval) },
        timeout: signed(check.timeout),
        ttl: ttl.map_or(0, signed),
        success_before_passing: check.success_before_passing.into(),
        failures_before_critical: check.failures_before_critical.into(),
        failures_before_warning: check.failures_before_warning.into(),
        deregister_after: check.deregister_after.map_or(0, signed),
        output_max: OUTPUT_MAX,
    };
    definition.check().expect("the scenario was validated: intervals and TTLs are positive");
    definition
}

/// The name of the node that an alias follows; empty for the agent's own.
pub(super) fn alias_node(alias: &Alias, context: &Context<'_>) -> String {
    alias.node.map_or("", |node| context.scenario.protocol_name(node)).to_owned()
}

fn alias_definition(
    owner: &str,
    alias: &Alias,
    is_warm: bool,
    context: &Context<'_>,
) -> LocalCheckDefinition {
    LocalCheckDefinition {
        id: Alias::check_id(owner),
        name: Alias::check_id(owner),
        notes: String::new(),
        service_id: owner.to_owned(),
        status: if is_warm { PASSING } else { "" }.to_owned(),
        way: CheckKind::Alias { node: alias_node(alias, context), service: alias.service.clone() },
        interval: 0,
        timeout: 0,
        ttl: 0,
        success_before_passing: 0,
        failures_before_critical: 0,
        failures_before_warning: 0,
        deregister_after: 0,
        output_max: OUTPUT_MAX,
    }
}

/// Whether the checks in the files of a host begin as passing.
fn is_warm(host: NodeIndex, it: &Host, context: &Context<'_>) -> bool {
    it.life == 1
        && matches!(context.scenario.start, Start::Warm)
        && !context.hosts.get(host as usize).is_some_and(|it| it.is_late)
}

/// Reads the configuration files of a host. The result loads them into a local state.
pub(super) fn files(
    host: NodeIndex,
    it: &Host,
    plan: &Servers,
    context: &Context<'_>,
) -> impl FnOnce(&mut Local) + use<> {
    let (now, is_warm) = (context.local_in_run(host), is_warm(host, it, context));
    let definitions = |service: &str, checks: &[Check]| -> Vec<_> {
        let checks = checks.iter().enumerate();
        checks.map(|(index, check)| definition(service, index, check, is_warm)).collect()
    };
    let instances = it.instances.iter().filter(|own| it.local.without != Some(own.service));
    let services = instances.map(|own| (Some(own.service), &plan.services[own.service as usize]));
    let services =
        services.filter(|it| !plan.unfiled.contains(&it.1.name)).map(|(owner, service)| {
            let (id, name) = (service.name.clone(), service.name.clone());
            let address = address_of(host, plan).to_string();
            let mut checks = definitions(&name, &service.checks);
            let alias = plan.aliases.get(&name);
            checks.extend(alias.map(|alias| alias_definition(&name, alias, is_warm, context)));
            let service =
                entry::Service { id, name, address, port: 80, ..entry::Service::default() };
            let mut spec = ServiceSpec::from(ServiceDefinition { service, checks });
            if plan.has_own_token(owner) {
                spec.options.token = super::own_tokens::secret(host, owner);
            }
            spec
        });
    let checks = definitions("", &plan.agent.checks).into_iter().map(Into::into);
    let (services, checks) = (services.collect(), checks.collect());
    move |local| {
        local.load_files(services, checks, true, now).expect("the checks of a node name no service")
    }
}

/// What an agent loads from its configuration files and its data directory.
pub(super) fn local_state(
    host: NodeIndex,
    it: &mut Host,
    plan: &Servers,
    seed: [u8; 32],
    context: &Context<'_>,
) -> Local {
    let (now, wall) = (context.local_in_run(host), it.wall_clock.at(context.fabric.now));
    let mut local = Local::new(&it.context.node, seed, OUTPUT_INTERVAL);
    files(host, it, plan, context)(&mut local);
    local.restore(it.saved.clone(), now, wall);
    local.begin();
    local
}

impl Instance {
    fn hangs(&self) -> bool {
        self.failures.iter().any(|(_, how)| *how == Failure::Hang)
    }
}

impl Cluster {
    /// Reports the true health of the instances on a host, if it has changed.
    pub(super) fn follow_instances(&mut self, host: NodeIndex) {
        let it = &mut self.hosts[host as usize];
        let runs = !matches!(it.state, HostState::Off | HostState::Paused);
        for (index, instance) in (0..).zip(&mut it.instances) {
            let failing = instance.failures.iter().map(|(_, how)| match how {
                Failure::Warn => Health::Warning,
                Failure::Exit | Failure::Hang => Health::Critical,
            });
            let health =
                if runs { failing.max().unwrap_or(Health::Passing) } else { Health::Critical };
            let service = instance.service;
            if std::mem::replace(&mut instance.health, health) != health {
                self.facts.emit(host, ServerFact::Instance { service, health });
            }
            if !std::mem::replace(&mut instance.beats, true) {
                let checks = (0..).zip(&self.plan.services[service as usize].checks);
                for (check, spec) in checks.filter(|(_, spec)| spec.ttl.is_some()) {
                    let at = self.facts.now + it.rng.below(spec.interval);
                    self.queue.push(at, Event::Heartbeat { host, instance: index, check });
                }
            }
        }
    }

    /// An action makes the instance of a service fail, or with `None` ends that.
    pub(super) fn fail_service(
        &mut self,
        host: NodeIndex,
        service: u32,
        action: u32,
        how: Option<Failure>,
    ) {
        let instances = &mut self.hosts[host as usize].instances;
        let Some(instance) = instances.iter_mut().find(|it| it.service == service) else { return };
        instance.failures.retain(|it| it.0 != action);
        instance.failures.extend(how.map(|how| (action, how)));
        self.follow_instances(host);
    }

    pub(super) fn heartbeat(&mut self, host: NodeIndex, instance: u32, check: u16) {
        let it = &self.hosts[host as usize].instances[instance as usize];
        let (service, health) = (&self.plan.services[it.service as usize], it.health);
        let next = self.facts.now.saturating_add(service.checks[usize::from(check)].interval);
        self.queue.push(next, Event::Heartbeat { host, instance, check });
        if health != Health::Critical {
            self.give(host, Task::Report(check_id(&service.name, check.into()), health));
        }
    }

    /// An agent runs a check, which takes no time unless the instance hangs.
    pub(super) fn run_check(&mut self, host: NodeIndex, job: Job, context: &Context<'_>) {
        let it = &mut self.hosts[host as usize];
        let definition = &job.spec.definition;
        let instance = self.ledger.service(&definition.service_id).and_then(|service| {
            let index = it.instances.binary_search_by_key(&service, |it| it.service).ok()?;
            it.instances.get(index)
        });
        if let Some(process) = it.process.as_mut().filter(|_| instance.is_some_and(Instance::hangs))
        {
            let run = it.rng.next_u32();
            let at = self.facts.now.saturating_add(definition.timeout.unsigned_abs());
            let step = LocalStep::Hangs(definition.id.clone());
            process.hung_checks.insert(run, job);
            self.emit_local(host, step, context);
            return self.queue.push(at, Event::CheckTimeout { host, run });
        }
        let health = instance.map_or(Health::Passing, |instance| instance.health);
        self.give(host, Task::Finish(Box::new(job), health));
    }

    pub(super) fn time_out_check(&mut self, host: NodeIndex, run: u32) {
        if let Some(job) = self.process(host).and_then(|it| it.hung_checks.remove(&run)) {
            self.give(host, Task::Finish(Box::new(job), Health::Critical));
        }
    }

    /// Reports the checks whose status has changed in the local state of an agent.
    pub(super) fn observe_checks(&mut self, host: NodeIndex, context: &Context<'_>) {
        let it = &mut self.hosts[host as usize];
        let initial = if is_warm(host, it, context) { Health::Passing } else { Health::Critical };
        let Some(process) = &mut it.process else { return };
        let mut emit = |step| {
            self.facts.emit(
                host,
                ServerFact::Local { clock: context.local_in_run(host).as_nanos(), step },
            )
        };
        if process.revision.is_none() {
            emit(LocalStep::Started(initial, duration_nanos(it.wall_clock.at(context.fabric.now))));
        }
        let local = process.agent.local();
        let revision = Some(local.revision().unsaved);
        let has_changed = std::mem::replace(&mut process.revision, revision) != revision;
        // An alias is not saved, and anti-entropy may take its new status in the step that sets it.
        if !has_changed && !local.has_changes() && self.plan.aliases.is_empty() {
            return;
        }
        it.local.rows.update(local.services(), local.checks(), |item, health| {
            emit(LocalStep::Holds(item, health))
        });
        for instance in &mut it.instances {
            let (service, name) =
                (instance.service, &self.plan.services[instance.service as usize].name);
            let statuses = local.checks_of(name).map(|check| check.status.as_str());
            let health = local.service(name).map_or(Health::Critical, |_| worst(statuses));
            if instance.checked.replace(health) != Some(health) {
                self.facts.emit(host, ServerFact::Checked { service, health });
            }
        }
    }
}
