//! What `levada schedules` and `levada pipes` share. Changes use the AWS APIs, so they have the caller's permissions and an audit record.

use http::Method;
use levada_admin_model::topology::Node;
use levada_client::{Client, Request};
use levada_types::calendar::utc;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{AccountArgs, VALUE_CHARS_MAX};
use crate::cluster::align;
use crate::display::one_line;
use crate::document::parse;
use crate::error::Error;

/// The characters of an error, a pattern or an input in the output of `show`.
const FACT_CHARS_MAX: usize = 1_000;

/// Sends a request with a JSON body, or without a body if it is null.
pub(super) async fn send(
    client: &Client,
    service: &'static str,
    (method, path): (Method, &str),
    body: Value,
) -> Result<Value, Error> {
    let body = Some(body).filter(|body| !body.is_null());
    let body = body.map(|body| body.to_string()).unwrap_or_default();
    let mut request = Request::rest(service, path, body);
    request.method = method;
    Ok(client.send(&request).await?.json()?)
}

/// Accepts only the characters of a schedule's, group's or pipe's name, which need no encoding in a URL.
pub(super) fn checked_name(name: &str) -> Result<&str, Error> {
    let is_valid = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if name.bytes().all(is_valid) && !matches!(name, "" | "." | "..") {
        return Ok(name);
    }
    Err(Error::Message(format!(
        "invalid name {name:?}: use letters, digits, hyphens, underscores and periods"
    )))
}

/// If `text` is an ARN, checks that it is the resource that `show` returns for `request`. In another region or account, its name
/// would select a different resource.
pub(super) async fn check_arn(
    args: &AccountArgs,
    text: &str,
    show: &str,
    request: Value,
) -> Result<(), Error> {
    #[derive(Deserialize)]
    struct Resource {
        arn: String,
    }
    let ["arn", _, _, region, _, _] = text.splitn(6, ':').collect::<Vec<_>>()[..] else {
        return Ok(());
    };
    if region != args.client().await?.region() {
        let region = region.escape_debug();
        let why = format!("the ARN is in another region; add --region {region}");
        return Err(Error::Message(why));
    }
    let Resource { arn } = parse(&args.query(show, request).await?)?;
    if arn != text {
        let why = format!(
            "the selected account has {arn}, not this ARN; use an access key of the ARN's account"
        );
        return Err(Error::Message(why));
    }
    Ok(())
}

/// A time in UTC, to the second.
pub(super) fn time(at_ms: u64) -> String {
    format!("{:.0}Z", utc(i64::try_from(at_ms).unwrap_or(i64::MAX)))
}

/// Aligned lines of labels and values, without those that have no value.
pub(super) fn facts<const N: usize>(facts: [(&str, Option<String>); N]) -> String {
    let rows = facts.into_iter().filter_map(|(label, value)| {
        Some(vec![format!("{label}:"), one_line(&value?, FACT_CHARS_MAX)])
    });
    let mut out = String::new();
    align(&mut out, &Vec::from_iter(rows));
    out
}

/// The name in an ARN, with its type, as in `queue orders`.
pub(super) fn short(arn: &str) -> String {
    let node = Node::placeholder(arn);
    one_line(
        &format!("{} {}", node.kind.noun(), node.name),
        VALUE_CHARS_MAX,
    )
}

/// The output of a change.
pub(super) fn confirmation(args: &AccountArgs, verb: &str, kind: &str, name: &str) -> String {
    if args.common.json {
        format!("{:#}\n", json!({ kind: name, "result": verb }))
    } else {
        format!("{verb} {kind} {name}\n")
    }
}
