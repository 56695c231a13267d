//! `/v1/operator/load`: the server that is asked adds the reports of the others to its own. It needs no leader.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uwasa_core::collections::Order as _;
use uwasa_core::time::{Instant, SECOND};

use crate::agent::io::{ClusterError, RequestId, Response};
use crate::agent::meter::{Counts, Window};
use crate::agent::requests::Requests;
use crate::agent::requests::task::{Origin, Purpose, Task, Wait};
use crate::agent::shared::Timer;
use crate::api::{Body, Format, Operation, Operator, Request};
use crate::rpc::{RpcRequest, RpcResponse};

/// Most named rows in a table.
pub(super) const SHOWN_MAX: usize = 100;
const OTHER: &str = "(other)";
/// How long a server waits for the report of another one.
const TIMEOUT: u64 = 2 * SECOND;

#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Row {
    name: String,
    requests_per_second: f64,
    bytes_per_second: f64,
    blocking_queries: u64,
    refused_per_second: f64,
    /// Of a server: the client agents that are connected.
    #[serde(skip_serializing_if = "Option::is_none")]
    clients: Option<usize>,
}

impl Row {
    fn add(&mut self, other: &Self) {
        self.requests_per_second += other.requests_per_second;
        self.bytes_per_second += other.bytes_per_second;
        self.blocking_queries = self.blocking_queries.saturating_add(other.blocking_queries);
        self.refused_per_second += other.refused_per_second;
    }

    fn columns(&self) -> [f64; 4] {
        [
            self.requests_per_second,
            self.bytes_per_second,
            self.blocking_queries as f64,
            self.refused_per_second,
        ]
    }

    /// Its largest share of any column, so that a few large responses count as much as many small ones.
    fn share(&self, total: &Self) -> f64 {
        self.columns()
            .into_iter()
            .zip(total.columns())
            .map(|(own, all)| own / all)
            .fold(0.0, f64::max)
    }
}

