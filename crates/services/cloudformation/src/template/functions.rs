//! The intrinsic functions that depend only on their evaluated arguments.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use ipnet::IpNet;
use levada_host::stacks::UNRESOLVED;
use serde_json::Value;

use super::tree::{self, text};
use crate::limits::PROPERTIES_BYTES_MAX;

const CIDR_BLOCKS_MAX: usize = 256;

type Function = fn(&Value) -> Option<Value>;

pub(super) fn call(name: &str, argument: &Value) -> Result<Value, String> {
    let (function, usage): (Function, _) = match name {
        "Fn::Base64" => (
            |value| Some(BASE64_STANDARD.encode(text(value)?).into()),
            "a string",
        ),
        "Fn::Cidr" => (
            cidr,
            "an address block, a count and a number of bits that fit in the block",
        ),
        "Fn::Join" => (
            join,
            "a delimiter and a list of strings, with a result of at most 160 KiB",
        ),
        "Fn::Length" => (|list| Some(list.as_array()?.len().into()), "a list"),
        "Fn::Select" => (
            select,
            "an index and a list that has an element at that index",
        ),
        "Fn::Split" => (split, "a delimiter and a string"),
        "Fn::ToJsonString" => (
            |value| Some(value.to_string().into()),
            "an object or a list",
        ),
        "Fn::And" => (
            |list| Some((!booleans(list)?.contains(&false)).into()),
            "a list of conditions",
        ),
        "Fn::Or" => (
            |list| Some(booleans(list)?.contains(&true).into()),
            "a list of conditions",
        ),
        "Fn::Not" => (not, "one condition"),
        "Fn::Equals" => (
            |list| pair(list).map(|(a, b)| tree::is_equivalent(a, b).into()),
            "two values",
        ),
        "Fn::Contains" => (
            |list| pair(list).map(|(all, one)| is_subset(one, all)),
            "a list and a string",
        ),
        "Fn::EachMemberEquals" | "Fn::EachMemberIn" => (
            |list| pair(list).map(|(members, all)| is_subset(members, all)),
            "a list and the allowed values",
        ),
        _ => return Err(format!("function {name} is not supported")),
    };
    if tree::is_unresolved(argument) {
        return Ok(UNRESOLVED.into());
    }
    function(argument).ok_or_else(|| format!("{name} requires {usage}"))
}

pub(super) fn boolean(value: &Value) -> Option<bool> {
    text(value)?.parse().ok()
}

fn booleans(list: &Value) -> Option<Vec<bool>> {
    tree::list(Some(list)).iter().map(boolean).collect()
}

fn not(list: &Value) -> Option<Value> {
    let [flag] = booleans(list)?[..] else {
        return None;
    };
    Some((!flag).into())
}

fn pair(list: &Value) -> Option<(&Value, &Value)> {
    let [first, second] = &list.as_array()?[..] else {
        return None;
    };
    Some((first, second))
}

fn is_subset(members: &Value, all: &Value) -> Value {
    let all: std::collections::BTreeSet<_> = tree::list(Some(all)).iter().map(text).collect();
    tree::list(Some(members))
        .iter()
        .all(|member| all.contains(&text(member)))
        .into()
}

fn join(arguments: &Value) -> Option<Value> {
    let (delimiter, items) = pair(arguments)?;
    let delimiter = text(delimiter)?;
    let items = items
        .as_array()?
        .iter()
        .map(text)
        .collect::<Option<Vec<_>>>()?;
    let bytes: usize = items.iter().map(|item| item.len() + delimiter.len()).sum();
    (bytes <= PROPERTIES_BYTES_MAX).then(|| items.join(&delimiter).into())
}

fn select(arguments: &Value) -> Option<Value> {
    let (index, items) = pair(arguments)?;
    items.get(text(index)?.parse::<usize>().ok()?).cloned()
}

fn split(arguments: &Value) -> Option<Value> {
    let (delimiter, source) = pair(arguments)?;
    let delimiter = text(delimiter).filter(|delimiter| !delimiter.is_empty())?;
    let source = text(source).filter(|source| source.len() <= PROPERTIES_BYTES_MAX)?;
    Some(source.split(&delimiter).collect())
}

fn cidr(arguments: &Value) -> Option<Value> {
    let [block, count, bits] = &arguments.as_array()?[..] else {
        return None;
    };
    let block: IpNet = text(block)?.parse().ok()?;
    let count: usize = text(count)?.parse().ok()?;
    let prefix_len = block
        .max_prefix_len()
        .checked_sub(text(bits)?.parse().ok()?)?;
    let subnets = block
        .subnets(prefix_len)
        .ok()?
        .take(count.min(CIDR_BLOCKS_MAX));
    let subnets: Vec<_> = subnets.map(|subnet| subnet.to_string()).collect();
    (subnets.len() == count).then(|| subnets.into())
}
