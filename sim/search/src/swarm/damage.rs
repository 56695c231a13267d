//! Declares the damage that the operator of a random scenario may do, and no other.

use toml::Value;

use super::document::{Document, table, texts};

/// Allows a second cluster if the scenario recovers one, or empties or cuts off enough servers to bootstrap one.
pub fn declare(document: &mut Document) {
    let Some(servers) = document.0.get("servers") else { return };
    let mut servers =
        servers.as_table().cloned().unwrap_or_else(|| table([("count", servers.clone())]));
    let expect =
        servers.get("bootstrap_expect").or(servers.get("count")).and_then(Value::as_integer);
    let expect = expect.and_then(|it| usize::try_from(it).ok()).unwrap_or(1);
    let count = |key| -> usize {
        let hosts = |who: &Value| match who.as_str() {
            Some("leader" | "follower") => 1,
            Some(_) => expect,
            None => who.as_array().map_or(expect, Vec::len),
        };
        document.blocks("fault").filter_map(|it| it.get(key)).map(hosts).sum()
    };
    let (wiped, added) = (count("replace_server"), count("add_server"));
    // New servers that are wholly cut off cannot find the cluster.
    let is_cut = document.blocks("fault").any(|it| it.contains_key("partition"));
    if ((wiped > 0 || is_cut && added >= 3) && wiped + added >= expect)
        || document.blocks("work").any(|it| it.contains_key("recover"))
    {
        servers.insert("allow".into(), texts(["data_loss", "split_brain"]));
        document.0.insert("servers".into(), Value::Table(servers));
    }
}
