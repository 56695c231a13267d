//! The lists under `backup_destinations`.

use serde_json::Value;
use uwasa_consul_core::fields::Fields;

/// Reads each block of a list. The parser replaces a list of one block by that block, so both forms arrive here.
pub(super) fn each<T>(
    fields: &mut Fields,
    name: &str,
    read: impl FnMut(&mut Fields) -> T,
) -> Vec<T> {
    if fields.peek(name).is_some_and(Value::is_array) {
        return fields.inners(name, read);
    }
    fields.inner(name, read).into_iter().collect()
}

/// The paths of the list `local_storage`. An empty path counts as unset.
pub(super) fn directories(fields: &mut Fields) -> Vec<String> {
    let mut paths = each(fields, "local_storage", |fields| fields.text_or_empty("path"));
    paths.retain(|path| !path.is_empty());
    paths
}
