use serde_json::json;

use super::*;

fn watch(keys: &Value) -> Result<Watch, String> {
    Watch::new(keys.as_object().cloned().unwrap_or_default()).map_err(|error| error.to_string())
}

#[test]
fn invalid_definitions_name_their_cause() {
    for (keys, error) in [
        (json!({}), "Watch type must be specified"),
        (json!({"type": "bogus"}), "Unsupported watch type: bogus"),
        (json!({"type": "key"}), "Must specify a single key to watch"),
        (json!({"type": "key", "key": "/"}), "Must specify a single key to watch"),
        (json!({"type": "event", "stale": true}), "Invalid parameters: [stale]"),
        (
            json!({"type": "checks", "state": "bogus"}),
            "Unsupported state: bogus: use any, passing, warning or critical",
        ),
        (json!({"type": "keyprefix", "prefix": ""}), "Must specify a single prefix to watch"),
        (json!({"type": "key", "key": "a", "prefix": "b"}), "Invalid parameters: [prefix]"),
        (
            json!({"type": "checks", "state": "passing", "service": "x"}),
            "Cannot specify service and state",
        ),
        (
            json!({"type": "service", "service": "x", "passingonly": "yes"}),
            "Expecting passingonly to be a boolean, not \"yes\"",
        ),
    ] {
        assert_eq!(watch(&keys), Err(error.to_owned()));
    }
}

#[test]
fn names_cannot_become_parameters() {
    let watch = watch(&json!({"type": "service", "service": "a?passing", "tag": ["x&y", "z"]}))
        .expect("a watch");
    assert_eq!(watch.target, "/v1/health/service/a%3Fpassing?tag=x%26y&tag=z");
}

#[test]
fn keys_are_watched_where_the_api_stores_them() {
    for (keys, target) in [
        (json!({"type": "key", "key": "/app/version"}), "/v1/kv/app/version"),
        (json!({"type": "key", "key": "a//b", "stale": true}), "/v1/kv/a/b?stale="),
        (json!({"type": "keyprefix", "prefix": "/app/"}), "/v1/kv/app/?recurse="),
        (json!({"type": "keyprefix", "prefix": "/"}), "/v1/kv/?recurse="),
    ] {
        assert_eq!(watch(&keys).expect("a watch").target, target);
    }
}

/// The change of an update, or the backoff after its failure.
fn seen(update: Update) -> Result<Option<Change>, Duration> {
    match update {
        Update::Change(change) => Ok(Some(change)),
        Update::Nothing => Ok(None),
        Update::Failure { pause, .. } => Err(pause),
    }
}

fn response(index: u64, body: &'static str) -> Result<Fetched, QueryError> {
    Ok(Fetched { status: 200, index: Some(index), is_filtered: false, body: body.into() })
}

#[test]
fn a_watch_starts_over_after_an_error_or_a_lower_index_and_delivers_no_view_twice() {
    let watch = watch(&json!({"type": "services"})).expect("a watch");
    let mut watcher = Watcher::new(&watch);
    let path = "/v1/catalog/services";
    let change = |index, json: &str| Ok(Some(Change { index, json: json.as_bytes().to_vec() }));
    let unreachable = || Err(QueryError::Request("connection refused".into()));
    for (target, result, update) in [
        (path.to_owned(), response(7, r#"{"a":[]}"#), change(7, "{\"a\":[]}\n")),
        (format!("{path}?index=7"), response(8, r#"{"a":[]}"#), Ok(None)),
        (format!("{path}?index=8"), unreachable(), Err(BACKOFF_STEP)),
        // After an error the watch starts over.
        (path.to_owned(), unreachable(), Err(2 * BACKOFF_STEP)),
        (path.to_owned(), response(9, r#"{"b":[]}"#), change(9, "{\"b\":[]}\n")),
        (format!("{path}?index=9"), response(3, r#"{"b":[]}"#), Ok(None)),
        // The index went backwards, so the watch starts over.
        (path.to_owned(), response(3, r#"{"b":[]}"#), Ok(None)),
    ] {
        assert_eq!(watcher.target(), target);
        assert_eq!(seen(watcher.update(result)), update);
    }
}

#[test]
fn only_new_events_are_delivered() {
    let watch = watch(&json!({"type": "event"})).expect("a watch");
    let event = |id: &str| {
        format!(
            r#"{{"ID":"{id}","Name":"n","Payload":null,"NodeFilter":"","ServiceFilter":"","TagFilter":"","Version":1,"LTime":1}}"#
        )
    };
    let (one, two) = (event("1"), event("2"));
    let mut watcher = Watcher::new(&watch);
    for (index, body, delivered) in [
        (1, "[]".to_owned(), "[]\n".to_owned()),
        (5, format!("[{one}]"), format!("[{one}]\n")),
        (3, format!("[{one},{two}]"), format!("[{two}]\n")),
    ] {
        let result =
            Fetched { status: 200, index: Some(index), is_filtered: false, body: body.into() };
        assert_eq!(
            seen(watcher.update(Ok(result))),
            Ok(Some(Change { index, json: delivered.into_bytes() }))
        );
        assert_eq!(watcher.target(), format!("/v1/event/list?index={index}"));
    }
}
