//! Names that no member has: what is said of them, and whom they may have meant.

use uwasa_agent_config::nearest::nearest;

use crate::go::quote::quote;
use crate::rpc::client::Client;

/// What is to be said of those among `names` that no member has: one line each. Nothing if the agent does not tell who its
/// members are: the command itself says what is wrong with the agent.
pub(super) async fn strangers(client: &mut Client, names: &[&str]) -> Vec<String> {
    let Ok(members) = client.members().await else { return Vec::new() };
    let known: Vec<&str> = members.iter().map(|member| &*member.name).collect();
    names.iter().filter(|name| !known.contains(name)).map(|name| complaint(name, &known)).collect()
}

fn complaint(name: &str, known: &[&str]) -> String {
    let hint = nearest(name, known).map(|near| format!(" Did you mean {}?", quote(near)));
    format!("No member is called {}.{}", quote(name), hint.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nearest_name_is_offered() {
        let known = ["web1", "web12", "db1", "line\nbreak"];
        for (name, said) in [
            ("wbe1", r#"No member is called "wbe1". Did you mean "web1"?"#),
            ("WEB12", r#"No member is called "WEB12". Did you mean "web12"?"#),
            ("line break", r#"No member is called "line break". Did you mean "line\nbreak"?"#),
            ("x", r#"No member is called "x"."#),
            ("", r#"No member is called ""."#),
            ("mail", r#"No member is called "mail"."#),
        ] {
            assert_eq!(complaint(name, &known), said);
        }
    }
}
