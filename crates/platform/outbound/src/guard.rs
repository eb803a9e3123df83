//! SSRF protection: requests to user-supplied URLs must not reach the cluster itself or its internal network.
//!
//! A user who subscribes an endpoint makes the broker send requests from inside its network. Each address is therefore
//! checked after DNS resolution, and the connection goes to the checked address without another lookup. Addresses that
//! the operator configures (a mail server, a gateway, a push platform) are not checked.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::str::FromStr;
use std::sync::{PoisonError, RwLock};

use ipnet::IpNet;
use levada_types::boxed;
use thiserror::Error;

use crate::limits::ADDRESSES_MAX;

/// The destinations that are allowed in addition to public networks, and those that are always blocked.
#[derive(Clone, Debug, Default)]
pub struct GuardSettings {
    /// Whether loopback addresses are allowed, which is useful for local development.
    pub allow_loopback: bool,
    /// Networks and hosts that are allowed although they are not public.
    pub allow: Vec<Allowed>,
    /// The ports that the cluster's nodes listen on. They are always blocked on `own_addresses` and on this machine.
    pub own_ports: BTreeSet<u16>,
    /// Addresses of the cluster's nodes. This machine's own addresses need not be listed.
    pub own_addresses: BTreeSet<IpAddr>,
}

/// A network or a host that the operator allows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Allowed {
    /// A network.
    Network(IpNet),
    /// All addresses of a host name, which is in lower case.
    Host(String),
}

/// The error for text that is neither a network nor a host name.
#[derive(Debug, Error, PartialEq, Eq)]
#[error("`{0}` is not an IP address, a CIDR range such as 10.0.0.0/8, or a host name")]
pub struct ParseAllowedError(String);

impl FromStr for Allowed {
    type Err = ParseAllowedError;

    fn from_str(text: &str) -> Result<Self, ParseAllowedError> {
        let reject = || ParseAllowedError(text.to_owned());
        if let Ok(address) = text.parse::<IpAddr>() {
            return Ok(Self::Network(address.into()));
        }
        if let Ok(network) = text.parse() {
            return Ok(Self::Network(network));
        }
        let is_name = !text.is_empty()
            && text
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '.' | '_'));
        is_name
            .then(|| Self::Host(text.to_ascii_lowercase()))
            .ok_or_else(reject)
    }
}

impl Allowed {
    fn has_address(&self, candidate: IpAddr) -> bool {
        matches!(self, Self::Network(network) if network.contains(&candidate))
    }
}

/// The source of an address. An operator's addresses are not checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// A user supplied it.
    User,
    /// The operator configured it.
    Operator,
}

/// The reason why a host has no usable address.
#[derive(Debug, Error)]
pub enum NoAddress {
    /// The DNS lookup failed.
    #[error("failed to resolve {host}: {error}")]
    Unresolved {
        /// The name.
        host: String,
        /// The resolver's error.
        error: io::Error,
    },
    /// The name has no address.
    #[error("{0} does not resolve to any IP address")]
    Empty(String),
    /// All addresses of the host are blocked.
    #[error(
        "delivery blocked: {host} resolves to {address}, {why}; an operator can allow it in delivery.allow, unless it is a port of the cluster itself"
    )]
    Blocked {
        /// The name.
        host: String,
        /// One of its addresses.
        address: IpAddr,
        /// The category of the address, such as loopback.
        why: &'static str,
    },
}

/// Checks destination addresses.
#[derive(Debug, Default)]
pub struct Guard {
    settings: GuardSettings,
    /// The current addresses of the cluster's members.
    members: RwLock<BTreeSet<IpAddr>>,
}

impl Guard {
    /// Creates a guard.
    pub fn new(settings: GuardSettings) -> Self {
        Self {
            settings,
            members: RwLock::default(),
        }
    }

    /// Sets the current addresses of the cluster's members, which are protected in addition to those in the settings.
    pub fn set_members(&self, addresses: BTreeSet<IpAddr>) {
        *self.members.write().unwrap_or_else(PoisonError::into_inner) = addresses;
    }

