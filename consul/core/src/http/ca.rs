//! `/v1/connect/ca/roots`, in JSON or in PEM.

use serde_json::Value;

use super::{Ask, Outcome, Parsed, Response, boolean};
use crate::api::{Body, Operation, Query, Reply, Request};

pub(super) fn roots(ask: &mut Ask<'_>) -> Outcome {
    let as_pem = ask.given("pem").map_or(Some(false), |text| boolean(&text)).ok_or_else(|| {
        Response::text(400, "Bad request: The 'pem' query parameter must be a boolean value")
    })?;
    let mut parsed = ask.read(Query::CaRoots)?;
    if let Parsed::Servers(Request { operation: Operation::Read(read), .. }) = &mut parsed {
        read.as_pem = as_pem;
    }
    Ok(parsed)
}

/// The response with each root, followed by its intermediates.
pub(super) fn as_pem(reply: Reply) -> Response {
    let Ok(Body::Json(json)) = &reply.result else { return reply.into() };
    let roots: Value = serde_json::from_slice(json).unwrap_or_default();
    let mut chain = String::new();
    for root in roots["Roots"].as_array().into_iter().flatten() {
        let intermediates = root["IntermediateCerts"].as_array().into_iter().flatten();
        for pem in [&root["RootCert"]].into_iter().chain(intermediates).filter_map(Value::as_str) {
            chain.extend([pem.trim_end(), "\n"]);
        }
    }
    let response = Response::from(Reply { result: Ok(Body::Empty), ..reply });
    Response { body: chain.into(), ..response }
        .with("Content-Type", "application/pem-certificate-chain")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_chain_has_all_roots_and_intermediates_on_lines_of_their_own() {
        let json =
            r#"{"Roots": [{"RootCert": "a\n", "IntermediateCerts": ["b"]}, {"RootCert": "c"}]}"#;
        assert_eq!(as_pem(Body::Json(json.into()).into()).body, "a\nb\nc\n");
    }
}
