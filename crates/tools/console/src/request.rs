//! What a browser asks for, and what it gets.

use std::borrow::Cow;
use std::collections::BTreeMap;

use bytes::Bytes;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::documents::Scope;

/// Where the console is.
pub(crate) const ROOT: &str = "/console";
/// Characters that stand in a path as they are.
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
    /// The body of a form that a page of ours has sent.
    pub form: Option<Bytes>,
    /// Who looks.
    pub who: Who,
    /// What a form must bring as `token`.
    pub token: String,
    /// What is looked at if the query says nothing.
    pub scope: Scope,
    /// The address of this node, as the visitor has it.
    pub endpoint: String,
}

/// Who looks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Who {
    /// Whoever is let in.
    Anybody,
    /// A user, by the ARN.
    User(String),
    /// Nobody yet, and why an earlier try to sign in was refused.
    Stranger(Option<String>),
}

/// What the browser gets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The HTTP status.
    pub status: u16,
    /// The body's media type.
    pub content_type: &'static str,
    /// The body.
    pub body: Bytes,
    /// Where the browser is to go on.
    pub location: Option<String>,
    /// It is the same for good, by its address.
    pub is_constant: bool,
}

/// The members of a query or a form.
#[derive(Clone, Debug, Default)]
pub(crate) struct Members(BTreeMap<String, String>);

impl Members {
    pub(crate) fn parse(text: &[u8]) -> Self {
        Self(form_urlencoded::parse(text).into_owned().collect())
    }

    /// A member that says something.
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

/// The names in a path, without what encodes them.
pub(crate) fn segments(path: &str) -> Vec<String> {
    let parts = path.split('/').filter(|part| !part.is_empty());
    let decoded = parts.map(|part| percent_decode_str(part).decode_utf8_lossy());
    decoded.map(Cow::into_owned).collect()
}

/// A name as it stands in a path.
pub(crate) fn in_path(name: &str) -> String {
    utf8_percent_encode(name, IN_PATH).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_comes_back_out_of_a_path() {
        for name in ["orders.fifo", "a/b", "<script>", "später", "100%"] {
            let path = format!("/queues/{}", in_path(name));
            assert_eq!(segments(&path), ["queues", name]);
        }
        assert_eq!(segments("//"), Vec::<String>::new());
    }
}
