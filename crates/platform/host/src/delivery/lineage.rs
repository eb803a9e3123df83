//! Counts how often a chain of requests has passed each resource, in the `Lineage` field of the trace header.
//!
//! AWS's SDKs copy a function's trace header to its requests, and every delivery passes it on, so the count grows in a loop.
//! The field looks like `Lineage=1a2b3c4d:3,5e6f7a8b:1`. Entries in any other form are ignored.

use std::fmt::Write as _;

use levada_wire::message::deduplication::hash;

/// The hops through one resource at which a chain counts as a loop. Source: "Use Lambda recursive loop detection to prevent infinite loops".
pub const HOPS_MAX: u32 = 16;
/// Resources in one header. The least recently visited one is removed first.
const ENTRIES_MAX: usize = 32;
/// The size of the other fields, above which a new trace starts.
const FIELDS_BYTES_MAX: usize = 256;
const FIELD: &str = "Lineage=";

fn id_of(resource: &str) -> u32 {
    let [a, b, c, d, ..] = hash(resource.as_bytes());
    u32::from_be_bytes([a, b, c, d])
}

fn entries(trace: &str) -> impl Iterator<Item = (u32, u32)> {
    let field = trace
        .split(';')
        .find_map(|field| field.trim().strip_prefix(FIELD));
    field
        .unwrap_or_default()
        .split(',')
        .take(ENTRIES_MAX)
        .filter_map(|entry| {
            let (id, hops) = entry.split_once(':')?;
            Some((u32::from_str_radix(id, 16).ok()?, hops.parse().ok()?))
        })
}

/// How often the chain has passed `resource`.
pub fn hops(trace: &str, resource: &str) -> u32 {
    let mut own = None;
    entries(trace)
        .find(|(id, _)| *id == *own.get_or_insert_with(|| id_of(resource)))
        .map_or(0, |(_, hops)| hops)
}

/// The header after a further hop through `resource`. Without a valid header, a trace starts.
pub fn add_hop(trace: &str, resource: &str, now_ms: u64) -> String {
    let fields = trace
        .split(';')
        .map(str::trim)
        .filter(|field| field.contains('=') && !field.starts_with(FIELD));
    let mut header = fields.collect::<Vec<_>>().join(";");
    if !header.contains("Root=")
        || header.len() > FIELDS_BYTES_MAX
        || !header.bytes().all(|byte| byte.is_ascii_graphic())
    {
        header = format!(
            "Root=1-{:08x}-{:024x};Parent={:016x};Sampled=0",
            now_ms / 1_000,
            rand::random::<u128>() >> 32,
            rand::random::<u64>()
        );
    }
    let own = id_of(resource);
    // Writing to a string cannot fail.
    let _ = write!(
        header,
        ";{FIELD}{own:08x}:{}",
        hops(trace, resource).saturating_add(1)
    );
    for (id, hops) in entries(trace)
        .filter(|(id, _)| *id != own)
        .take(ENTRIES_MAX - 1)
    {
        let _ = write!(header, ",{id:08x}:{hops}");
    }
    header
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
        fn any_input_gives_a_valid_header(trace in "(Root=|Lineage=|[0-9a-f]{8}:[0-9]{1,11},|;|(?s:.)){0,200}") {
            let next = add_hop(&trace, "function", 0);
            assert_eq!(hops(&next, "function"), hops(&trace, "function") + 1);
            assert!(next.len() <= 1_024 && next.bytes().all(|byte| byte.is_ascii_graphic()));
        }
    }
}
