//! What pooled rules allow, by the list under "Rules" in `docs/consul/acl.md`. It shares no code with the product.

use uwasa_consul_core::acl::DefaultPolicy;
use uwasa_sim_engine::fact::acl::{Decision, Level, Rule};
use uwasa_sim_scenario::AclPlan;

pub(super) struct Rights<'a> {
    pub(super) rules: Vec<&'a Rule>,
    pub(super) plan: AclPlan,
}

impl Rights<'_> {
    /// The first decision that these rights do not give.
    pub(super) fn contradiction<'a>(&self, all: &'a [Decision]) -> Option<&'a Decision> {
        all.iter().find(|it| self.meet(&it.needs) != it.is_granted)
    }

    /// The rules for the resources in `needs`, as text.
    pub(super) fn about(&self, needs: &str) -> String {
        let rules = self.rules.iter().filter(|it| needs.contains(&format!("{}:", it.resource)));
        rules.map(ToString::to_string).collect::<Vec<_>>().join(", ")
    }

    fn meet(&self, needs: &str) -> bool {
        needs.split('|').any(|all| all.split_whitespace().all(|right| self.have(right)))
    }

    fn have(&self, right: &str) -> bool {
        let mut parts = right.splitn(3, ':');
        let [resource, access, name] = [(); 3].map(|()| parts.next().unwrap_or_default());
        let allows = |name: &str, wanted| {
            let by_default = self.plan.default_policy == DefaultPolicy::Allow && resource != "acl";
            self.by_rule(resource, name, wanted).unwrap_or(by_default)
                && (resource == "key"
                    || self.by_rule(resource, &name.to_lowercase(), wanted) != Some(false))
        };
        match access {
            "read" => allows(name, Level::Read),
            "list" => !self.plan.has_key_list || allows(name, Level::List),
            "write" => allows(name, Level::Write),
            // Every key in a tree has the verdict of a name in a rule, or of a name just below one.
            _ => {
                let names =
                    self.rules.iter().map(|it| it.name.as_str()).filter(|it| it.starts_with(name));
                names
                    .chain([name])
                    .all(|it| allows(it, Level::Write) && allows(&format!("{it}\0"), Level::Write))
            }
        }
    }

    fn by_rule(&self, resource: &str, name: &str, wanted: Level) -> Option<bool> {
        let rules = self.rules.iter().filter(|it| {
            it.resource == resource
                && if it.is_prefix { name.starts_with(&it.name) } else { name == it.name }
        });
        let (.., level) = rules.map(|it| (!it.is_prefix, it.name.len(), it.level)).max()?;
        Some(level >= wanted && level != Level::Deny)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_exact_rule_decides_then_the_longest_prefix_then_the_default() {
        let rules = [
            Rule::new("key", "a*", Level::Write),
            Rule::new("key", "a/b*", Level::Write),
            Rule::new("key", "a/b*", Level::Deny),
            Rule::new("key", "a/b", Level::Read),
            Rule::new("service", "db", Level::Read),
        ];
        let plan = AclPlan { default_policy: DefaultPolicy::Allow, ..AclPlan::default() };
        let rights = Rights { rules: rules.iter().collect(), plan };
        for needs in ["", "key:read:a/b key:write:z", "key:tree:a/c", "acl:read: | key:read:a"] {
            assert!(rights.meet(needs), "{needs}");
        }
        for needs in
            ["key:write:a/b", "key:read:a/bc", "key:tree:a/", "acl:read:", "service:write:DB"]
        {
            assert!(!rights.meet(needs), "{needs}");
        }
    }
}
