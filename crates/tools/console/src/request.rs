//! The console's request and response types.

use std::borrow::Cow;
use std::collections::BTreeMap;

use bytes::Bytes;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::documents::Scope;

/// The console's base path.
pub(crate) const ROOT: &str = "/console";
/// The characters that are percent-encoded in a path.
const IN_PATH: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b':')
    .remove(b'~');

/// A request for a page, or a form.
#[derive(Clone, Debug)]
pub struct Request {
    /// Cluster time, in milliseconds since the Unix epoch.
    pub now_ms: u64,
    /// What follows `/console` in the address.
    pub path: String,
    /// What follows the `?`.
    pub query: String,
    /// The body of a submitted form.
    pub form: Option<Bytes>,
    /// The viewer.
    pub who: Viewer,
    /// The CSRF token that a form must submit as `token`.
    pub token: String,
    /// The default account and region, if the query selects none.
    pub scope: Scope,
    /// This node's URL, as the viewer reaches it.
    pub endpoint: String,
    /// If single sign-on is configured: the ARNs of the roles that a person must choose from, usually none.
    pub sso_roles: Option<Vec<String>>,
}

/// The identity of a viewer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Viewer {
    /// An anonymous viewer, where no sign-in is required.
    Anonymous,
    /// A signed-in user's ARN.
    User(String),
    /// Not signed in. Holds the error of a failed sign-in attempt, if any.
    Stranger(Option<String>),
}

/// A response to a browser.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PageResponse {
    /// The HTTP status.
    pub status: u16,
    /// The body's media type.
    pub content_type: &'static str,
    /// The body.
    pub body: Bytes,
    /// The redirect URL.
    pub location: Option<String>,
    /// Whether the response at this URL is immutable.
    pub is_constant: bool,
}

/// The parameters of a query or a form.
#[derive(Clone, Debug, Default)]
pub(crate) struct Parameters(BTreeMap<String, String>);

impl Parameters {
    pub(crate) fn parse(text: &[u8]) -> Self {
        Self(form_urlencoded::parse(text).into_owned().collect())
    }

    /// A parameter's value, unless it is empty.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        let value = self.0.get(name).map(String::as_str);
        value.filter(|value| !value.is_empty())
    }

    pub(crate) fn contains(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    pub(crate) fn number(&self, name: &str) -> Option<u64> {
        self.get(name)?.trim().parse().ok()
    }
}

/// The percent-decoded segments of a path.
pub(crate) fn segments(path: &str) -> Vec<String> {
    let parts = path.split('/').filter(|part| !part.is_empty());
    let decoded = parts.map(|part| percent_decode_str(part).decode_utf8_lossy());
    decoded.map(Cow::into_owned).collect()
}

/// Percent-encodes a name as a path segment.
pub(crate) fn in_path(name: &str) -> String {
    utf8_percent_encode(name, IN_PATH).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_round_trips_through_path() {
        for name in ["orders.fifo", "a/b", "<script>", "später", "100%"] {
            let path = format!("/queues/{}", in_path(name));
            assert_eq!(segments(&path), ["queues", name]);
        }
        assert_eq!(segments("//"), Vec::<String>::new());
    }
}
