//! Arbitrary bytes are either decoded or rejected, with bounded depth and sizes.

use levada_kinesis::codec::Action;
use levada_wire::protocol::cbor::DEPTH_MAX;
use levada_wire::protocol::encode_error;
use proptest::prelude::*;

use super::{CBOR, JSON, incoming, unhex};
use crate::codecs::support::Call;

fn exercise(action: &str, content_type: &'static str, body: Vec<u8>) {
    let incoming = incoming(action, content_type, body);
    match incoming.call {
        Ok(Call::Kinesis(request)) => {
            let _ = request.validate();
            let _ = request.stream();
        }
        Ok(other) => panic!("{other:?}"),
        Err(e) => {
            let encoded = encode_error(&e, incoming.protocol, incoming.service, "id");
            assert!(!encoded.body.is_empty());
        }
    }
}

/// The bodies that the SDKs wrote, with their actions.
fn good_bodies() -> Vec<(String, Vec<u8>)> {
    let cases: Vec<serde_json::Value> =
        serde_json::from_str(include_str!("../data/kinesis/requests.json")).unwrap();
    let body = |case: &serde_json::Value| {
        let action = case["action"].as_str()?.to_owned();
        Some((action, unhex(case["cbor"].as_str()?)))
    };
    cases.iter().filter_map(body).collect()
}

#[test]
fn truncated_body_is_rejected() {
    for (action, body) in good_bodies() {
        for len in 0..body.len() {
            let cut = incoming(&action, CBOR, body[..len].to_vec());
            assert!(cut.call.is_err(), "{action} after {len} bytes");
        }
        let mut longer = body.clone();
        longer.push(0xf6);
        assert!(incoming(&action, CBOR, longer).call.is_err(), "{action}");
    }
}

#[test]
fn nesting_depth_is_limited() {
    // {"x": [[[...]]]}, within the limit, beyond it and far beyond it.
    let nested = |depth: usize| {
        let mut body = unhex("a16178");
        body.extend(std::iter::repeat_n(0x81, depth - 1));
        body.push(0xf6);
        body
    };
    assert!(
        incoming("ListStreams", CBOR, nested(DEPTH_MAX - 1))
            .call
            .is_ok()
    );
    for depth in [DEPTH_MAX + 1, 200, 1_000_000] {
        assert!(incoming("ListStreams", CBOR, nested(depth)).call.is_err());
    }
    let mut tags = unhex("a16178");
    tags.extend(std::iter::repeat_n(0xc1, 1_000_000));
    tags.push(0x00);
    assert!(incoming("ListStreams", CBOR, tags).call.is_err());
}

/// A decoder that trusted these lengths would also fail to allocate them, and abort the test.
#[test]
fn length_prefix_that_exceeds_the_body_is_rejected() {
    let assert_rejected = |action: &str, hex: &str| {
        let decoded = incoming(action, CBOR, unhex(hex)).call;
        assert!(decoded.is_err(), "{action} accepted {hex}");
    };
    for claim in [
        "5b7fffffffffffffff",
        "7b7fffffffffffffff",
        "9b7fffffffffffffff",
        "bb7fffffffffffffff",
        "5bffffffffffffffff",
        "9affffffff",
    ] {
        assert_rejected("PutRecord", claim);
        // As the value of "Data", of "Records", of "StreamName".
        for member in ["6444617461", "675265636f726473", "6a53747265616d4e616d65"] {
            for action in ["PutRecord", "PutRecords"] {
                assert_rejected(action, &format!("a1{member}{claim}"));
            }
        }
    }
}

#[test]
fn lists_and_maps_are_bounded() {
    let records = |n: usize| {
        let mut body = unhex("bf675265636f7264739f");
        body.extend(std::iter::repeat_n(0xa0, n));
        body.extend(unhex("ffff"));
        incoming("PutRecords", CBOR, body).call
    };
    assert!(records(1_024).is_ok());
    let error = records(1_025).unwrap_err();
    assert_eq!(error.message, "A list in the request has too many items.");
}

fn any_action() -> impl Strategy<Value = &'static str> {
    (0..Action::ALL.len()).prop_map(|n| Action::ALL[n].name())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_024))]

    #[test]
    fn random_bytes_never_panic(action in any_action(), body in prop::collection::vec(any::<u8>(), 0..256)) {
        exercise(action, CBOR, body.clone());
        exercise(action, JSON, body);
    }

    #[test]
    fn mutated_body_never_panics(
        which in any::<prop::sample::Index>(),
        at in any::<prop::sample::Index>(),
        byte in any::<u8>(),
        other in any_action(),
    ) {
        let bodies = good_bodies();
        let (action, mut body) = bodies[which.index(bodies.len())].clone();
        let at = at.index(body.len());
        body[at] = byte;
        exercise(&action, CBOR, body.clone());
        exercise(other, CBOR, body);
    }
}
