//! Against what `rmp_serde` writes and reads.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Reader, from_slice};

#[derive(PartialEq, Debug, Serialize, Deserialize)]
enum Any {
    Unit,
    Nested(Box<Self>),
    Numbers(u64, i64, u128, f32, f64),
    Struct { text: String, bytes: Bytes, maybe: Option<bool>, map: BTreeMap<u32, ()> },
    Std(Duration, SocketAddr),
    List(Vec<Self>),
}

fn sample(length: u32) -> Any {
    let text = "a".repeat(length as usize);
    let map = (0..length).map(|key| (key, ())).collect();
    let mut all = vec![
        Any::Nested(Box::new(Any::Unit)),
        Any::Struct { bytes: text.clone().into(), text, maybe: (length > 0).then_some(true), map },
        Any::Std(Duration::new(1, 2), "[::1]:80".parse().unwrap()),
        Any::List((0..length).map(|_| Any::Unit).collect()),
    ];
    all.extend([0, 7, 15, 31, 63].map(|n| Any::Numbers(1 << n, -1 << n, 4 << n, 0.1, -0.1)));
    Any::List(all)
}

fn streamed(mut bytes: &[u8]) -> Option<Any> {
    Any::deserialize(&mut Reader::streaming(&mut bytes, 100)).ok()
}

#[test]
fn every_kind_and_length_is_read_with_and_without_names() {
    for value in [0, 1, 40, 300, 70_000].map(sample) {
        for bytes in [rmp_serde::to_vec(&value).unwrap(), rmp_serde::to_vec_named(&value).unwrap()]
        {
            assert_eq!(from_slice::<Any>(&bytes).unwrap(), value);
            assert_eq!(streamed(&bytes).unwrap(), value);
        }
    }
}

#[test]
fn damaged_input_is_refused_or_read_as_rmp_serde_reads_it() {
    let bytes = rmp_serde::to_vec_named(&sample(2)).unwrap();
    for at in 0..bytes.len() {
        assert!(from_slice::<Any>(&bytes[..at]).is_err() && streamed(&bytes[..at]).is_none());
        for byte in (0xc0..=0xe0).chain([0, 0x81, 0x91, 0xa1]) {
            let mut bytes = bytes.clone();
            bytes[at] = byte;
            let ours = from_slice::<Any>(&bytes).ok();
            assert_eq!(ours, streamed(&bytes));
            assert!(ours.is_none() || ours == rmp_serde::from_slice(&bytes).ok(), "{at} {byte:x}");
        }
    }
}

#[test]
fn a_field_may_be_unknown_or_change_between_bytes_and_an_array() {
    #[derive(Serialize, Deserialize)]
    struct Row<A, B> {
        a: A,
        b: B,
    }
    let row = Row { a: sample(40), b: (vec![200_u8], Bytes::from_static(b"\xc0\xff")) };
    let bytes = rmp_serde::to_vec_named(&row).unwrap();
    let read: Row<serde::de::IgnoredAny, (Bytes, Vec<u8>)> = from_slice(&bytes).unwrap();
    assert_eq!(read.b, (Bytes::from_static(&[200]), vec![0xc0, 0xff]));
}

#[test]
fn deep_nesting_does_not_overflow_the_stack() {
    for level in [&b"\x81\xa6Nested"[..], b"\x81\xa4List\x91"] {
        let error = from_slice::<Any>(&level.repeat(100_000)).unwrap_err();
        assert_eq!(error.to_string(), "depth limit exceeded");
    }
}
