//! Tests the runtime through the code generated from `fixture/model.toml`.

#[path = "fixture/generated/shapes.rs"]
mod shapes;

use http::{HeaderMap, Method};
use levada_shapes::{Bytes, Convert, Source, Timestamp, parse_timestamp};
use levada_wire::Protocol::{self, Json11, Query, QueryJson, RestJson, RpcCbor};
use levada_wire::{AwsError, Fault};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};
use shapes::{Action, Color, ErrorKind, Item, ItemUpdate, Request, Response, RunResponse};

fn decode(
    action: Action,
    protocol: Protocol,
    uri: &str,
    body: impl Into<Bytes>,
) -> Result<Request, AwsError> {
    let mut headers = HeaderMap::new();
    headers.insert("x-color", "DARK_BLUE".parse().unwrap());
    let source = Source {
        protocol,
        uri: &uri.parse().unwrap(),
        headers: &headers,
        body: &body.into(),
        form: None,
    };
    Request::decode(action, source)
}

fn put(protocol: Protocol, body: impl Into<Bytes>) -> Result<Item, AwsError> {
    match decode(Action::Put, protocol, "/", body)? {
        Request::Put(item) => Ok(item),
        other => panic!("decoded {other:?}"),
    }
}

fn put_with(member: &str, value: Value) -> Result<Item, AwsError> {
    put(Json11, json!({"Name": "a", member: value}).to_string())
}

fn stored(row: Value) -> Item {
    serde_json::from_value(row).unwrap()
}

#[test]
fn violations_use_aws_wording() {
    let pattern = r"Member must satisfy regular expression pattern: (?!^[0-9]+$)[\w-.]+";
    let length = |max| format!("Member must have length less than or equal to {max}");
    let name = format!(
        "[{}, Member must have length greater than or equal to 1, {pattern}]",
        length(8)
    );
    #[rustfmt::skip]
    let cases = [
        ("Name", json!(null), "null at 'name'", "Member must not be null"),
        ("Name", json!("12"), "'12' at 'name'", pattern),
        ("Name", json!("aé"), "'aé' at 'name'", pattern),
        ("Count", json!(0), "'0' at 'count'", "Member must have value greater than or equal to 1"),
        ("Count", json!(1_u64 << 32), "'4294967296' at 'count'", "Member must have value less than or equal to 2147483647"),
        ("Ratio", json!("NaN"), "'NaN' at 'ratio'", "Member must be a finite number"),
        ("Hint", json!("red"), "'red' at 'hint'", "Member must satisfy enum value set: [RED, DARK_BLUE]"),
        ("Data", json!("AAAAAAAAAAAA"), "at 'data'", &length(8)),
        ("Parts", json!([{"Color": "RED"}, {}]), "null at 'parts.2.member.color'", "Member must not be null"),
        ("Aliases", json!(["a", "?"]), "'[a, ?]' at 'aliases'", &format!("Member must satisfy constraint: {name}")),
        ("Secrets", json!(["password"]), "at 'secrets'", &format!("Member must satisfy constraint: [{}]", length(6))),
        ("Weights", json!({"?": 0.5}), "'{?=0.5}' at 'weights'", &format!("Map keys must satisfy constraint: {name}")),
        ("Weights", json!({"a": 2}), "'{a=2.0}' at 'weights'", "Map value must satisfy constraint: [Member must have value \
            less than or equal to 1.0, Member must have value greater than or equal to 0.0, Member must not be null]"),
    ];
    for (member, value, subject, rule) in cases {
        let message = format!(
            "1 validation error detected: Value {subject} failed to satisfy constraint: {rule}"
        );
        assert_eq!(
            put_with(member, value),
            Err(ErrorKind::Validation.error(message))
        );
    }
}

#[test]
fn parameter_wording_reports_the_first_violation() {
    let error = |form: &'static str| decode(Action::Report, Query, "/", form).unwrap_err();
    assert_eq!(
        error("Count=0"),
        ErrorKind::Missing.error("The parameter Name is required.")
    );
    assert_eq!(
        error("Name=abcdefghi").message,
        "The parameter Name must be between 1 and 8 characters long."
    );
    assert_eq!(
        error("Name=a&Aliases.member.1=7").message,
        "The value 7 for parameter Aliases.member.1 is invalid."
    );
}

#[test]
fn wrong_types_are_rejected() {
    let wrong = json!({
        "Name": 1, "Count": 1.5, "Enabled": "true", "Ratio": "1", "Data": "?", "Time": "noon",
        "Aliases": [null], "Weights": [], "Main": "a", "Parts": {}, "Network": false,
    });
    for (member, value) in wrong.as_object().unwrap() {
        assert_eq!(
            put_with(member, value.clone()).unwrap_err().query_code,
            "MalformedInput",
            "{member}"
        );
    }
    for form in [
        "Count=x",
        "Count.A=1",
        "Main=x",
        "Parts.member.1=x",
        "Aliases.member.1.A=x",
        "Weights.A=1",
    ] {
        assert_eq!(
            put(Query, format!("Name=a&{form}")).unwrap_err().query_code,
            "MalformedInput",
            "{form}"
        );
    }
}

