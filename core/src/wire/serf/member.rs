//! A member as a map of eleven fields, used in name conflict responses and in the agent's RPC.

use crate::wire::msgpack::{Writer, key};

/// The fields in the order of their declaration.
pub const MEMBER: [&str; 11] = [
    "Name",
    "Addr",
    "Port",
    "Tags",
    "Status",
    "ProtocolMin",
    "ProtocolMax",
    "ProtocolCur",
    "DelegateMin",
    "DelegateMax",
    "DelegateCur",
];

/// Fields that look the same in every such map. The status is a number among members and a word for clients.
#[derive(Clone, Copy, Debug)]
pub struct MemberFields<'a> {
    /// The member's name.
    pub name: &'a str,
    /// Address, 4 or 16 bytes; `None` is written as nil.
    pub addr: Option<&'a [u8]>,
    /// The gossip port.
    pub port: u16,
    /// Version bytes: protocol min, max, current; delegate min, max, current.
    pub vsn: [u8; 6],
}

/// Appends the map, its fields sorted by name as Go's encoder does. `status` writes the value of that field.
pub fn encode_member<'t>(
    writer: &mut Writer<'_>,
    member: MemberFields<'_>,
    status: impl FnOnce(&mut Writer<'_>),
    tags: impl ExactSizeIterator<Item = (&'t str, &'t str)>,
) {
    let [protocol_min, protocol_max, protocol_cur, delegate_min, delegate_max, delegate_cur] =
        member.vsn;
    writer.fixed_map(11);
    writer.literal(key!("Addr"));
    writer.bytes(member.addr);
    writer.literal(key!("DelegateCur"));
    writer.unsigned(delegate_cur.into());
    writer.literal(key!("DelegateMax"));
    writer.unsigned(delegate_max.into());
    writer.literal(key!("DelegateMin"));
    writer.unsigned(delegate_min.into());
    writer.literal(key!("Name"));
    writer.text(member.name);
    writer.literal(key!("Port"));
    writer.unsigned(member.port.into());
    writer.literal(key!("ProtocolCur"));
    writer.unsigned(protocol_cur.into());
    writer.literal(key!("ProtocolMax"));
    writer.unsigned(protocol_max.into());
    writer.literal(key!("ProtocolMin"));
    writer.unsigned(protocol_min.into());
    writer.literal(key!("Status"));
    status(writer);
    writer.literal(key!("Tags"));
    writer.map(tags.len());
    for (tag, value) in tags {
        writer.text(tag);
        writer.text(value);
    }
}