    /// Resolves a host to at most [`ADDRESSES_MAX`] allowed addresses. This is the only DNS lookup.
    #[boxed]
    pub async fn resolve(
        &self,
        host: &str,
        port: u16,
        origin: Origin,
    ) -> Result<Vec<SocketAddr>, NoAddress> {
        let bare = host.trim_start_matches('[').trim_end_matches(']');
        let found: Vec<SocketAddr> = match bare.parse::<IpAddr>() {
            Ok(address) => vec![SocketAddr::new(address, port)],
            Err(_) => tokio::net::lookup_host((bare, port))
                .await
                .map_err(|error| NoAddress::Unresolved {
                    host: bare.to_owned(),
                    error,
                })?
                .collect(),
        };
        self.admit(bare, found, origin)
    }

    fn admit(
        &self,
        host: &str,
        found: Vec<SocketAddr>,
        origin: Origin,
    ) -> Result<Vec<SocketAddr>, NoAddress> {
        let mut admitted = Vec::new();
        let mut rejected = None;
        for address in found {
            match self.check_address(host, address, origin) {
                Ok(()) if admitted.len() < ADDRESSES_MAX => admitted.push(address),
                Ok(()) => {}
                Err(why) => rejected = Some((address.ip(), why)),
            }
        }
        match (admitted.is_empty(), rejected) {
            (false, _) => Ok(admitted),
            (true, None) => Err(NoAddress::Empty(host.to_owned())),
            (true, Some((address, why))) => Err(NoAddress::Blocked {
                host: host.to_owned(),
                address,
                why,
            }),
        }
    }

    /// Checks that a connection to an address is allowed. The error is the category of the address.
    pub fn check_address(
        &self,
        host: &str,
        to: SocketAddr,
        origin: Origin,
    ) -> Result<(), &'static str> {
        if origin == Origin::Operator {
            return Ok(());
        }
        let forms = forms(to.ip());
        if self.settings.own_ports.contains(&to.port()) && forms.iter().any(|ip| self.is_own(*ip)) {
            return Err("a port of this cluster");
        }
        let host = host.trim_end_matches('.').to_ascii_lowercase();
        if self.settings.allow.contains(&Allowed::Host(host)) {
            return Ok(());
        }
        for ip in forms {
            let is_listed = self
                .settings
                .allow
                .iter()
                .any(|allowed| allowed.has_address(ip));
            let is_allowed_loopback = self.settings.allow_loopback && ip.is_loopback();
            if !is_listed && !is_allowed_loopback {
                special_purpose(ip).map_or(Ok(()), Err)?;
            }
        }
        Ok(())
    }

    /// Whether an address belongs to this machine or to another node.
    fn is_own(&self, ip: IpAddr) -> bool {
        // Binding succeeds only for an address of this machine.
        ip.is_loopback()
            || ip.is_unspecified()
            || self.settings.own_addresses.contains(&ip)
            || self
                .members
                .read()
                .unwrap_or_else(PoisonError::into_inner)
                .contains(&ip)
            || std::net::UdpSocket::bind((ip, 0)).is_ok()
    }
}

/// Returns an address and any IPv4 address that is embedded in it. Both must be checked, because a host or a router may
/// translate one into the other.
fn forms(ip: IpAddr) -> Vec<IpAddr> {
    let IpAddr::V6(v6) = ip else {
        return vec![ip];
    };
    if let Some(v4) = v6.to_ipv4_mapped() {
        return vec![IpAddr::V4(v4)];
    }
    let mut forms = vec![ip];
    let octets = v6.octets();
    let v4 = |at: usize| {
        IpAddr::V4(Ipv4Addr::new(
            octets[at],
            octets[at + 1],
            octets[at + 2],
            octets[at + 3],
        ))
    };
    let is_plain = v6.is_loopback() || v6.is_unspecified();
    match v6.segments() {
        // ::a.b.c.d, and NAT64's 64:ff9b::a.b.c.d and 64:ff9b:1::a.b.c.d.
        [0, 0, 0, 0, 0, 0, ..] if !is_plain => forms.push(v4(12)),
        [0x64, 0xff9b, ..] => forms.push(v4(12)),
        // 2002:aabb:ccdd::
        [0x2002, ..] => forms.push(v4(2)),
        _ => {}
    }
    forms
}

