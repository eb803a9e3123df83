//! Classifies the host names by which clients address a node.

use std::net::IpAddr;

use url::Url;

/// Suffixes that cannot be registered on the Internet, and LocalStack's domain, which always resolves to 127.0.0.1.
const LOCAL_SUFFIXES: [&str; 11] = [
    ".localhost",
    ".local",
    ".internal",
    ".test",
    ".lan",
    ".home",
    ".corp",
    ".home.arpa",
    ".svc",
    ".cluster.local",
    "localhost.localstack.cloud",
];

/// The host of an address, in lowercase and without its port.
///
/// `url` is not used, because it would read the `Host` header `a.example@localhost` as a local name.
pub fn host_of(address: &str) -> String {
    let host = match address.strip_prefix('[') {
        Some(v6) => v6.split(']').next().unwrap_or(""),
        None => address.split([':', '/']).next().unwrap_or(""),
    };
    host.trim_end_matches('.').to_ascii_lowercase()
}

/// The host of a URL, in the form of [`host_of`].
pub fn url_host(url: &str) -> Option<String> {
    Some(host_of(Url::parse(url).ok()?.host_str()?))
}

/// Whether the host can only be this machine. No name is resolved.
pub fn is_loopback(host: &str) -> bool {
    let is_address = |address: IpAddr| address.to_canonical().is_loopback();
    host == "localhost" || host.ends_with(".localhost") || host.parse().is_ok_and(is_address)
}

/// Whether the host is an IP address, or a name that no outsider can own.
pub fn is_local(host: &str) -> bool {
    !host.contains('.')
        || host.parse::<IpAddr>().is_ok()
        || LOCAL_SUFFIXES.iter().any(|suffix| host.ends_with(suffix))
}

/// Whether an address from a request may be used in links for third parties: it must be on this machine or in a private
/// network. `local` is the address that accepted the connection.
pub fn is_safe_for_links(address: &str, local: IpAddr) -> bool {
    // The text before an `@` is userinfo, not a host.
    if address.is_empty() || address.contains(['@', '/', '?', '#', '\\']) {
        return false;
    }
    let host = host_of(address);
    match host.parse::<IpAddr>().map(|ip| ip.to_canonical()) {
        Ok(ip) if ip == local.to_canonical() => true,
        Ok(IpAddr::V4(ip)) => ip.is_loopback() || ip.is_private() || ip.is_link_local(),
        Ok(IpAddr::V6(ip)) => {
            ip.is_loopback() || ip.is_unique_local() || ip.is_unicast_link_local()
        }
        Err(_) => is_local(&host),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_host_of_a_url_makes_it_loopback() {
        for (url, expected) in [
            ("http://LOCALHOST.:4566", true),
            ("https://a.localhost", true),
            ("http://[::1]:1", true),
            ("http://127.0.0.2", true),
            ("http://localhost.example", false),
            ("http://127.0.0.1.example", false),
            ("http://localhost:1@a.example", false),
            ("localhost:4566", false),
        ] {
            assert_eq!(
                url_host(url).is_some_and(|host| is_loopback(&host)),
                expected,
                "{url}"
            );
        }
    }
}
