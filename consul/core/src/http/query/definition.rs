//! The definition of a prepared query in a request body.

use uuid::Uuid;

use crate::api::{Error, InvalidQuery, PREFIX_MATCH, check_query};
use crate::entry::{PreparedQuery, QueryOptions};
use crate::fields::Fields;
use crate::http::body::{default_tenancy, unsupported};
use crate::http::{Ask, Response};

/// A request's body.
#[derive(Default)]
struct Definition {
    id: String,
    template_type: String,
    query: PreparedQuery,
    options: QueryOptions,
}

/// The query in a request's body. `id` is that of the query which it replaces.
pub(super) fn read(
    ask: &Ask<'_>,
    id: Option<Uuid>,
) -> Result<(PreparedQuery, QueryOptions), Response> {
    let mut definition = ask.fields(true, Definition::read)?;
    definition.query.id = id.unwrap_or_default();
    definition.validate(id).map_err(Error::from)?;
    Ok((definition.query, definition.options))
}

impl Definition {
    fn read(fields: &mut Fields) -> Self {
        let mut this = Self { id: fields.text_or_empty("id"), ..Self::default() };
        this.query.name = fields.text_or_empty("name");
        // In the form that is compared when the session ends.
        let session = fields.text_or_empty("session");
        this.query.session = session.parse().map_or(session, |id: Uuid| id.to_string());
        this.options.token = fields.text_or_empty("token");
        // A query that was read can be written back.
        fields.take("create_index");
        fields.take("modify_index");
        fields.inner("template", |template| {
            this.template_type = template.text_or_empty("type");
            this.options.is_template = !this.template_type.is_empty();
            this.options.regexp = template.text_or_empty("regexp");
            this.options.remove_empty_tags = template.boolean("remove_empty_tags") == Some(true);
        });
        fields.inner("service", |service| this.read_service(service));
        this.query.ttl = fields.inner("dns", |dns| dns.text_or_empty("ttl")).unwrap_or_default();
        this
    }

    fn read_service(&mut self, fields: &mut Fields) {
        let query = &mut self.query;
        query.service = fields.text_or_empty("service");
        query.only_passing = fields.boolean("only_passing") == Some(true);
        query.near = fields.text_or_empty("near");
        query.tags = fields.texts("tags");
        query.node_meta = fields.map("node_meta");
        query.service_meta = fields.map("service_meta");
        self.options.ignore_check_ids = fields.texts("ignore_check_ids");
        fields.inner("failover", |failover| {
            query.nearest = failover.integer("nearest_n").unwrap_or(0);
            query.datacenters = failover.texts("datacenters");
            unsupported(failover, "Targets", "use Failover.Datacenters");
        });
        default_tenancy(fields);
        unsupported(fields, "Connect", "there is no service mesh");
        unsupported(fields, "Peer", "there is no cluster peering");
    }

    fn validate(&self, replaced: Option<Uuid>) -> Result<(), InvalidQuery> {
        let Self { id, template_type, query, options } = self;
        if !matches!(template_type.as_str(), "" | PREFIX_MATCH) {
            return Err(InvalidQuery::TemplateType(template_type.clone()));
        }
        check_query(query, options)?;
        if !id.is_empty() && replaced.is_none_or(|replaced| id.parse() != Ok(replaced)) {
            return Err(InvalidQuery::Id(id.clone()));
        }
        Ok(())
    }
}