/// Adds up rows of the same name, and all but the largest under [`OTHER`]. Most requests come first.
fn condense(rows: &mut Vec<Row>) {
    let (mut by_name, mut total) = (BTreeMap::<String, Row>::new(), Row::default());
    for row in rows.drain(..) {
        total.add(&row);
        by_name.entry(row.name.clone()).and_modify(|sum| sum.add(&row)).or_insert(row);
    }
    let mut other =
        by_name.remove(OTHER).unwrap_or_else(|| Row { name: OTHER.to_owned(), ..Row::default() });
    rows.extend(by_name.into_values());
    if rows.len() > SHOWN_MAX {
        rows.order_by(|a, b| b.share(&total).total_cmp(&a.share(&total)));
        rows.drain(SHOWN_MAX..).for_each(|row| other.add(&row));
    }
    rows.order_by(|a, b| b.requests_per_second.total_cmp(&a.requests_per_second));
    rows.extend((other.share(&total) > 0.0).then_some(other));
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Report {
    servers: Vec<Row>,
    /// The names of the servers that have not reported.
    missing: Vec<String>,
    endpoints: Vec<Row>,
    agents: Vec<Row>,
    tokens: Vec<Row>,
    /// The names of the clients that use the servers, if [`Request::lists_clients`] asks for them.
    #[serde(skip_serializing_if = "Option::is_none")]
    connected: Option<BTreeSet<String>>,
}

impl Report {
    fn tables(&mut self) -> [&mut Vec<Row>; 4] {
        [&mut self.servers, &mut self.endpoints, &mut self.agents, &mut self.tokens]
    }

    fn of_response(response: Response) -> Option<Self> {
        let Ok(Body::Json(body)) = response.render().into_reply()?.result else { return None };
        serde_json::from_slice(&body).ok()
    }
}

/// A report that waits for other servers.
pub(in crate::agent) struct Gathering {
    report: Report,
    outstanding: usize,
}

impl Requests<'_> {
    fn own_report(&self) -> Report {
        let mut open = Window::default();
        for it in self
            .tasks
            .all()
            .filter(|task| task.is_blocking())
            .filter_map(|task| task.account.as_ref())
        {
            open.add(
                &it.meter.0,
                it.endpoint,
                it.token,
                Counts { blocking: 1, ..Counts::default() },
            );
        }
        let seconds = self.now.nanos_since(self.load.began[0]).max(SECOND) as f64 / SECOND as f64;
        let row = |name: &str, counts: &Counts| Row {
            name: name.to_owned(),
            requests_per_second: counts.requests as f64 / seconds,
            bytes_per_second: counts.bytes as f64 / seconds,
            blocking_queries: counts.blocking,
            refused_per_second: counts.refused as f64 / seconds,
            clients: None,
        };
        let windows = self.load.meter.lock().windows.clone();
        let (mut report, clients) = (Report::default(), Some(self.shared.links.clients()));
        for window in windows.iter().chain([&open]) {
            report
                .servers
                .push(Row { clients, ..row(&self.shared.settings.context.node, &window.total) });
            report
                .endpoints
                .extend(window.endpoints.iter().map(|(it, counts)| row(it.name(), counts)));
            report.agents.extend(window.agents.values().map(|(name, counts)| row(name, counts)));
            report.tokens.extend(window.tokens.iter().map(|(it, counts)| row(&it.name(), counts)));
            report.agents.push(row(OTHER, &window.other_agents));
            report.tokens.push(row(OTHER, &window.other_tokens));
        }
        report.tables().into_iter().for_each(condense);
        report
    }

    /// A forwarded request asks only for this server's part. The preview of a claim gathers the names of the clients this way.
    pub(in crate::agent) fn report_load(&mut self, task: Box<Task>) {
        let mut gathering = Box::new(Gathering { report: self.own_report(), outstanding: 0 });
        let status = Arc::clone(&self.shared.view.status);
        let lists_clients = is_preview(&task)
            || matches!(&*task.request, RpcRequest::Api(request) if request.lists_clients);
        gathering.report.connected = lists_clients.then(|| self.shared.links.client_names());
        let request =
            Request { lists_clients, ..Request::new(Operation::Operator(Operator::Load)) };
        let request = Arc::new(RpcRequest::Api(request));
        for (server, peer) in
            status.servers.all().filter(|(id, _)| *id != status.id && !task.is_pinned)
        {
            gathering.report.missing.push(peer.name.clone());
            let Some(link) = self.shared.links.to(server) else { continue };
            let mut call = self.new_task(Origin::Own(Purpose::Load(task.id)), Arc::clone(&request));
            let timer = Timer::Task(call.id);
            call.is_pinned = true;
            self.send_call(call, link);
            self.shared.set_timer(timer, TIMEOUT);
            gathering.outstanding += 1;
        }
        self.continue_gathering(task, gathering);
    }

    pub(in crate::agent) fn on_load_report(
        &mut self,
        id: RequestId,
        result: Result<Response, ClusterError>,
    ) {
        let Some((task, Wait::Load(mut gathering))) = self.resume(id) else { return };
        gathering.outstanding -= 1;
        let connected = &mut gathering.report.connected;
        if let Some(mut part) = result.ok().and_then(Report::of_response) {
            if let Some((all, more)) = connected.as_mut().zip(part.connected.as_mut()) {
                all.append(more);
            }
            gathering.report.missing.retain(|name| part.servers.iter().all(|it| it.name != *name));
            for (table, rows) in gathering.report.tables().into_iter().zip(part.tables()) {
                table.append(rows);
            }
        }
        self.continue_gathering(task, gathering);
    }

    fn continue_gathering(&mut self, task: Box<Task>, mut gathering: Box<Gathering>) {
        if gathering.outstanding > 0 {
            return self.park(task, Wait::Load(gathering), Instant::MAX);
        }
        gathering.report.tables().into_iter().for_each(condense);
        let pretty = matches!(&*task.request, RpcRequest::Api(request) if request.pretty);
        let (format, report) = (Format::new(&self.shared.datacenter, pretty), &gathering.report);
        let body = match report.connected.as_ref().filter(|_| is_preview(&task)) {
            Some(connected) => format.json(&self.claim_preview(connected, &report.missing)),
            None => format.json(report),
        };
        self.finish(task, Ok(RpcResponse::Api(body.into()).into()));
    }
}

fn is_preview(task: &Task) -> bool {
    matches!(
        &*task.request,
        RpcRequest::Api(Request { operation: Operation::Operator(Operator::PreviewClaim), .. })
    )
}
