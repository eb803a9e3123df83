//! The address of a Flink endpoint.

use std::fmt;

use reqwest::Url;
use thiserror::Error;

/// The address of a cluster or gateway. It may have a path, and credentials for a proxy in front of Flink, which are
/// sent but never displayed.
#[derive(Clone, PartialEq, Eq)]
pub struct Address {
    url: Url,
}

/// The error for an invalid Flink address.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
#[error("expected a URL such as http://127.0.0.1:8081")]
pub struct BadAddress;

impl Address {
    /// Parses an address.
    ///
    /// # Errors
    /// The text is not an HTTP URL, or has a query or a fragment.
    pub fn parse(text: &str) -> Result<Self, BadAddress> {
        let url = Url::parse(text.trim()).map_err(|_| BadAddress)?;
        let is_http = matches!(url.scheme(), "http" | "https") && url.has_host();
        if !is_http || url.query().is_some() || url.fragment().is_some() {
            return Err(BadAddress);
        }
        Ok(Self { url })
    }

    /// The URL of a resource at this address. Each segment of `path` is escaped.
    pub(crate) fn join(&self, path: &[&str], query: &[(&str, &str)]) -> Url {
        let mut url = self.url.clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().extend(path);
        }
        if !query.is_empty() {
            url.query_pairs_mut().extend_pairs(query);
        }
        url
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (scheme, host) = (self.url.scheme(), self.url.host_str().unwrap_or_default());
        write!(f, "{scheme}://{host}")?;
        if let Some(port) = self.url.port() {
            write!(f, ":{port}")?;
        }
        f.write_str(self.url.path().trim_end_matches('/'))
    }
}

impl fmt::Debug for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Address({self})")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_sent_and_not_shown() {
        let address = Address::parse("https://ann:secret@flink.example.com:8443/eu/").unwrap();
        assert_eq!(address.to_string(), "https://flink.example.com:8443/eu");
        assert_eq!(format!("{address:?}"), format!("Address({address})"));
        let url = address.join(&["jobs", "a/b"], &[("x", "1 2")]);
        let expected = "https://ann:secret@flink.example.com:8443/eu/jobs/a%2Fb?x=1+2";
        assert_eq!(url.as_str(), expected);
    }

    #[test]
    fn invalid_addresses_are_rejected() {
        for text in [
            "",
            "localhost:8081",
            "ftp://a",
            "http://a/?b",
            "http://a/#b",
        ] {
            assert_eq!(Address::parse(text), Err(BadAddress), "{text}");
        }
    }
}
