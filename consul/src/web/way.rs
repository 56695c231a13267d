//! Where a request is answered: here, by any server, or by the one that leads.

use uwasa_catalog::http::{self, Consistency, Facts, Plan, Program, Request, Response};

use super::{Reply, program};
use crate::chance;
use crate::host::Host;
use crate::server::{Failed, Turn, What};

/// Who can answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Who {
    /// This agent.
    Here,
    /// Any server.
    Server,
    /// Any server that has got the tables.
    Tables,
    /// The leader. `repeats`: asking twice does no harm.
    Leader { repeats: bool },
}

impl Who {
    /// Whether this host answers without leading.
    fn is_here(self, host: &Host) -> bool {
        match self {
            Self::Here => true,
            Self::Server => host.server.serves(),
            Self::Tables => host.server.has_tables(),
            Self::Leader { .. } => false,
        }
    }
}

fn is_stale(request: &Request<'_>) -> bool {
    let (_, query) = request.target.split_once('?').unwrap_or_default();
    query.split('&').any(|pair| pair.split('=').next() == Some("stale"))
}

fn who(plan: &Plan, request: &Request<'_>) -> Who {
    match plan {
        Plan::Read(read) if read.consistency == Consistency::Stale => Who::Tables,
        Plan::Read(_) | Plan::Renew { .. } => Who::Leader { repeats: true },
        Plan::Write(_) => Who::Leader { repeats: false },
        Plan::Program(program) => match program {
            Program::Leader | Program::Peers => Who::Server,
            Program::Save { stale: true } => Who::Tables,
            // Who the servers are is asked most when none of them leads.
            Program::Servers if is_stale(request) => Who::Server,
            Program::Servers
            | Program::Autopilot
            | Program::Health
            | Program::Save { stale: false } => Who::Leader { repeats: true },
            Program::RemovePeer { .. }
            | Program::Transfer { .. }
            | Program::SetAutopilot { .. }
            | Program::Restore { .. } => Who::Leader { repeats: false },
            Program::Service { .. }
            | Program::Myself
            | Program::Members { .. }
            | Program::Join { .. }
            | Program::Leave
            | Program::ForceLeave { .. }
            | Program::Reload
            | Program::Monitor { .. }
            | Program::Metrics { .. }
            | Program::Host
            | Program::Fire { .. }
            | Program::Events { .. }
            | Program::Keys { .. }
            | Program::Datacenters
            | Program::Page => Who::Here,
        },
        Plan::Answer(_) | Plan::Local(_) => Who::Here,
    }
}

/// Answers a request, wherever that is possible.
pub(super) async fn answer(host: &Host, request: &Request<'_>, facts: &Facts) -> Reply {
    let plan = http::plan(request, facts, &mut chance::id);
    let who = who(&plan, request);
    if who.is_here(host) {
        return here(host, plan).await.unwrap_or_else(failed);
    }
    let repeats = who != Who::Leader { repeats: false };
    let call = || What::Http {
        method: request.method.to_owned(),
        target: request.target.to_owned(),
        body: request.body.clone(),
        facts: facts.clone(),
    };
    let (mut plan, mut search) = (Some(plan), host.server.search());
    loop {
        match search.next(call, repeats).await {
            Err(error) => return Response::text(500, error).into(),
            Ok(Turn::There(said)) => return said.into_response().into(),
            Ok(Turn::Here) => {
                let plan =
                    plan.take().unwrap_or_else(|| http::plan(request, facts, &mut chance::id));
                match here(host, plan).await {
                    Err(Failed::Later) => {}
                    Err(Failed::Unknown) if repeats => {}
                    done => return done.unwrap_or_else(failed),
                }
            }
        }
    }
}

/// Answers the request of another agent. `None`: only the leader can, and this server is none.
pub(crate) async fn answer_for(
    host: &Host,
    request: &Request<'_>,
    facts: &Facts,
    is_last: bool,
) -> Option<Response> {
    let reply = if is_last {
        let plan = http::plan(request, facts, &mut chance::id);
        if !host.server.leads() {
            return None;
        }
        match here(host, plan).await {
            Err(Failed::Later) => return None,
            done => done.unwrap_or_else(failed),
        }
    } else {
        answer(host, request, facts).await
    };
    Some(match reply {
        Reply::Whole(response) => response,
        Reply::Stream(_) => Response::text(500, "this answer has no end"),
    })
}

fn failed(failed: Failed) -> Reply {
    let text = match failed {
        Failed::Later => crate::server::NO_LEADER.to_owned(),
        Failed::Unknown => "leadership lost while committing log".to_owned(),
        Failed::Disk(error) => error,
    };
    Response::text(500, text).into()
}

async fn here(host: &Host, plan: Plan) -> Result<Reply, Failed> {
    Ok(match plan {
        Plan::Answer(response) => response.into(),
        Plan::Read(read) => host.server.read(&read).await?.into(),
        Plan::Write(write) => {
            let applied = host.server.change(write.change).await?;
            (write.answer)(applied).into()
        }
        Plan::Renew { id, pretty } => {
            host.server.renew(id).await?;
            http::renewed(&host.server.store(), id, pretty).into()
        }
        Plan::Local(call) => host.with_local(call).into(),
        // Boxed: requests that wait for news are many, and need no room for it.
        Plan::Program(program) => Box::pin(program::run(host, program)).await?,
    })
}
