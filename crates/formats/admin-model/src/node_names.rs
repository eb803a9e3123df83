//! The names by which people know nodes, such as `levada-2`. JSON documents identify nodes by ID.

use std::collections::BTreeMap;
use std::net::IpAddr;

/// Maps node IDs to names. A name is the first label of the peer address's host or, if that is ambiguous, the whole host.
/// Nodes that share a host or have no peer address are shown by ID.
#[derive(Clone, Debug, Default)]
pub struct NodeNames(BTreeMap<String, String>);

impl NodeNames {
    /// Takes the ID and peer address of every member.
    pub fn new(members: impl IntoIterator<Item = (impl ToString, impl AsRef<str>)>) -> Self {
        let members: Vec<_> = members.into_iter().collect();
        let is_unique = |name: &&str| {
            let mut matches = members.iter().filter(|(id, address)| {
                id.to_string() == *name || candidates(address.as_ref()).contains(name)
            });
            !name.is_empty() && matches.nth(1).is_none()
        };
        let names = members.iter().filter_map(|(id, address)| {
            let name = candidates(address.as_ref()).into_iter().find(is_unique)?;
            Some((id.to_string(), name.to_owned()))
        });
        Self(names.collect())
    }

    /// The node's name, if it has one.
    pub fn get(&self, id: &str) -> Option<&str> {
        self.0.get(id).map(String::as_str)
    }

    /// The node's name, or else its ID.
    pub fn name<'a>(&'a self, id: &'a str) -> &'a str {
        self.get(id).unwrap_or(id)
    }

    /// The ID of the node with this name. Other input, such as an ID or an address, is returned unchanged.
    pub fn resolve<'a>(&'a self, input: &'a str) -> &'a str {
        let found = self
            .0
            .iter()
            .find(|(_, name)| name.eq_ignore_ascii_case(input));
        found.map_or(input, |(id, _)| id)
    }

    /// Replaces the node IDs in a message with names.
    pub fn replace_ids(&self, message: &str) -> String {
        let is_separator = |c: char| !c.is_ascii_alphanumeric();
        let pieces = message.split_inclusive(is_separator).flat_map(|piece| {
            let word = piece.trim_end_matches(is_separator);
            [self.name(word), &piece[word.len()..]]
        });
        pieces.collect()
    }
}

/// The host of `HOST:PORT`.
pub(crate) fn host_of(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}

/// The possible names for an address, shortest first.
fn candidates(address: &str) -> [&str; 2] {
    let host = host_of(address).trim_matches(['[', ']']);
    match host.split_once('.') {
        Some((label, _)) if host.parse::<IpAddr>().is_err() => [label, host],
        _ => [host, host],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names() -> NodeNames {
        NodeNames::new([
            ("n1", "levada-0.levada-peers.svc:7100"),
            ("n2", "mq.east:7100"),
            ("n3", "mq.west:7100"),
            ("n4", "10.0.0.4:7100"),
            ("n5", "[fd00::5]:7100"),
            ("n6", "127.0.0.1:7101"),
            ("n7", "127.0.0.1:7102"),
            ("n8", ""),
        ])
    }

    #[test]
    fn ids_are_replaced_by_the_shortest_unique_name() {
        assert_eq!(
            names().replace_ids("`n1`, n2→n3 n4 n5 n6 n7 n8 n11 n1"),
            "`levada-0`, mq.east→mq.west 10.0.0.4 fd00::5 n6 n7 n8 n11 levada-0"
        );
    }

    #[test]
    fn only_unique_names_resolve() {
        assert_eq!(names().resolve("Levada-0"), "n1");
        for other in ["mq", "127.0.0.1", "n2", "mq.east:7100", ""] {
            assert_eq!(names().resolve(other), other);
        }
    }
}
