//! The policy `builtin/global-read-only`, which has its rules whether it is stored or not.

use std::sync::LazyLock;

use super::{GLOBAL_READ_ONLY, Level, Policy, Resource, Rule};

pub(crate) const NAME: &str = "builtin/global-read-only";

pub(crate) static POLICY: LazyLock<Policy> = LazyLock::new(|| {
    let rule = |(resource, _): &(Resource, _)| {
        let level = if *resource == Resource::Key { Level::List } else { Level::Read };
        format!("{}\n", Rule::all(*resource, level))
    };
    Policy {
        id: GLOBAL_READ_ONLY,
        name: NAME.to_owned(),
        description: "Builtin Policy that grants read access to everything".to_owned(),
        rules: Resource::ALL.iter().map(rule).collect(),
        ..Policy::default()
    }
});
