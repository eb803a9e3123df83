//! Matches REST requests against the path templates of operations.

use http::{Method, Uri};

use crate::schema::Operation;

/// The index of the operation that a request addresses.
pub fn route(operations: &[Operation], method: &Method, uri: &Uri) -> Option<usize> {
    let path = uri.path().trim_end_matches('/');
    let has_parameter = |parameter| {
        uri.query()
            .unwrap_or_default()
            .split('&')
            .any(|pair| pair == parameter)
    };
    let candidates = operations.iter().enumerate().filter(|(_, operation)| {
        operation.method == method.as_str()
            && matches(operation.path, path)
            && operation.query.is_none_or(has_parameter)
    });
    // The most specific one has the fewest labels, then a query parameter.
    candidates
        .min_by_key(|(_, operation)| {
            (
                operation.path.matches('{').count(),
                operation.query.is_none(),
            )
        })
        .map(|(index, _)| index)
}

fn matches(template: &str, path: &str) -> bool {
    let mut segments = path.split('/');
    let is_prefix = template.split('/').all(|expected| {
        segments.next().is_some_and(|actual| {
            expected == actual
                || expected.starts_with('{')
                || (is_date(expected) && is_date(actual))
        })
    });
    is_prefix && segments.next().is_none()
}

/// Whether a segment is an API version such as `2015-03-31`. No two operations differ by it alone, so any is accepted.
fn is_date(segment: &str) -> bool {
    let masked = segment
        .bytes()
        .map(|byte| if byte.is_ascii_digit() { b'0' } else { byte });
    masked.eq(*b"0000-00-00")
}
