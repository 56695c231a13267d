//! Keeps the agent's views current for `?cached` and `dns_config.use_cache`. Each step is a blocking query for all their rows.

use std::time::Duration;

use uuid::Uuid;
use uwasa_consul_core::acl::{Authorizer, Secret};
use uwasa_consul_core::api::{self, Cursor, DeltaCall, DeltaReply, ExtractReply, Stamp};
use uwasa_consul_core::dns::subject;
use uwasa_consul_core::rpc::RpcResponse;
use uwasa_consul_core::store::{RowSet, Subject};

use crate::acl;
use crate::caller::Caller;
use crate::error::Error;
use crate::extract::Fetched;
use crate::rows::Listing;

/// Marks the indexes of Consul's servers. Each of Uwasa's has a random number instead.
const SOURCE: u64 = 0;
/// How often rows are fetched that no single query can block on. From an age of 3 s on, a view counts as cut off.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

fn can_block(sets: &[RowSet]) -> bool {
    matches!(sets, [RowSet::Service(_) | RowSet::Node(_) | RowSet::Nodes])
}

/// [`RpcResponse::Outdated`] makes the agent forward the reads of the view instead.
pub(crate) async fn step(mut caller: Caller<'_>, call: &DeltaCall) -> Result<RpcResponse, Error> {
    if !call.is_followed {
        return Ok(RpcResponse::Outdated);
    }
    let known = call.extract.as_ref().and_then(|it| it.known.as_ref());
    if call.cursor().is_none_or(|it| it.0 != SOURCE) {
        caller = caller.at_once();
    } else if caller.index > 0 && known.is_some_and(|it| !can_block(&it.sets)) {
        caller.adapter.server.pause(POLL_INTERVAL).await;
        caller = caller.at_once();
    }
    let Fetched { rows, index, meta, datacenter, query, sets } = match fetch(caller, call).await {
        Err(Error::Unsupported(_)) => return Ok(RpcResponse::Outdated),
        fetched => fetched?,
    };
    let extract = call.extract.as_ref().map(|_| {
        let sets = Vec::from_iter(sets.into_iter().take(2));
        let (is_polled, stamp) =
            (!can_block(&sets), Stamp { cursor: Cursor(SOURCE, index), checksum: 0, sets });
        Box::new(ExtractReply { stamp, datacenter, cost: 0, query, needs_ip: false, is_polled })
    });
    let misfits = Box::pin(misfits(caller, call)).await?;
    Ok(RpcResponse::Delta(Box::new(DeltaReply::whole(
        SOURCE,
        (rows.0.store(index), meta),
        misfits,
        extract,
    ))))
}

async fn fetch(caller: Caller<'_>, call: &DeltaCall) -> Result<Fetched, Error> {
    let extract = match (&call.extract, &call.subject) {
        (Some(it), _) => it.extract.clone(),
        (_, Subject::Service(name)) => RowSet::Service(name.clone()).into(),
        (_, Subject::Node(name)) => RowSet::Node(name.clone()).into(),
        (_, Subject::Nodes) => RowSet::Nodes.into(),
        (_, Subject::Services) => {
            let mut it = Fetched::empty(caller);
            let answer = it.rows.fetch(caller, Listing::Names, Vec::new()).await?;
            return Ok(Fetched { index: answer.index(), meta: answer.meta(), ..it });
        }
        (_, Subject::Tree(_)) => return Err(Error::unsupported("a view of keys")),
    };
    let mut fetched = Fetched::root(caller, &extract, None).await?;
    if let Some(zone) = extract.zone {
        fetched.follow(caller, &subject::zone(zone)).await?;
    }
    Ok(fetched)
}

/// A view belongs to one version of one token. So the rows count only if that is still current after the fetch.
async fn misfits(
    caller: Caller<'_>,
    call: &DeltaCall,
) -> Result<Vec<(usize, Option<Uuid>)>, Error> {
    let mut misfits = Vec::new();
    if !caller.adapter.settings.has_acls {
        return Ok(misfits);
    }
    let tokens =
        Vec::from_iter([caller.token].into_iter().chain(call.tokens.iter().map(Secret::expose)));
    for (at, token) in tokens.into_iter().enumerate() {
        let rules = match acl::resolve(caller.adapter, "", token).await {
            Err(Error::Refused(api::Error::Forbidden(_))) => None,
            found => Some(found?.map(Authorizer::from).unwrap_or_default().rules_id()),
        };
        misfits.extend((rules != Some(call.rules)).then_some((at, rules)));
    }
    Ok(misfits)
}
