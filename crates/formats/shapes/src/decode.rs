//! Collects the members of a request from its body, form, path, query and headers.
//!
//! A value of the wrong type is kept in the tree, so that the validator reports it with its path.

use bytes::Bytes;
use http::{HeaderMap, Uri};
use levada_wire::protocol::form::Form;
use levada_wire::{ApiRequest, AwsError, Protocol};
use percent_encoding::percent_decode_str;

use crate::parse;
use crate::schema::{Kind, Location, Member, Operation, Presence, Shape};
use crate::validate::validate;
use crate::value::{Value, parse_base64, parse_boolean};

/// The parts of an HTTP request that carry members.
#[derive(Clone, Copy)]
pub struct Source<'a> {
    /// The protocol that the client used.
    pub protocol: Protocol,
    /// The path and the query.
    pub uri: &'a Uri,
    /// The request headers.
    pub headers: &'a HeaderMap,
    /// The decompressed body.
    pub body: &'a Bytes,
    /// The parameters of a Query request, if they are already parsed.
    pub form: Option<&'a Form>,
}

impl<'a> From<&'a ApiRequest<'_>> for Source<'a> {
    fn from(request: &'a ApiRequest<'_>) -> Self {
        Self {
            protocol: request.protocol,
            uri: &request.head.uri,
            headers: &request.head.headers,
            body: &request.body,
            form: Some(&request.form),
        }
    }
}

impl Source<'_> {
    fn query(&self) -> &[u8] {
        self.uri.query().unwrap_or_default().as_bytes()
    }
}

/// Parses and validates the input of `operation`.
pub fn decode(operation: &Operation, source: Source<'_>) -> Result<Value, AwsError> {
    let input = operation.input;
    let value = match source.protocol {
        Protocol::Query | Protocol::QueryJson => match source.form {
            Some(form) => form_structure(input, form),
            None => form_structure(input, &Form::parse(source.query(), source.body)?),
        },
        Protocol::RestJson => rest_structure(operation, source)?,
        _ => body(operation, source)?,
    };
    validate(input, &value, operation.style)?;
    Ok(value)
}

fn body(operation: &Operation, source: Source<'_>) -> Result<Value, AwsError> {
    match source.protocol {
        _ if source.body.is_empty() => Ok(Value::Structure(Vec::new())),
        Protocol::Cbor11 | Protocol::RpcCbor => parse::cbor(source.body),
        _ => parse::json(
            source.body,
            operation.input.kind,
            operation.style.malformed_error,
        ),
    }
}

/// Parses a JSON or CBOR body without a schema, within the memory limit of a request.
pub fn parse_body(protocol: Protocol, body: &[u8]) -> Result<Value, AwsError> {
    match protocol {
        _ if body.is_empty() => Ok(Value::Structure(Vec::new())),
        Protocol::Cbor11 | Protocol::RpcCbor => parse::cbor(body),
        _ => parse::json(body, Kind::Document, |message| {
            AwsError::serialization(message)
        }),
    }
}

fn rest_structure(operation: &Operation, source: Source<'_>) -> Result<Value, AwsError> {
    let members = operation.input.members();
    let is_in_body = |member: &Member| member.location == Location::Body;
    let mut entries = if members.iter().any(is_in_body) {
        body(operation, source)?.into_entries().unwrap_or_default()
    } else {
        Vec::with_capacity(members.len())
    };
    for member in members.iter().filter(|member| !is_in_body(member)) {
        // Appended even if absent, so that the body cannot supply it.
        let value = rest_member(operation, member, source).unwrap_or_default();
        entries.push((member.name.into(), value));
    }
    Ok(Value::Structure(entries))
}

fn rest_member(operation: &Operation, member: &Member, source: Source<'_>) -> Option<Value> {
    let shape = member.shape;
    match member.location {
        Location::Payload => {
            let is_set = !source.body.is_empty() || matches!(member.presence, Presence::Required);
            is_set.then(|| Value::Blob(source.body.clone()))
        }
        Location::Label(label) => {
            let index = operation.path.split('/').position(|part| part == label)?;
            let segment = source.uri.path().split('/').nth(index)?;
            Some(scalar(
                shape,
                &percent_decode_str(segment).decode_utf8_lossy(),
            ))
        }
        Location::Header(name) => {
            let text = String::from_utf8_lossy(source.headers.get(name)?.as_bytes());
            Some(scalar(shape, text.trim()))
        }
        Location::Query(name) => {
            let mut pairs = form_urlencoded::parse(source.query()).filter(|(key, _)| key == name);
            let Kind::List(element) = shape.kind else {
                return Some(scalar(shape, &pairs.next()?.1));
            };
            let items: Vec<_> = pairs.map(|(_, text)| scalar(element, &text)).collect();
            (!items.is_empty()).then_some(Value::List(items))
        }
        Location::Body | Location::Status => None,
    }
}

fn form_structure(shape: &Shape, form: &Form) -> Value {
    let entry = |member: &Member| {
        Some((
            member.name.into(),
            form_member(member.shape, form, member.name)?,
        ))
    };
    Value::Structure(shape.members().iter().filter_map(entry).collect())
}

fn form_member(shape: &Shape, parent: &Form, name: &str) -> Option<Value> {
    let form = parent.below(name)?;
    // SDKs write an empty collection as an empty string.
    if let Some(text) = parent
        .get(name)
        .filter(|text| shape.is_scalar() || !text.is_empty())
    {
        return Some(scalar(shape, text));
    }
    let value = match shape.kind {
        Kind::Structure(_) => Some(form_structure(shape, form)),
        Kind::List(element) => form_list(element, parent, name).map(Value::List),
        Kind::Map(_, values) => {
            let entry = |form: &Form| {
                Some((
                    form.opt_text("key")?.into(),
                    form_member(values, form, "value")?,
                ))
            };
            parent
                .list(name)
                .into_iter()
                .map(entry)
                .collect::<Option<_>>()
                .map(Value::Structure)
        }
        _ => None,
    };
    // The nesting is wrong. No shape accepts a list that holds a null.
    Some(value.unwrap_or_else(|| Value::List(vec![Value::Null])))
}

/// Returns `None` if an element is a scalar where a structure is expected, or the reverse.
fn form_list(element: &Shape, parent: &Form, name: &str) -> Option<Vec<Value>> {
    let (forms, texts) = (parent.list(name), parent.texts(name));
    if element.is_scalar() {
        let items = texts.iter().map(|text| scalar(element, text));
        (texts.len() == forms.len()).then(|| items.collect())
    } else {
        let items = forms.iter().map(|form| form_structure(element, form));
        texts.iter().all(String::is_empty).then(|| items.collect())
    }
}

/// Parses a value that the protocol carries as text.
fn scalar(shape: &Shape, text: &str) -> Value {
    let parsed = match shape.kind {
        Kind::Boolean | Kind::Integer | Kind::Double if text.is_empty() => Some(Value::Null),
        Kind::Boolean => parse_boolean(text).map(Value::Boolean),
        Kind::Integer => text.parse().ok().map(Value::Integer),
        Kind::Double => text.parse().ok().map(Value::Double),
        Kind::Blob => parse_base64(text).map(Value::Blob),
        _ => None,
    };
    parsed.unwrap_or_else(|| Value::String(text.to_owned()))
}
