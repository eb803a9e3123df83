//! Counts how often a chain of requests has passed each function and route, in two fields of the trace header.
//!
//! AWS's SDKs copy a function's trace header to its requests, and every delivery passes it on, so the counts grow in a loop.
//! A field looks like `Lineage=1a2b3c4d:3,5e6f7a8b:1`. Entries in any other form are ignored.
//!
//! An invocation removes the counts of routes, so that the function's own setting decides whether a loop through it is allowed.

use std::fmt::Write as _;

use levada_wire::message::deduplication::hash;

/// The hops through one resource at which a chain counts as a loop. Source: "Use Lambda recursive loop detection to prevent infinite loops".
pub const HOPS_MAX: u32 = 16;
/// Resources in one field. The least recently visited one is removed first.
const ENTRIES_MAX: usize = 32;
/// The size of the other fields, above which a new trace starts.
const FIELDS_BYTES_MAX: usize = 240;
/// Larger counts are stored as this one. With the two limits above, it limits a header to 1,024 bytes.
const COUNT_MAX: u32 = 99;
const FUNCTIONS: &str = "Lineage=";
const ROUTES: &str = "Routes=";

fn id_of(resource: &str) -> u32 {
    let [a, b, c, d, ..] = hash(resource.as_bytes());
    u32::from_be_bytes([a, b, c, d])
}

fn entries<'a>(trace: &'a str, field: &str) -> impl Iterator<Item = (u32, u32)> + use<'a> {
    let list = trace
        .split(';')
        .find_map(|each| each.trim().strip_prefix(field));
    list.unwrap_or_default()
        .split(',')
        .take(ENTRIES_MAX)
        .filter_map(|entry| {
            let (id, hops) = entry.split_once(':')?;
            Some((u32::from_str_radix(id, 16).ok()?, hops.parse().ok()?))
        })
}

fn count(trace: &str, field: &str, own: u32) -> u32 {
    entries(trace, field)
        .find(|(id, _)| *id == own)
        .map_or(0, |(_, hops)| hops)
}

/// Whether the chain has passed any function.
pub fn is_from_function(trace: &str) -> bool {
    trace.contains(FUNCTIONS)
}

/// How often the chain has passed the function `resource`.
pub fn hops(trace: &str, resource: &str) -> u32 {
    if is_from_function(trace) {
        count(trace, FUNCTIONS, id_of(resource))
    } else {
        0
    }
}

/// The header without its counts. Without a valid header, a trace starts.
fn other_fields(trace: &str, now_ms: u64) -> String {
    let fields = trace.split(';').map(str::trim).filter(|field| {
        field.contains('=') && !field.starts_with(FUNCTIONS) && !field.starts_with(ROUTES)
    });
    let header = fields.collect::<Vec<_>>().join(";");
    if header.contains("Root=")
        && header.len() <= FIELDS_BYTES_MAX
        && header.bytes().all(|byte| byte.is_ascii_graphic())
    {
        return header;
    }
    format!(
        "Root=1-{:08x}-{:024x};Parent={:016x};Sampled=0",
        now_ms / 1_000,
        rand::random::<u128>() >> 32,
        rand::random::<u64>()
    )
}

/// Copies a field of `trace` to `header`, with a further hop through `own`.
fn copy_field(header: &mut String, trace: &str, field: &str, own: Option<u32>) {
    let first = own.map(|id| (id, count(trace, field, id).saturating_add(1)));
    let others = entries(trace, field).filter(|(id, _)| Some(*id) != own);
    for (index, (id, hops)) in first
        .into_iter()
        .chain(others)
        .take(ENTRIES_MAX)
        .enumerate()
    {
        header.extend(if index == 0 { [";", field] } else { [",", ""] });
        // Writing to a string cannot fail.
        let _ = write!(header, "{id:08x}:{}", hops.min(COUNT_MAX));
    }
}

/// The header after a further hop through the function `resource`.
pub fn add_hop(trace: &str, resource: &str, now_ms: u64) -> String {
    let mut header = other_fields(trace, now_ms);
    copy_field(&mut header, trace, FUNCTIONS, Some(id_of(resource)));
    header
}

/// The header after a further hop on `route`. `None` if that is a loop.
pub(super) fn add_route(trace: &str, route: &str, now_ms: u64) -> Option<String> {
    let (mut header, own) = (other_fields(trace, now_ms), id_of(route));
    copy_field(&mut header, trace, FUNCTIONS, None);
    copy_field(&mut header, trace, ROUTES, Some(own));
    (count(trace, ROUTES, own) < HOPS_MAX).then_some(header)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hops_are_counted_for_each_resource_after_a_long_chain() {
        let mut trace = "Root=1-a; Sampled=1;Lineage=1:43e12f0f:0".to_owned();
        for resource in (0..100).chain([200, 201, 200]) {
            trace = add_hop(&trace, &resource.to_string(), 0);
        }
        assert!(trace.starts_with("Root=1-a;Sampled=1;Lineage="), "{trace}");
        assert_eq!(
            ["200", "201", "0"].map(|resource| hops(&trace, resource)),
            [2, 1, 0]
        );
    }

    proptest::proptest! {
        #[test]
        fn any_input_gives_a_valid_header(trace in "(Root=|Lineage=|Routes=|[0-9a-f]{8}:[0-9]{1,11},|;|(?s:.)){0,200}") {
            let next = add_hop(&trace, "function", 0);
            assert_eq!(hops(&next, "function"), hops(&trace, "function").min(COUNT_MAX - 1) + 1);
            let next = add_route(&trace, "route", 0).unwrap_or(next);
            assert!(next.len() <= 1_024 && next.bytes().all(|byte| byte.is_ascii_graphic()));
        }
    }
}
