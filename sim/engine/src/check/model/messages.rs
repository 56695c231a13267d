//! docs/protocol.md, "Application messages".

use std::net::SocketAddr;

use bytes::Bytes;

use super::Verdict;
use super::step::Step;

/// A user message of the type 85.
const HEAD: [u8; 2] = [8, 85];

fn encode(from: &str, to: &str, payload: &[u8]) -> Vec<u8> {
    let len = |name: &str| u8::try_from(name.len()).unwrap_or(u8::MAX);
    let [from, to] = [from, to].map(|it| [&[len(it)], it.as_bytes()].concat());
    [&HEAD[..], &from, &to, payload].concat()
}

fn receiver(message: &[u8]) -> Option<&[u8]> {
    let (len, rest) = message.strip_prefix(&HEAD)?.split_first()?;
    let (from, rest) = rest.split_at_checked(usize::from(*len))?;
    let (len, rest) = str::from_utf8(from).ok().and(rest.split_first())?;
    rest.get(..usize::from(*len))
}

/// The application has sent a message to the member with this name and address.
pub(super) fn check_sent(
    (to, addr): (&str, SocketAddr),
    payload: &[u8],
    step: &mut Step<'_>,
) -> Verdict {
    let message = encode(step.name(step.node.id()), to, payload);
    let sent =
        step.outputs.datagrams.iter_mut().find(|it| it.to == addr && it.messages[0] == message);
    ensure!(sent.is_some(), "does not send its application's message to {to} as it should");
    sent.into_iter().for_each(|it| it.explained = 1);
    Ok(())
}

/// The application gets the messages of a datagram that name this node, and no others.
pub(super) fn check_received(messages: &[Bytes], step: &Step<'_>) -> Verdict {
    let me = step.name(step.node.id());
    let expected = messages.iter().filter(|it| receiver(it) == Some(me.as_bytes()));
    let found = step.outputs.messages.iter().map(|(from, payload)| encode(from, me, payload));
    ensure!(
        expected.cloned().eq(found),
        "gives its application other messages than were sent to it"
    );
    Ok(())
}
