//! The fields of the shapes as filters read them. The few with a nested structure become JSON when a filter names them.

use serde_json::json;

use super::{CheckShape, ConnectShape, InstanceShape, NodeShape, ServiceShape, WeightsShape};
use crate::filter::fields;

fields!(WeightsShape, |it| {
    "Passing" => it.passing,
    "Warning" => it.warning,
});

fields!(ConnectShape, |it| {
    "Native" if it.is_native => it.is_native,
});

fields!(NodeShape<'_>, |it| {
    "ID" => it.id,
    "Node" => it.node,
    "Address" => it.address,
    "Datacenter" => it.datacenter,
    "TaggedAddresses" => it.tagged_addresses,
    "Meta" => it.meta,
    "CreateIndex" => it.create_index,
    "ModifyIndex" => it.modify_index,
});

fields!(ServiceShape<'_>, |it| {
    "Kind" if !it.kind.is_empty() => it.kind,
    "ID" => it.id,
    "Service" => it.service,
    "Tags" => it.tags,
    "Address" => it.address,
    "TaggedAddresses" if it.tagged_addresses.is_some() => json!(it.tagged_addresses),
    "Meta" => it.meta,
    "Port" => it.port,
    "SocketPath" if !it.socket_path.is_empty() => it.socket_path,
    "Ports" if !it.ports.is_empty() => json!(it.ports),
    "Weights" => it.weights,
    "EnableTagOverride" => it.enable_tag_override,
    "Proxy" => json!(it.proxy),
    "Connect" => it.connect,
    "CreateIndex" => it.create_index,
    "ModifyIndex" => it.modify_index,
});

fields!(InstanceShape<'_>, |it| {
    "ID" => it.id,
    "Node" => it.node,
    "Address" => it.address,
    "Datacenter" => it.datacenter,
    "TaggedAddresses" => it.tagged_addresses,
    "NodeMeta" => it.node_meta,
    "ServiceKind" => it.service_kind,
    "ServiceID" => it.service_id,
    "ServiceName" => it.service_name,
    "ServiceTags" => it.service_tags,
    "ServiceAddress" => it.service_address,
    "ServiceTaggedAddresses" if it.service_tagged_addresses.is_some() => json!(it.service_tagged_addresses),
    "ServiceWeights" => it.service_weights,
    "ServiceMeta" => it.service_meta,
    "ServicePort" => it.service_port,
    "ServiceSocketPath" if !it.service_socket_path.is_empty() => it.service_socket_path,
    "ServicePorts" if !it.service_ports.is_empty() => json!(it.service_ports),
    "ServiceEnableTagOverride" => it.service_enable_tag_override,
    "ServiceProxy" => json!(it.service_proxy),
    "ServiceConnect" => it.service_connect,
    "CreateIndex" => it.create_index,
    "ModifyIndex" => it.modify_index,
});

fields!(CheckShape<'_>, |it| {
    "Node" => it.node,
    "CheckID" => it.id,
    "Name" => it.name,
    "Status" => it.status,
    "Notes" => it.notes,
    "Output" => it.output,
    "ServiceID" => it.service_id,
    "ServiceName" => it.service_name,
    "ServiceTags" => it.service_tags,
    "Type" => it.kind,
    "Interval" if !it.interval.is_empty() => it.interval,
    "Timeout" if !it.timeout.is_empty() => it.timeout,
    "CreateIndex" => it.create_index,
    "ModifyIndex" => it.modify_index,
});
