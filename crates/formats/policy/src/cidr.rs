//! Ranges of IP addresses, as `10.0.0.0/24`.

use std::net::IpAddr;

use ipnet::IpNet;

/// A network whose host bits are zero, so that equal ranges compare equal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct Cidr(IpNet);

impl Cidr {
    /// Parses a range. Errors are worded as in AWS's rules library.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let Some((address, bits)) = text.split_once('/').filter(|(address, bits)| {
            !address.is_empty() && !bits.is_empty() && !bits.contains('/')
        }) else {
            return Err("Malformed CIDR, one '/' required".to_owned());
        };
        let Ok(bits) = bits.parse::<i32>() else {
            return Err("Malformed CIDR, mask bits must be an integer".to_owned());
        };
        if bits < 0 {
            return Err("Malformed CIDR, mask bits must not be negative".to_owned());
        }
        let Ok(ip) = address.parse::<IpAddr>() else {
            let written = |found: char| found.is_ascii_hexdigit() || found == '.' || found == ':';
            let kind = if address.chars().all(written) {
                "Invalid"
            } else {
                "Nonstandard"
            };
            return Err(format!("{kind} IP address: {address}"));
        };
        let range = u8::try_from(bits).ok().and_then(|bits| Self::new(ip, bits));
        range.ok_or_else(|| match ip {
            IpAddr::V4(_) => "IPv4 mask bits must be < 33".to_owned(),
            IpAddr::V6(_) => "IPv6 mask bits must be < 129".to_owned(),
        })
    }

    /// The network that contains `ip`; `None` if the prefix is longer than the address.
    pub(crate) fn new(ip: IpAddr, prefix_len: u8) -> Option<Self> {
        Some(Self(IpNet::new(ip, prefix_len).ok()?.trunc()))
    }

    /// Parses a range, or a single address as a range with the full prefix length.
    pub(crate) fn parse_or_address(text: &str) -> Result<Self, String> {
        text.parse::<IpAddr>()
            .map_or_else(|_| Self::parse(text), |ip| Ok(Self(ip.into())))
    }

    /// Whether S3 considers the range too large to restrict access.
    pub(crate) fn is_broad(self) -> bool {
        self.prefix_len() < self.0.max_prefix_len() / 4
    }

    pub(crate) fn prefix_len(self) -> u8 {
        self.0.prefix_len()
    }

    pub(crate) fn contains(self, text: &str) -> bool {
        text.parse::<IpAddr>().is_ok_and(|ip| self.0.contains(&ip))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_contains_only_its_addresses() {
        let cases = [
            ("10.0.0.0/24", "10.0.0.0", true),
            ("10.0.0.0/24", "10.0.0.255", true),
            ("10.0.0.0/24", "10.1.1.0", false),
            ("10.0.0.77/24", "10.0.0.1", true),
            ("0.0.0.0/0", "255.1.2.3", true),
            ("0.0.0.0/0", "::1", false),
            ("10.1.2.3/32", "10.1.2.3", true),
            ("10.1.2.3/32", "10.1.2.4", false),
            ("2001:db8::/32", "2001:0DB8:ffff::1", true),
            ("2001:db8::/32", "2001:db9::", false),
            ("::/0", "::1", true),
            ("::1/128", "0:0:0:0:0:0:0:1", true),
            ("10.0.0.0/8", "ten", false),
            ("10.0.0.0/8", "", false),
        ];
        for (range, address, expected) in cases {
            let contains = Cidr::parse(range).map(|range| range.contains(address));
            assert_eq!(contains, Ok(expected), "{range} {address}");
        }
    }

    /// The messages are those of AWS's rules library (aws/event-ruler, CIDR).
    #[test]
    fn invalid_ranges_return_aws_error_messages() {
        let cases = [
            ("10.0.0.0", "Malformed CIDR, one '/' required"),
            ("10.0.0.0/8/8", "Malformed CIDR, one '/' required"),
            ("10.0.0.0/x", "Malformed CIDR, mask bits must be an integer"),
            (
                "10.0.0.0/-1",
                "Malformed CIDR, mask bits must not be negative",
            ),
            ("10.0.0.0/33", "IPv4 mask bits must be < 33"),
            ("::/129", "IPv6 mask bits must be < 129"),
            ("::/300", "IPv6 mask bits must be < 129"),
            ("10.0.0.300/8", "Invalid IP address: 10.0.0.300"),
            ("host.example/8", "Nonstandard IP address: host.example"),
        ];
        for (text, expected) in cases {
            assert_eq!(Cidr::parse(text), Err(expected.to_owned()), "{text}");
        }
    }
}
