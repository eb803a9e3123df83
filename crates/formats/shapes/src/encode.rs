//! Writes a [`Value`] as a response in each protocol, or as stored JSON.

use std::borrow::Cow;

use ciborium::tag::Required;
use levada_wire::protocol::xml::{XmlTimestamp, XmlWriter};
use levada_wire::{Encoded, Protocol};
use serde::{Serialize, Serializer};

use crate::schema::{Location, Operation};
use crate::value::{Entries, Value, position};

/// The CBOR tag of a time in epoch seconds.
const TAG_EPOCH: u64 = 1;
const NO_CONTENT: u16 = 204;

/// Encodes the output of `operation`.
pub fn encode(
    operation: &Operation,
    output: Value,
    protocol: Protocol,
    request_id: &str,
) -> Encoded {
    let members = output.into_entries().unwrap_or_default();
    match protocol {
        Protocol::RestJson => rest(operation, members),
        Protocol::Query | Protocol::QueryJson => {
            Encoded::ok(protocol, query(operation, members, protocol, request_id))
        }
        _ => Encoded::ok(protocol, document(members, protocol)),
    }
}

fn document(members: Entries, protocol: Protocol) -> Vec<u8> {
    let document = Document(&Value::Structure(members), protocol);
    let mut body = Vec::with_capacity(256);
    let is_written = match protocol {
        Protocol::Cbor11 | Protocol::RpcCbor => ciborium::into_writer(&document, &mut body).is_ok(),
        _ => serde_json::to_writer(&mut body, &document).is_ok(),
    };
    debug_assert!(
        is_written,
        "keys are strings, and a Vec accepts every write"
    );
    body
}

fn rest(operation: &Operation, mut members: Entries) -> Encoded {
    let mut response = Encoded::ok(Protocol::RestJson, Vec::new());
    response.status = operation.status;
    let Some(bindings) = operation.output else {
        return response;
    };
    for (name, location) in bindings {
        let Some(at) = position(&members, name) else {
            continue;
        };
        match (*location, members.remove(at).1) {
            (Location::Payload, Value::Blob(bytes)) => response.body = bytes,
            (Location::Status, Value::Integer(status)) => {
                response.status = u16::try_from(status).unwrap_or(operation.status);
            }
            (Location::Header(name), value) => {
                response.headers.push((name, text(&value).into_owned()))
            }
            _ => {}
        }
    }
    let has_payload = bindings
        .iter()
        .any(|(_, location)| *location == Location::Payload);
    if !has_payload && response.status != NO_CONTENT {
        response.body = document(members, Protocol::RestJson).into();
    }
    response
}

fn query(operation: &Operation, members: Entries, protocol: Protocol, request_id: &str) -> Vec<u8> {
    let mut parts = Entries::new();
    if operation.output.is_some() {
        parts.push((
            format!("{}Result", operation.name).into(),
            Value::Structure(members),
        ));
    }
    let metadata = vec![("RequestId".into(), Value::String(request_id.to_owned()))];
    parts.push(("ResponseMetadata".into(), Value::Structure(metadata)));
    let root = format!("{}Response", operation.name);
    if protocol == Protocol::QueryJson {
        return document(vec![(root.into(), Value::Structure(parts))], protocol);
    }
    let mut body = Vec::with_capacity(512);
    XmlWriter::new(&mut body).document(&root, operation.xmlns, |xml| {
        parts
            .iter()
            .for_each(|(name, part)| write_xml(xml, name, part));
    });
    body
}

fn write_xml(xml: &mut XmlWriter<'_>, name: &str, value: &Value) {
    match value {
        Value::List(items) => {
            xml.open(name);
            items.iter().for_each(|item| write_xml(xml, "member", item));
        }
        Value::Structure(members) => {
            xml.open(name);
            members
                .iter()
                .for_each(|(name, member)| write_xml(xml, name, member));
        }
        Value::Map(entries) => {
            xml.open(name);
            for (key, value) in entries {
                xml.open("entry");
                xml.text_element("key", key);
                write_xml(xml, "value", value);
                xml.close("entry");
            }
        }
        scalar => return xml.text_element(name, &text(scalar)),
    }
    xml.close(name);
}

/// The text form of a scalar.
fn text(value: &Value) -> Cow<'_, str> {
    match value {
        Value::String(text) => text.into(),
        Value::Boolean(flag) => flag.to_string().into(),
        Value::Integer(number) => number.to_string().into(),
        Value::Double(f64::INFINITY) => "Infinity".into(),
        Value::Double(f64::NEG_INFINITY) => "-Infinity".into(),
        Value::Double(number) => format!("{number:?}").into(),
        Value::Blob(bytes) => base64_simd::STANDARD.encode_to_string(bytes).into(),
        Value::Timestamp(time) => XmlTimestamp(time.as_millis()).to_string().into(),
        Value::Null | Value::List(_) | Value::Map(_) | Value::Structure(_) => "".into(),
    }
}

/// A value in the JSON or CBOR form of a protocol.
struct Document<'a>(&'a Value, Protocol);

impl Serialize for Document<'_> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        let Self(value, protocol) = *self;
        let is_cbor = matches!(protocol, Protocol::Cbor11 | Protocol::RpcCbor);
        match value {
            Value::Null => out.serialize_none(),
            Value::Boolean(flag) => out.serialize_bool(*flag),
            Value::Integer(number) => out.serialize_i64(*number),
            Value::Double(number) if is_cbor || number.is_finite() => out.serialize_f64(*number),
            Value::Blob(bytes) if is_cbor => out.serialize_bytes(bytes),
            Value::Timestamp(time) if protocol != Protocol::QueryJson => {
                let seconds = time.as_millis() as f64 / 1_000.0;
                if is_cbor {
                    Required::<f64, TAG_EPOCH>(seconds).serialize(out)
                } else {
                    out.serialize_f64(seconds)
                }
            }
            Value::List(items) => out.collect_seq(items.iter().map(|item| Self(item, protocol))),
            Value::Map(entries) | Value::Structure(entries) => out.collect_map(
                entries
                    .iter()
                    .map(|(key, value)| (key, Self(value, protocol))),
            ),
            scalar => out.serialize_str(&text(scalar)),
        }
    }
}

/// AWS's JSON form: blobs in base64, timestamps in epoch seconds.
impl Serialize for Value {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        Document(self, Protocol::Json11).serialize(out)
    }
}