#[test]
fn unimplemented_members_and_actions_are_named() {
    let message = "Network is not supported. There are no networks.";
    assert_eq!(
        put_with("Network", json!({"Size": 1})).unwrap_err().message,
        message
    );
    assert_eq!(
        put(Query, "Name=a&Network.Size=1").unwrap_err().message,
        message
    );
    assert!(put_with("Network", json!({"Enabled": false, "Ids": []})).is_ok());
    assert_eq!(
        decode(Action::Export, Json11, "/", "").unwrap_err().message,
        "Export is not supported. Use Put."
    );
}

#[test]
fn a_repeated_member_cannot_bypass_validation() {
    assert_eq!(
        put(Json11, r#"{"Name": "?", "Name": "a"}"#).unwrap().name,
        "a"
    );
    assert!(put(Json11, r#"{"Name": "a", "Name": "?"}"#).is_err());
}

#[test]
fn trees_and_errors_are_bounded() {
    let body = json!({"Name": "€".repeat(20_000), "Parts": vec![json!({}); 100]});
    let message = put(Json11, body.to_string()).unwrap_err().message;
    assert!(message.starts_with("10 validation errors") && message.len() < 10_000);

    let wide = put_with("Parts", vec![json!({}); 60_000].into());
    assert!(wide.unwrap_err().message.contains("too many"));
    let wide = [b"\xa1\x61A\x9f", &[0xa0; 60_000][..], b"\xff"].concat();
    assert!(put(RpcCbor, wide).unwrap_err().message.contains("too many"));

    assert!(put(Json11, r#"{"A":"#.repeat(50_000)).is_err());
    for nested in [0x81, 0xc1] {
        assert!(put(RpcCbor, [b"\xa1\x61A", &[nested; 50_000][..]].concat()).is_err());
    }
}

#[test]
fn query_requests_get_xml_or_json_responses() {
    let form = "Name=a&Enabled=True&Data=aGk&Time=1.5&Aliases=&Weights.entry.1.key=k&Weights.entry.1.value=1\
        &Parts.member.1.Color=RED&Parts.member.1.Size=-2";
    let response = Response::Put(put(Query, form).unwrap());
    let xml = "<?xml version=\"1.0\"?><PutResponse xmlns=\"\"><PutResult><Name>a</Name><Enabled>true</Enabled>\
        <Data>aGk=</Data><Time>1970-01-01T00:00:01.500Z</Time><Aliases/>\
        <Weights><entry><key>k</key><value>1.0</value></entry></Weights>\
        <Parts><member><Color>RED</Color><Size>-2</Size></member></Parts></PutResult>\
        <ResponseMetadata><RequestId>id</RequestId></ResponseMetadata></PutResponse>";
    assert_eq!(response.encode(Query, "id").body, xml);
    let json = r#"{"ReportResponse":{"ResponseMetadata":{"RequestId":"id"}}}"#;
    assert_eq!(Response::Report(()).encode(QueryJson, "id").body, json);
}

#[test]
fn the_most_specific_route_wins() {
    for (method, uri, action) in [
        (Method::PUT, "/2024-12-31/items/", Some(Action::Put)),
        (Method::PUT, "/000000000000/items", None),
        (Method::POST, "/items/a", Some(Action::Update)),
        (Method::POST, "/items/a?x=1&mode=run", Some(Action::Run)),
        (Method::POST, "/items/export", Some(Action::Export)),
        (Method::POST, "/items/a/b", None),
        (Method::GET, "/items/a", None),
    ] {
        assert_eq!(
            Action::route(&method, &uri.parse().unwrap()),
            action,
            "{uri}"
        );
    }
}

#[test]
fn rest_members_come_only_from_their_location() {
    let update = |uri| match decode(
        Action::Update,
        RestJson,
        uri,
        r#"{"Name": "z", "Aliases": ["z"]}"#,
    ) {
        Ok(Request::Update(update)) => json!(update),
        other => panic!("decoded {other:?}"),
    };
    assert_eq!(update("/items/a%3Ab"), json!({"Name": "a:b"}));
    assert_eq!(
        update("/items/a?alias=b&alias=c"),
        json!({"Name": "a", "Aliases": ["b", "c"]})
    );
}

#[test]
fn payloads_pass_through_without_a_copy() {
    let body = Bytes::from_static(b"not JSON");
    let Ok(Request::Run(request)) = decode(Action::Run, RestJson, "/items/a", body.clone()) else {
        panic!("failed to decode");
    };
    assert_eq!(request.color, Some(Color::DarkBlue));
    let output = RunResponse {
        status: Some(202),
        color: request.color,
        payload: request.payload,
    };
    let response = Response::Run(output).encode(RestJson, "");
    assert_eq!(
        (response.status, response.body.as_ptr()),
        (202, body.as_ptr())
    );
    assert_eq!(response.headers, [("x-color", "DARK_BLUE".to_owned())]);
}

#[test]
fn malformed_stored_members_are_coerced_or_dropped() {
    let row = json!({
        "Name": 123456789, "Count": "0", "Enabled": "true", "Main": "a", "Weights": {"a": [], "b": 7},
        "Parts": [{"Color": "GREEN"}, 1, {"Color": "DARK_BLUE", "Size": {}}],
    });
    let expected = json!({
        "Name": "123456789", "Count": 0, "Enabled": true, "Weights": {"b": 7.0}, "Parts": [{"Color": "DARK_BLUE"}],
    });
    assert_eq!(json!(stored(row)), expected);
    assert_eq!(
        levada_shapes::lenient::<_, Option<Color>>(json!("GREEN")).unwrap(),
        None
    );
}

#[test]
fn updates_merge_structures_and_replace_maps() {
    let mut item =
        stored(json!({"Name": "a", "Main": {"Color": "RED", "Size": 1}, "Weights": {"a": 0.5}}));
    let update = json!({"Name": "b", "MainUpdate": {"Color": "DARK_BLUE"}, "Weights": {"b": 0.5}});
    serde_json::from_value::<ItemUpdate>(update)
        .unwrap()
        .merge_into(&mut item);
    assert_eq!(
        json!(item),
        json!({"Name": "a", "Main": {"Color": "DARK_BLUE", "Size": 1}, "Weights": {"b": 0.5}})
    );
}

#[test]
fn debug_output_hides_secrets() {
    let item = stored(json!({"Name": "a", "Data": "aGk=", "Secrets": ["s"]}));
    assert_eq!(
        format!("{item:?}"),
        r#"Item {"Name": "a", "Data": <2 bytes>, "Secrets": <redacted>}"#
    );
}

#[test]
fn server_errors_are_the_receivers_fault() {
    assert_eq!(ErrorKind::Busy.error("").fault, Fault::Receiver);
}

#[test]
fn timestamps_parse_in_every_client_format() {
    for (text, millis) in [
        ("1970-01-01T00:00:01.25Z", Some(1_250)),
        ("1970-01-01T01:00:01+01:00", Some(1_000)),
        ("1970-01-01T00:00-0001", Some(60_000)),
        ("1970-01-01 00:01", Some(60_000)),
        ("1970-01-02", Some(86_400_000)),
        ("-5", Some(0)),
        ("1970-13-01", None),
        ("NaN", None),
    ] {
        assert_eq!(
            parse_timestamp(text),
            millis.map(Timestamp::from_millis),
            "{text}"
        );
    }
}

fn any_json() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        any::<f64>().prop_map(Value::from),
        "RED|[a-e0-9é]{0,4}".prop_map(Value::from),
    ];
    leaf.prop_recursive(3, 16, 3, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..3).prop_map(Value::from),
            prop::collection::vec(("Color|Size", inner), 0..3).prop_map(Value::from_iter),
        ]
    })
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Default::default() })]

    #[test]
    fn valid_items_round_trip(name in "[a-z]{1,8}", ratio in -1e30..1e30, data: [u8; 5], millis in 0..1_u64 << 44) {
        let (data, time) = (Some(data.to_vec().into()), Some(Timestamp::from_millis(millis)));
        let item = Item { name, ratio: Some(ratio), data, time, ..Item::default() };
        for protocol in [Json11, RestJson, RpcCbor] {
            prop_assert_eq!(&put(protocol, Action::Put.encode(&item, protocol, "").body)?, &item);
        }
        prop_assert_eq!(stored(json!(item)), item);
    }

    #[test]
    fn request_member_is_preserved_or_rejected_and_any_stored_row_decodes(value in any_json()) {
        for member in ["Name", "Count", "Enabled", "Ratio", "Data", "Time", "Aliases", "Weights", "Main", "Parts"] {
            let row = stored(json!({"Name": "a", member: value}));
            match put_with(member, value.clone()) {
                Ok(item) => {
                    prop_assert_eq!(json!(item)[member].is_null(), value.is_null());
                    prop_assert_eq!(item, row);
                }
                Err(error) => prop_assert_eq!(error.status, 400),
            }
        }
    }
}
