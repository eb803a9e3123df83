//! Decides whether a node that does not enforce authentication may run uploaded code.

use std::net::IpAddr;

use levada_host::web::hostnames::host_of;

use super::Config;

impl Config {
    /// Why callers other than this machine's programs can reach the node, if they can.
    pub(crate) fn exposure(&self) -> Option<&'static str> {
        let allows_remote = self.dev.is_enabled() && self.dev.allow_remote_code;
        if !allows_remote && self.is_reachable {
            Some("other machines can reach the node")
        } else if !allows_remote && !self.public_url.as_deref().is_none_or(is_loopback_url) {
            Some("public_url indicates that other machines can reach the node")
        } else if "*"
            .parse()
            .is_ok_and(|any| self.cors_origins.contains(&any))
        {
            // Any site could replace a package or a template in a bucket.
            Some("http.cors_origins lets every web site call the node")
        } else {
            None
        }
    }
}

fn is_loopback_url(url: &str) -> bool {
    let host = host_of(url.split_once("://").map_or(url, |(_, rest)| rest));
    matches!(host.as_str(), "localhost" | "localhost.localstack.cloud")
        || host.ends_with(".localhost")
        || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}
