//! The bytes that agents of each protocol level have exchanged stay readable.

use bytes::{Buf as _, Bytes};
use uwasa_consul_core::rpc::{Message, RpcRequest, RpcResponse};

const HELLO: u8 = 3;

/// The greeting and the frames of one direction of a connection.
fn messages(recorded: &'static [u8]) -> Vec<Message> {
    let mut bytes = Bytes::from_static(recorded.strip_prefix(b"uwasa-s\x01").expect("a greeting"));
    let mut all = Vec::new();
    while bytes.has_remaining() {
        let length = bytes.get_u32_le() as usize;
        let kind = if all.is_empty() { HELLO } else { bytes.get_u8() };
        all.push(Message::decode(kind, bytes.split_to(length)).unwrap().expect("a known kind"));
    }
    all
}

#[test]
fn the_frames_of_level_3_are_read() {
    let calls = messages(include_bytes!("../../../data/level-3/calls.bin"));
    let replies = messages(include_bytes!("../../../data/level-3/replies.bin"));
    assert!(
        matches!(&calls[..2], [Message::Hello(it), Message::Ping(_)] if it.datacenter == "dc1" && it.level == 3)
    );
    assert!(matches!(&replies[0], Message::Hello(it) if it.datacenter == "dc4"));
    let requests: Vec<&RpcRequest> = calls
        .iter()
        .filter_map(|it| if let Message::Call(_, it, _) = it { Some(&**it) } else { None })
        .collect();
    assert!(requests.iter().all(|it| it.datacenter() == "dc4"));
    let [.., dns @ RpcRequest::Dns(_), execute @ RpcRequest::Api(_), RpcRequest::Gossip(_)] =
        requests[..]
    else {
        panic!("{requests:?}")
    };
    for request in [dns, execute] {
        assert!(
            format!("{request:?}").contains("failover: Some("),
            "the definition travels: {request:?}"
        );
    }
    assert!(replies.iter().any(|it| matches!(it, Message::Reply(_, RpcResponse::Dns(Some(_))))));
    assert!(replies.iter().any(|it| matches!(it, Message::Pong(_))));
}

#[test]
fn the_frames_of_level_4_are_read() {
    let calls = messages(include_bytes!("../../../data/level-4/calls.bin"));
    let replies = messages(include_bytes!("../../../data/level-4/replies.bin"));
    assert!(matches!(&replies[0], Message::Hello(it) if it.level == 4));
    let looks_up = |it: &RpcRequest| {
        matches!(it.bare(), RpcRequest::Resolve(_)) && it.token().starts_with("11111111")
    };
    assert!(calls.iter().any(|it| matches!(it, Message::Call(_, request, _) if looks_up(request))));
    assert!(
        replies.iter().any(|it| matches!(it, Message::Reply(_, RpcResponse::Identity(Some(_)))))
    );
    assert!(replies.iter().any(|it| matches!(it, Message::Invalidate(_))));
}

#[test]
fn the_frames_of_level_5_are_read() {
    let calls = format!("{:?}", messages(include_bytes!("../../../data/level-5/calls.bin")));
    for part in [
        "level: 5",
        "RegisterListeners",
        "SetAutopilot",
        "Timing { interval: 3600000000000",
        "or_empty: true",
        "Usage",
        "Operator(State)",
        "has_default_wait: true",
    ] {
        assert!(calls.contains(part), "{part}");
    }
    assert!(messages(include_bytes!("../../../data/level-5/replies.bin")).len() > 6);
}

#[test]
fn the_frames_of_level_6_are_read() {
    let calls = format!("{:?}", messages(include_bytes!("../../../data/level-6/calls.bin")));
    for part in
        ["level: 6", "connect-proxy", "DestinationServiceName", "is_native: true", "ExpandedToken"]
    {
        assert!(calls.contains(part), "{part}");
    }
    assert!(messages(include_bytes!("../../../data/level-6/replies.bin")).len() > 3);
}

#[test]
fn the_frames_of_level_7_are_read() {
    let calls = format!("{:?}", messages(include_bytes!("../../../data/level-7/calls.bin")));
    for part in [
        "level: 7",
        "subject: Service(",
        "subject: Node(",
        "subject: Nodes",
        "subject: Services",
        "subject: Tree(",
        "since: Some(Cursor(",
        "Operator(Load)",
        "Pause(true)",
        "Pause(false)",
    ] {
        assert!(calls.contains(part), "{part}");
    }
    let replies = format!("{:?}", messages(include_bytes!("../../../data/level-7/replies.bin")));
    for part in ["level: 7", "misfits: [(0, Some(", "is_filtered: Some(true)", "waits: Some("] {
        assert!(replies.contains(part), "{part}");
    }
}

#[test]
fn the_frames_of_level_8_are_read() {
    let calls = format!("{:?}", messages(include_bytes!("../../../data/level-8/calls.bin")));
    for part in ["level: 8", "CaRoots", "Ca(Delete)", "builtin/service"] {
        assert!(calls.contains(part), "{part}");
    }
    assert!(messages(include_bytes!("../../../data/level-8/replies.bin")).len() > 3);
}

#[test]
fn the_frames_of_level_9_are_read() {
    let calls = format!("{:?}", messages(include_bytes!("../../../data/level-9/calls.bin")));
    for part in ["level: 9", "PutMethod", "CreateRule", "Credentials", "Logout", "DeleteMethod"] {
        assert!(calls.contains(part), "{part}");
    }
    assert!(messages(include_bytes!("../../../data/level-9/replies.bin")).len() > 10);
}
