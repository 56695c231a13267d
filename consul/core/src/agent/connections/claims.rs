//! Checks the fields of a call that the sending agent derives or validates itself.

use uwasa_core::coordinate::DIMENSIONS;

use crate::api::{self, Error, Mutation, Operation, Query, RequestContext, Step};
use crate::entry::{self, Change, Coordinate, Registration};
use crate::rpc::{DnsQuestion, RpcRequest};
use crate::{dns, footprint, http};

/// The longest question that an agent's DNS listener takes.
const QUESTION_BYTES_MAX: usize = 4_096;

pub(super) fn verify(request: &RpcRequest, context: &RequestContext) -> Result<(), Error> {
    match (request, request.change()) {
        (RpcRequest::Dns(question), _) => verify_question(question),
        (RpcRequest::Api(request), _)
            if api::is_local(&request.datacenter, &context.datacenter) =>
        {
            verify_operation(&request.operation, context)
        }
        (_, Some(Change::Register(registration))) => verify_registration(registration),
        (_, Some(Change::Coordinates(moved))) => {
            moved.iter().try_for_each(|(_, it)| verify_coordinate(it))
        }
        _ => Ok(()),
    }
}

fn ensure(holds: bool, otherwise: &str) -> Result<(), Error> {
    if holds { Ok(()) } else { Err(Error::Invalid(otherwise.to_owned())) }
}

/// `prepared` selects the token with which the question is answered.
fn verify_question(
    DnsQuestion { question, settings, prepared, .. }: &DnsQuestion,
) -> Result<(), Error> {
    ensure(question.len() <= QUESTION_BYTES_MAX, "the DNS question is too long")?;
    let named = || dns::Route::of(question, settings)?.prepared;
    ensure(
        prepared.is_none() || *prepared == named(),
        "the DNS question does not name the prepared query of its call",
    )
}

fn verify_operation(operation: &Operation, context: &RequestContext) -> Result<(), Error> {
    match operation {
        Operation::Read(api::Read { query: Query::Transaction(steps), .. }) => {
            ensure(
                steps.iter().all(|step| step.operation.is_read()),
                "a transaction that writes was sent as a read",
            )?;
            verify_size(steps, context)
        }
        Operation::Write(write) => match &*write.0 {
            Mutation::Key { key, .. } => ensure(
                key.len() <= http::TARGET_BYTES_MAX,
                "the key is longer than a request target",
            ),
            Mutation::Transaction(steps) => verify_size(steps, context),
            Mutation::Register(registration, ..)
            | Mutation::RegisterListeners(registration, ..) => verify_registration(registration),
            Mutation::Coordinate(_, coordinate) => verify_coordinate(coordinate),
            _ => Ok(()),
        },
        _ => Ok(()),
    }
}

/// Whatever `body_bytes` says, the body has held the keys and values.
fn verify_size(steps: &[Step], context: &RequestContext) -> Result<(), Error> {
    let bytes = steps.iter().map(|step| match &step.operation {
        entry::Operation::Key { key, change } => {
            key.len() + api::value_of(change).map_or(0, <[u8]>::len)
        }
        entry::Operation::Test { key, .. } => key.len(),
        _ => 0,
    });
    api::check_txn_bytes(bytes.sum(), context)
}

fn verify_registration(Registration { node, checks, .. }: &Registration) -> Result<(), Error> {
    footprint::check_names(checks.len(), node.name.len())
        .map_err(|error| Error::TooLarge(error.to_string()))
}

fn verify_coordinate(
    Coordinate { vec, error, adjustment, height }: &Coordinate,
) -> Result<(), Error> {
    let is_finite = vec.iter().chain([error, adjustment, height]).all(|it| it.is_finite());
    ensure(
        vec.len() == DIMENSIONS && is_finite,
        "incompatible coordinate: it has another dimension, or is not finite",
    )
}
