//! The fields that filters may select, for each kind of response.

/// The type of a field.
#[derive(Debug)]
pub enum Kind {
    /// A string.
    Text,
    /// A number.
    Number,
    /// A boolean.
    Bool,
    /// A list. Selectors may reach into its elements.
    List(&'static Self),
    /// A map whose keys users choose.
    Map(&'static Self),
    /// An object with fixed fields.
    Object(&'static [(&'static str, Self)]),
}

const TEXTS: Kind = Kind::Map(&Kind::Text);
const WORDS: Kind = Kind::List(&Kind::Text);
const WEIGHTS: Kind = Kind::Object(&[("Passing", Kind::Number), ("Warning", Kind::Number)]);
const ADDRESSES: Kind =
    Kind::Map(&Kind::Object(&[("Address", Kind::Text), ("Port", Kind::Number)]));
const PORTS: Kind = Kind::List(&Kind::Object(&[
    ("Name", Kind::Text),
    ("Port", Kind::Number),
    ("Default", Kind::Bool),
]));
const CONNECT: Kind = Kind::Object(&[("Native", Kind::Bool)]);
const GATEWAY: Kind = Kind::Object(&[("Mode", Kind::Text)]);
const UPSTREAM: Kind = Kind::Object(&[
    ("DestinationType", Kind::Text),
    ("DestinationNamespace", Kind::Text),
    ("DestinationPartition", Kind::Text),
    ("DestinationPeer", Kind::Text),
    ("DestinationName", Kind::Text),
    ("Datacenter", Kind::Text),
    ("LocalBindAddress", Kind::Text),
    ("LocalBindSocketPath", Kind::Text),
    ("LocalBindSocketMode", Kind::Text),
    ("LocalBindPort", Kind::Number),
    ("MeshGateway", GATEWAY),
]);
const EXPOSED: Kind = Kind::Object(&[
    ("ListenerPort", Kind::Number),
    ("Path", Kind::Text),
    ("LocalPathPort", Kind::Number),
    ("Protocol", Kind::Text),
]);
const PROXY: Kind = Kind::Object(&[
    ("DestinationServiceName", Kind::Text),
    ("DestinationServiceID", Kind::Text),
    ("LocalServiceAddress", Kind::Text),
    ("LocalServicePort", Kind::Number),
    ("LocalServiceSocketPath", Kind::Text),
    ("Mode", Kind::Text),
    (
        "TransparentProxy",
        Kind::Object(&[("OutboundListenerPort", Kind::Number), ("DialedDirectly", Kind::Bool)]),
    ),
    ("Upstreams", Kind::List(&UPSTREAM)),
    ("MeshGateway", GATEWAY),
    ("Expose", Kind::Object(&[("Checks", Kind::Bool), ("Paths", Kind::List(&EXPOSED))])),
]);

/// A service of `/v1/agent/services`.
pub const AGENT_SERVICE: Kind = Kind::Object(&[
    ("Kind", Kind::Text),
    ("ID", Kind::Text),
    ("Service", Kind::Text),
    ("Tags", WORDS),
    ("Meta", TEXTS),
    ("Port", Kind::Number),
    ("Address", Kind::Text),
    ("TaggedAddresses", ADDRESSES),
    ("SocketPath", Kind::Text),
    ("Ports", PORTS),
    ("Weights", WEIGHTS),
    ("EnableTagOverride", Kind::Bool),
    ("Proxy", PROXY),
    ("Connect", CONNECT),
    ("CreateIndex", Kind::Number),
    ("ModifyIndex", Kind::Number),
]);

/// A check, wherever it is shown.
pub const CHECK: Kind = Kind::Object(&[
    ("Node", Kind::Text),
    ("CheckID", Kind::Text),
    ("Name", Kind::Text),
    ("Status", Kind::Text),
    ("Notes", Kind::Text),
    ("Output", Kind::Text),
    ("ServiceID", Kind::Text),
    ("ServiceName", Kind::Text),
    ("ServiceTags", WORDS),
    ("Type", Kind::Text),
    ("Interval", Kind::Text),
    ("Timeout", Kind::Text),
    ("CreateIndex", Kind::Number),
    ("ModifyIndex", Kind::Number),
]);

/// A node of `/v1/catalog/nodes`.
pub const NODE: Kind = Kind::Object(&[
    ("ID", Kind::Text),
    ("Node", Kind::Text),
    ("Address", Kind::Text),
    ("Datacenter", Kind::Text),
    ("TaggedAddresses", TEXTS),
    ("Meta", TEXTS),
    ("CreateIndex", Kind::Number),
    ("ModifyIndex", Kind::Number),
]);

/// An instance of `/v1/catalog/service/`.
pub const INSTANCE: Kind = Kind::Object(&[
    ("ID", Kind::Text),
    ("Node", Kind::Text),
    ("Address", Kind::Text),
    ("Datacenter", Kind::Text),
    ("TaggedAddresses", TEXTS),
    ("NodeMeta", TEXTS),
    ("ServiceKind", Kind::Text),
    ("ServiceID", Kind::Text),
    ("ServiceName", Kind::Text),
    ("ServiceTags", WORDS),
    ("ServiceAddress", Kind::Text),
    ("ServiceTaggedAddresses", ADDRESSES),
    ("ServiceWeights", WEIGHTS),
    ("ServiceMeta", TEXTS),
    ("ServicePort", Kind::Number),
    ("ServiceSocketPath", Kind::Text),
    ("ServicePorts", PORTS),
    ("ServiceEnableTagOverride", Kind::Bool),
    ("ServiceProxy", PROXY),
    ("ServiceConnect", CONNECT),
    ("CreateIndex", Kind::Number),
    ("ModifyIndex", Kind::Number),
]);

/// An instance of `/v1/health/service/`.
pub const HEALTH: Kind =
    Kind::Object(&[("Node", NODE), ("Service", AGENT_SERVICE), ("Checks", Kind::List(&CHECK))]);

/// A member of `/v1/agent/members`.
pub const MEMBER: Kind = Kind::Object(&[
    ("Name", Kind::Text),
    ("Addr", Kind::Text),
    ("Port", Kind::Number),
    ("Tags", TEXTS),
    ("Status", Kind::Number),
    ("ProtocolMin", Kind::Number),
    ("ProtocolMax", Kind::Number),
    ("ProtocolCur", Kind::Number),
    ("DelegateMin", Kind::Number),
    ("DelegateMax", Kind::Number),
    ("DelegateCur", Kind::Number),
]);
