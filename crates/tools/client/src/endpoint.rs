//! A server's address: a URL, or for short a host, a host and port, or a port on this machine.

use std::fmt;

use url::{Host, Url};

use crate::error::Error;

/// The port of an endpoint that has neither a scheme nor a port.
const DEFAULT_PORT: u16 = 4566;

/// A validated address. It is displayed as the user wrote it.
#[derive(Clone, Debug)]
pub struct Endpoint {
    url: Url,
    text: String,
}

impl Endpoint {
    /// Parses `https://host`, `host:4567`, `host`, `:4567` or `4567`. The default scheme is `http`.
    pub fn parse(text: &str) -> Result<Self, Error> {
        let text = text.trim();
        let short = text.trim_end_matches('/');
        let url = if text.contains("://") {
            text.to_owned()
        } else if let Ok(port) = short.strip_prefix(':').unwrap_or(short).parse::<u64>() {
            format!("http://127.0.0.1:{port}")
        } else if short.contains(':') && !short.ends_with(']') {
            format!("http://{short}")
        } else {
            format!("http://{short}:{DEFAULT_PORT}")
        };
        let may_have_secret = text.contains(['@', '?', '#']);
        let url = Url::parse(&url).ok().filter(|url| {
            matches!(url.scheme(), "http" | "https")
                && !may_have_secret
                && (text.contains("://") || !short.contains('/'))
        });
        let url = url.ok_or_else(|| {
            let shown = if may_have_secret { "..." } else { text };
            Error::Invalid(format!(
                "invalid endpoint {shown:?}: expected an http:// or https:// URL such as http://127.0.0.1:4566, without a password or a query"
            ))
        })?;
        Ok(Self {
            url,
            text: short.to_owned(),
        })
    }

    /// The normalized URL, without a trailing slash.
    pub fn url(&self) -> &str {
        self.url.as_str().trim_end_matches('/')
    }

    /// Whether connections use TLS.
    pub fn is_tls(&self) -> bool {
        self.url.scheme() == "https"
    }

    /// Whether the host is `localhost` or a loopback address. No name is resolved.
    pub fn is_loopback(&self) -> bool {
        match self.url.host() {
            Some(Host::Ipv4(ip)) => ip.is_loopback(),
            Some(Host::Ipv6(ip)) => ip.to_canonical().is_loopback(),
            host => host == Some(Host::Domain("localhost")),
        }
    }

    /// The URL of a path below this endpoint.
    pub(crate) fn join(&self, path: &str) -> Url {
        let mut url = self.url.clone();
        let path = path.split_once('?').map_or(path, |(path, query)| {
            url.set_query(Some(query));
            path
        });
        if path != "/" {
            url.set_path(&[self.url.path().trim_end_matches('/'), path].concat());
        }
        url
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_forms_are_expanded() {
        for (text, url, is_loopback) in [
            ("HTTPS://Queues:443/", "https://queues", false),
            ("queues", "http://queues:4566", false),
            ("localhost:80", "http://localhost", true),
            ("[::1]", "http://[::1]:4566", true),
            ("4567", "http://127.0.0.1:4567", true),
            (":4567", "http://127.0.0.1:4567", true),
            ("127.0.0.1.test:1", "http://127.0.0.1.test:1", false),
            ("localhost.test:1", "http://localhost.test:1", false),
        ] {
            let endpoint = Endpoint::parse(text).unwrap();
            assert_eq!((endpoint.url(), endpoint.is_loopback()), (url, is_loopback));
        }
    }

    #[test]
    fn invalid_endpoints_are_rejected_without_their_password() {
        for text in [
            "", "http://", "ftp://a", "a/b", "a:b", "99999", "::1", "u:hush@a",
        ] {
            let error = Endpoint::parse(text).unwrap_err().to_string();
            assert!(!error.contains("hush"), "{error}");
        }
    }
}
