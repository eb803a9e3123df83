//! Classifies the host names by which clients address a node.

use std::net::IpAddr;

/// Names that nobody can own on the Internet, and LocalStack's, which is 127.0.0.1 for good.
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

/// The host of an address, without its port, in small letters.
pub fn host_of(address: &str) -> String {
    let host = match address.strip_prefix('[') {
        Some(v6) => v6.split(']').next().unwrap_or(""),
        None => address.split([':', '/']).next().unwrap_or(""),
    };
    host.trim_end_matches('.').to_ascii_lowercase()
}

/// Whether it is an address, or a name that no stranger can own.
pub fn is_local(host: &str) -> bool {
    !host.contains('.')
        || host.parse::<IpAddr>().is_ok()
        || LOCAL_SUFFIXES.iter().any(|suffix| host.ends_with(suffix))
}

/// Whether others may be sent to an address that a caller named: one on this machine or in a network of its owner's. `local` is ours.
pub fn may_be_told(address: &str, local: IpAddr) -> bool {
    // What stands before an `@` is no host.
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