/// The special purpose of an address, if it has one (IANA's registries of special-purpose addresses).
fn special_purpose(ip: IpAddr) -> Option<&'static str> {
    match ip {
        IpAddr::V4(v4) => special_v4(v4),
        IpAddr::V6(v6) => special_v6(v6),
    }
}

fn special_v4(ip: Ipv4Addr) -> Option<&'static str> {
    let what = match ip.octets() {
        [0, ..] => "an unspecified address",
        [127, ..] => "a loopback address",
        [10, ..] | [172, 16..=31, ..] | [192, 168, ..] => "a private network address",
        // Contains a cloud's metadata service, 100.100.100.200.
        [100, 64..=127, ..] => "a carrier-grade NAT address",
        [169, 254, ..] => "a link-local address, as used by cloud metadata services",
        // Contains another cloud's metadata service, 192.0.0.192.
        [192, 0, 0, _] => "an address reserved for IETF protocols",
        [168, 63, 129, 16] => "a cloud metadata service address",
        [198, 18..=19, ..] => "an address reserved for benchmarking",
        [224..=239, ..] => "a multicast address",
        [240..=255, ..] => "a reserved address",
        _ => return None,
    };
    Some(what)
}

fn special_v6(ip: Ipv6Addr) -> Option<&'static str> {
    let first = ip.segments()[0];
    let what = match first {
        _ if ip.is_unspecified() => "an unspecified address",
        _ if ip.is_loopback() => "a loopback address",
        _ if first & 0xfe00 == 0xfc00 => "a private network address",
        _ if first & 0xffc0 == 0xfe80 => "a link-local address",
        _ if first & 0xffc0 == 0xfec0 => "a private network address",
        _ if first & 0xff00 == 0xff00 => "a multicast address",
        // 2001::/23 is for protocols; Teredo, 2001::/32, is part of it and contains IPv4 addresses.
        0x2001 if ip.segments()[1] < 0x200 => "an address reserved for IETF protocols",
        _ => return None,
    };
    Some(what)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check_address(settings: GuardSettings, host: &str, to: &str) -> Result<(), &'static str> {
        Guard::new(settings).check_address(host, to.parse().unwrap(), Origin::User)
    }

    #[test]
    fn public_addresses_are_allowed_and_special_ones_blocked() {
        for good in [
            "1.1.1.1:80",
            "172.32.0.1:443",
            "100.128.0.1:80",
            "[2606:4700::1111]:443",
            "[64:ff9b::101:101]:443",
            "[2002:101:101::1]:80",
        ] {
            assert_eq!(
                check_address(GuardSettings::default(), "h", good),
                Ok(()),
                "{good}"
            );
        }
        for bad in [
            "0.0.0.0:80",
            "0.1.2.3:80",
            "127.0.0.1:80",
            "127.8.8.8:80",
            "10.1.2.3:80",
            "172.16.0.1:80",
            "172.31.255.255:80",
            "192.168.1.1:80",
            "100.64.0.1:80",
            "100.100.100.200:80",
            "169.254.169.254:80",
            "168.63.129.16:80",
            "192.0.0.192:80",
            "198.19.0.1:80",
            "224.0.0.1:80",
            "255.255.255.255:80",
            "[::]:80",
            "[::1]:80",
            "[fe80::1]:80",
            "[febf::1]:80",
            "[fec0::1]:80",
            "[fd00:ec2::254]:80",
            "[fc00::1]:80",
            "[ff02::1]:80",
            "[2001::1]:80",
            "[::ffff:127.0.0.1]:80",
            "[::ffff:169.254.169.254]:80",
            "[::ffff:10.0.0.1]:80",
            "[::10.0.0.1]:80",
            "[64:ff9b::a00:1]:80",
            "[64:ff9b:1::7f00:1]:80",
            "[2002:a9fe:a9fe::]:80",
        ] {
            assert!(
                check_address(GuardSettings::default(), "h", bad).is_err(),
                "{bad}"
            );
        }
    }

    #[test]
    fn allow_loopback_allows_only_loopback() {
        let laptop = || GuardSettings {
            allow_loopback: true,
            ..GuardSettings::default()
        };
        for good in ["127.0.0.1:80", "[::1]:80", "[::ffff:127.0.0.1]:80"] {
            assert_eq!(check_address(laptop(), "localhost", good), Ok(()), "{good}");
        }
        for bad in ["0.0.0.0:80", "[::]:80", "10.0.0.1:80", "169.254.169.254:80"] {
            assert!(check_address(laptop(), "localhost", bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn allowlist_admits_networks_and_hosts() {
        let settings = || GuardSettings {
            allow: vec![
                "10.1.0.0/16".parse().unwrap(),
                "fd00::/8".parse().unwrap(),
                "Hooks.Internal".parse().unwrap(),
                "192.168.0.7".parse().unwrap(),
            ],
            ..GuardSettings::default()
        };
        for (host, good) in [
            ("a", "10.1.2.3:80"),
            ("a", "[::ffff:10.1.2.3]:80"),
            ("a", "[fd12::1]:80"),
            ("a", "192.168.0.7:80"),
            ("hooks.internal", "172.16.0.1:80"),
            ("HOOKS.internal.", "172.16.0.1:80"),
        ] {
            assert_eq!(
                check_address(settings(), host, good),
                Ok(()),
                "{host} {good}"
            );
        }
        for (host, bad) in [
            ("a", "10.2.0.1:80"),
            ("a", "192.168.0.8:80"),
            ("x.hooks.internal", "172.16.0.1:80"),
            ("a", "[fc00::1]:80"),
        ] {
            assert!(
                check_address(settings(), host, bad).is_err(),
                "{host} {bad}"
            );
        }
        let all: Allowed = "0.0.0.0/0".parse().unwrap();
        assert!(all.has_address("10.0.0.1".parse().unwrap()));
        for bad in ["", "10.0.0.0/33", "10.0.0/8", "a b", "::/129", "http://a"] {
            assert!(bad.parse::<Allowed>().is_err(), "{bad}");
        }
    }

    #[test]
    fn cluster_ports_are_always_blocked() {
        let settings = || GuardSettings {
            allow_loopback: true,
            allow: vec!["0.0.0.0/0".parse().unwrap(), "me".parse().unwrap()],
            own_ports: [4566].into(),
            own_addresses: ["203.0.113.7".parse().unwrap()].into(),
        };
        for bad in [
            "127.0.0.1:4566",
            "127.3.3.3:4566",
            "[::1]:4566",
            "0.0.0.0:4566",
            "203.0.113.7:4566",
            "[::ffff:203.0.113.7]:4566",
        ] {
            assert_eq!(
                check_address(settings(), "me", bad),
                Err("a port of this cluster"),
                "{bad}"
            );
        }
        assert_eq!(check_address(settings(), "me", "127.0.0.1:4567"), Ok(()));
        assert_eq!(check_address(settings(), "me", "203.0.113.8:4566"), Ok(()));
        let guard = Guard::new(settings());
        let newcomer: SocketAddr = "203.0.113.8:4566".parse().unwrap();
        guard.set_members([newcomer.ip()].into());
        assert!(guard.check_address("me", newcomer, Origin::User).is_err());
        guard.set_members(BTreeSet::new());
        assert!(guard.check_address("me", newcomer, Origin::User).is_ok());
    }

    #[tokio::test]
    async fn resolve_filters_blocked_addresses() {
        let guard = Guard::default();
        let rejected = guard.resolve("localhost", 80, Origin::User).await;
        assert!(
            matches!(rejected, Err(NoAddress::Blocked { .. })),
            "{rejected:?}"
        );
        let by_operator = guard.resolve("localhost", 80, Origin::Operator).await;
        assert!(by_operator.unwrap().iter().all(|at| at.ip().is_loopback()));
        let literal = guard.resolve("[::1]", 80, Origin::User).await;
        assert!(matches!(literal, Err(NoAddress::Blocked { .. })));
        let mixed = vec![
            "10.0.0.1:80".parse().unwrap(),
            "1.1.1.1:80".parse().unwrap(),
        ];
        let admitted = guard.admit("h", mixed, Origin::User).unwrap();
        assert_eq!(admitted, ["1.1.1.1:80".parse().unwrap()]);
        let none = guard.admit("h", Vec::new(), Origin::User);
        assert!(matches!(none, Err(NoAddress::Empty(_))));
    }
}
