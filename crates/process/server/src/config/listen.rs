//! Parses listen addresses: `127.0.0.1:4566`, `localhost:4566`, `[::1]:4566`, `:4566` for all interfaces, or `4566` to
//! change only the port. An omitted host or port comes from the next source, in this order: option, variable, file,
//! default.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs as _};

use super::values::ParseResult;

pub(super) const EXPECTED: &str =
    "an address and a port such as 127.0.0.1:4566, localhost:4566 or :4566, or just a port";

/// A listen address whose host or port may be omitted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Listen {
    /// The original text, by which a node finds itself among the members.
    pub(super) written: String,
    /// Only its IP address is used.
    host: Option<SocketAddr>,
    port: Option<u16>,
}

impl Listen {
    /// Parses an address. A host name is resolved, because a listener needs an IP address.
    pub(super) fn parse(text: &str) -> ParseResult<Self> {
        let text = text.trim();
        let (host, port) = match text.parse::<SocketAddr>() {
            Ok(address) => (Some(address), Some(address.port())),
            Err(_) => match split(text).ok_or(EXPECTED)? {
                ("", port) => (None, port),
                (host, port) => (Some(SocketAddr::new(ip_of(host)?, 0)), port),
            },
        };
        Ok(Self {
            written: text.to_owned(),
            host,
            port,
        })
    }

    /// Fills in an omitted host or port from `below`.
    pub(super) fn over(self, below: Option<&Self>) -> Self {
        Self {
            host: self.host.or_else(|| below?.host),
            port: self.port.or_else(|| below?.port),
            ..self
        }
    }

    /// The address, with an omitted host or port taken from `default`.
    pub(super) fn or(&self, default: SocketAddr) -> SocketAddr {
        let mut address = self.host.unwrap_or(default);
        address.set_port(self.port.unwrap_or(default.port()));
        address
    }
}

/// Splits the host and the port, of which one may be missing. `*` and an empty host before a colon mean all interfaces.
fn split(text: &str) -> Option<(&str, Option<u16>)> {
    if let Ok(port) = text.parse() {
        return Some(("", Some(port)));
    }
    if text.parse::<IpAddr>().is_ok() || text.ends_with(']') {
        return Some((text, None));
    }
    match text.rsplit_once(':') {
        Some(("", port)) => Some(("*", Some(port.parse().ok()?))),
        Some((host, port)) => Some((host, Some(port.parse().ok()?))),
        None => (!text.is_empty()).then_some((text, None)),
    }
}

fn ip_of(host: &str) -> ParseResult<IpAddr> {
    let host = host
        .strip_prefix('[')
        .and_then(|host| host.strip_suffix(']'))
        .unwrap_or(host);
    if host == "*" {
        return Ok(Ipv4Addr::UNSPECIFIED.into());
    }
    // Bypasses the resolver, so that `localhost` is the same on every machine.
    if host.eq_ignore_ascii_case("localhost") {
        return Ok(Ipv4Addr::LOCALHOST.into());
    }
    if let Ok(ip) = host.parse() {
        return Ok(ip);
    }
    let is_of_name = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
    // A resolver would interpret a name without letters as a numeric address.
    if !host.chars().all(is_of_name) || !host.contains(|c: char| c.is_ascii_alphabetic()) {
        return Err(EXPECTED.into());
    }
    let unknown = |why: &str| {
        ParseResult::Err(format!(
            "a host name that resolves to an IP address ({why})"
        ))
    };
    match (host, 0).to_socket_addrs() {
        Ok(found) => {
            let found: Vec<IpAddr> = found.map(|address| address.ip()).collect();
            let first = found.iter().find(|ip| ip.is_ipv4()).or(found.first());
            first
                .copied()
                .map_or_else(|| unknown("no addresses found"), Ok)
        }
        Err(error) => unknown(&error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_address_forms_are_parsed() {
        let default = "127.0.0.1:4566".parse().unwrap();
        for (text, address) in [
            ("10.0.0.1:80", "10.0.0.1:80"),
            (" 127.0.0.1:0 ", "127.0.0.1:0"),
            ("localhost:4567", "127.0.0.1:4567"),
            ("LocalHost", "127.0.0.1:4566"),
            ("4567", "127.0.0.1:4567"),
            (":4567", "0.0.0.0:4567"),
            ("*:4567", "0.0.0.0:4567"),
            ("0.0.0.0", "0.0.0.0:4566"),
            ("[::1]:4567", "[::1]:4567"),
            ("[::1]", "[::1]:4566"),
            ("::1", "[::1]:4566"),
            ("::", "[::]:4566"),
        ] {
            let listen = Listen::parse(text).unwrap();
            assert_eq!(listen.or(default).to_string(), address, "{text}");
        }
        for text in [
            "",
            " ",
            ":",
            "70000",
            "127.1:80",
            "localhost:",
            "localhost:http",
            "70000:1:2",
            "a b:1",
            "http://127.0.0.1:4566",
            "127.0.0.1:65536",
        ] {
            let error_text = Listen::parse(text).unwrap_err();
            assert!(
                error_text.contains("such as 127.0.0.1:4566"),
                "{text}: {error_text}"
            );
        }
        let error_text = Listen::parse("nowhere.invalid:1").unwrap_err();
        assert!(
            error_text.contains("resolves to an IP address ("),
            "{error_text}"
        );
    }

    #[test]
    fn omitted_host_or_port_comes_from_the_next_source() {
        let default = "127.0.0.1:4566".parse().unwrap();
        let all = Listen::parse("0.0.0.0:80").unwrap();
        let port = Listen::parse("81").unwrap().over(Some(&all));
        assert_eq!(port.or(default).to_string(), "0.0.0.0:81");
        let host = Listen::parse("localhost").unwrap().over(Some(&all));
        assert_eq!(host.or(default).to_string(), "127.0.0.1:80");
    }
}
