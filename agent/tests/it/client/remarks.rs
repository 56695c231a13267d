//! What is said on standard error where Serf says nothing.

use std::process::Command;

use crate::client::fake::{Frame, player};
use crate::client::support::serf;
use crate::client::watch::{answer, request};

/// Standard output, standard error and whether it succeeded.
fn said(command: &mut Command) -> (String, String, bool) {
    let output = command.output().expect("the program starts");
    let [stdout, stderr] =
        [output.stdout, output.stderr].map(|text| String::from_utf8(text).expect("UTF-8"));
    (stdout, stderr, output.status.success())
}

/// The handshake, and the first byte of whatever is asked then.
fn greeted() -> Vec<Frame> {
    vec![request(34), answer(b"\x82\xa5Error\xa0\xa3Seq\x01"), request(1)]
}

#[test]
fn a_second_answer_of_a_member_is_told_though_json_has_room_for_one() {
    let header = b"\x82\xa5Error\xa0\xa3Seq\x02";
    let record = |rest: &[u8]| answer(&[&header[..], rest].concat());
    let response = |payload: &[u8]| {
        record(&[b"\x83\xa4Type\xa8response\xa4From\xa2n1\xa7Payload", payload].concat())
    };
    for (format, shown, remark) in [
        ("text", "Response from 'n1': one\nResponse from 'n1': two\n", ""),
        ("json", r#""n1": "two""#, "\"n1\" answered more than once. Before: \"one\"\n"),
    ] {
        let mut frames = greeted();
        let done = record(b"\x83\xa4Type\xa4done\xa4From\xa0\xa7Payload\xc0");
        frames.extend([answer(header), response(b"\xa3one"), response(b"\xa3two"), done]);
        let (addr, agent) = player(frames);
        let format = format!("-format={format}");
        let addr = addr.to_string();
        let (stdout, stderr, good) =
            said(serf().args(["query", &format, "-rpc-addr", &addr, "up"]));
        agent.join().expect("the fake agent ends");
        assert!(stdout.contains(shown) && good, "{stdout}");
        assert_eq!(stderr, remark);
    }
}
