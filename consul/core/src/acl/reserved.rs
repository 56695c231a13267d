//! The ids of the checks and the service that agents register themselves. A row with such an id could displace theirs.

use super::{Authorizer, Denied, Resource};

impl Authorizer {
    /// Requires the right to give a check of the instance `service_id` this id.
    pub(crate) fn require_check_id(
        &self,
        node: &str,
        id: &str,
        service_id: &str,
    ) -> Result<(), Denied> {
        // Consul ignores the case of ids, which matters after an export.
        let is_reserved =
            ["serfHealth", "_node_maintenance"].iter().any(|it| it.eq_ignore_ascii_case(id))
                || id.strip_prefix("_service_maintenance:").is_some_and(|of| of != service_id);
        // A check of the node needs this right anyway.
        if !is_reserved || service_id.is_empty() {
            return Ok(());
        }
        self.require_stored(Resource::Node.write(node)).map_err(|denied| explained(denied, id))
    }

    /// Requires the right to give an instance of the service `name` this id.
    pub(crate) fn require_service_id(&self, id: &str, name: &str) -> Result<(), Denied> {
        if !id.eq_ignore_ascii_case("consul") || name == id {
            return Ok(());
        }
        self.require(Resource::Service.write("consul")).map_err(|denied| explained(denied, id))
    }
}

fn explained(denied: Denied, id: &str) -> Denied {
    let Denied::Permission(why) = denied else { return denied };
    Denied::Permission(format!(
        "{why}, which the reserved ID {:?} needs: choose another ID",
        uwasa_core::text::start(id, 200)
    ))
}
