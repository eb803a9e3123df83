//! `[peers]`: the members of a cluster, and how they authenticate each other.
//!
//! A peer listener outside the loopback always has a credential: a shared secret, a certificate, or both.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use levada_node::RepairOptions;

use super::listen::Listen;
use super::{ConfigError, Secret, file};

/// The default host and port of the peer listener: all interfaces, and the port that the Kubernetes manifests and the
/// examples use.
const PEERS_LISTEN_DEFAULT: SocketAddr =
    SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::UNSPECIFIED), 7100);

/// The peer settings, and the initial members of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peers {
    /// Where this node listens for the others.
    pub listen: SocketAddr,
    /// Where the others reach this node.
    pub address: String,
    /// The peer addresses of the initial members. A node that is not among them does not create a cluster, but requests
    /// to join theirs.
    pub members: Vec<String>,
    /// Whether a node that was removed from the cluster clears its data directory and requests to join again.
    pub rejoin: bool,
    /// The node's failure domain, such as a rack or a site. Empty if it is not set.
    pub zone: String,
    /// Automatic repair.
    pub repair: RepairOptions,
    /// The node's own certificate, if it has one.
    pub tls: Option<PeerTls>,
    /// The cluster's shared secret, if it has one.
    pub secret: Option<PeerSecret>,
    /// Whether a member of a cluster that has run without a credential uses plaintext until every member has one.
    pub allow_plain: bool,
}

/// The source of the cluster's shared secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerSecret {
    /// In a file.
    File(PathBuf),
    /// In the setting itself.
    Text(Secret),
}

/// The default name for which all node certificates are issued.
pub const PEER_NAME_DEFAULT: &str = "levada-peers";

/// The operator's own certificate for TLS between nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerTls {
    /// The PEM file with this node's certificate and its chain.
    pub certificate: PathBuf,
    /// The certificate's private key.
    pub key: PathBuf,
    /// The certificate authorities that sign node certificates.
    pub ca: PathBuf,
    /// The name for which all node certificates are issued.
    pub name: String,
}

/// Fills in the defaults of `[peers.tls]`. The three files must be set together.
fn certificate(file: file::PeerTls) -> Result<Option<PeerTls>, ConfigError> {
    match (file.certificate, file.key, file.ca) {
        (None, None, None) => Ok(None),
        (Some(certificate), Some(key), Some(ca)) => Ok(Some(PeerTls {
            certificate,
            key,
            ca,
            name: file.name.unwrap_or_else(|| PEER_NAME_DEFAULT.to_owned()),
        })),
        _ => Err(ConfigError::Inconsistent(
            "peers.tls requires three files: certificate and key (for this node) and ca (the CA that signs all node certificates); generate them with `levada certs create`".to_owned(),
        )),
    }
}

/// Fills in the defaults of `[peers]`. Without any setting, the node runs alone.
pub(super) fn complete(
    file: file::Peers,
    variable: &impl Fn(&str) -> Option<String>,
) -> Result<Option<Peers>, ConfigError> {
    let inconsistent = |text: String| Err(ConfigError::Inconsistent(text));
    match (&file.listen, file.members.is_empty()) {
        (None, true) if file.address.is_none() && file.zone.is_none() => return Ok(None),
        (None, _) => return inconsistent("peers.listen is not set, but other peers settings are; set it to the address on which this node listens for other nodes, such as 0.0.0.0:7100".into()),
        (Some(_), true) => return inconsistent("peers.listen is set but peers.members is not; list every node of the cluster, including this one, or omit both settings to run a single node".into()),
        (Some(_), false) => {}
    }
    let Some(listen) = file.listen else {
        return Ok(None);
    };
    if let Some(twice) = file
        .members
        .iter()
        .enumerate()
        .find(|(n, member)| file.members[..*n].contains(member))
    {
        return inconsistent(format!("peers.members lists {} twice", twice.1));
    }
    let own = match file.address {
        Some(address) => Some(address),
        None => own_address(&file.members, &listen, variable("HOSTNAME").as_deref()),
    };
    let Some(address) = own else {
        return inconsistent(format!(
            "cannot determine which of peers.members ({}) is this node. Set peers.address or LEVADA_PEERS_ADDRESS to this node's entry, or to an unlisted address if the node is joining an existing cluster",
            file.members.join(", ")
        ));
    };
    let (listen, allow_plain) = (listen.or(PEERS_LISTEN_DEFAULT), file.tls.allow_plain);
    let tls = certificate(file.tls)?;
    let secret = match (file.secret_file, file.secret) {
        (Some(_), Some(_)) => {
            return inconsistent(
                "only one of peers.secret_file and peers.secret can be set".into(),
            );
        }
        (Some(path), None) => Some(PeerSecret::File(path)),
        (None, text) => text.map(|text| PeerSecret::Text(Secret(text))),
    };
    if tls.is_none() && secret.is_none() && !listen.ip().is_loopback() {
        return inconsistent(missing_credential(listen, variable));
    }
    let repair = RepairOptions::default();
    Ok(Some(Peers {
        listen,
        address,
        members: file.members,
        rejoin: file.rejoin.unwrap_or(false),
        zone: file.zone.unwrap_or_default(),
        repair: RepairOptions {
            after_secs: file.repair_after_secs.unwrap_or(repair.after_secs),
            mib_per_sec: file.repair_mib_per_sec.unwrap_or(repair.mib_per_sec),
        },
        // A node with a certificate may belong to a cluster that already requires TLS.
        allow_plain: allow_plain.unwrap_or(tls.is_none()),
        tls,
        secret,
    }))
}

/// The error for a reachable peer port without a credential. In a pod of the Helm chart, it names the chart's Secret.
fn missing_credential(listen: SocketAddr, variable: &impl Fn(&str) -> Option<String>) -> String {
    let remedy = match (variable("POD_NAMESPACE"), variable("LEVADA_KUBERNETES_SERVICE")) {
        (Some(namespace), Some(name)) => format!(
            "  kubectl -n {namespace} create secret generic {name} --from-literal=LEVADA_PEERS_SECRET=\"$(openssl rand -hex 32)\"\n\nThe pods read it when they restart."
        ),
        _ => "  levada certs secret --out peer.secret\n\nCopy that file to every node, and set peers.secret_file or LEVADA_PEERS_SECRET_FILE to its path.".to_owned(),
    };
    format!(
        "peers.listen is {listen}, which other machines can reach, so the nodes must authenticate each other. Create one secret for the whole cluster:\n\n{remedy} A running cluster adopts the secret one node at a time. To use your own certificates instead, set peers.tls"
    )
}

/// Finds this node among the members: the one with its listen address, or else the only one whose host is or starts
/// with this machine's name, as for the pods of a StatefulSet.
fn own_address(members: &[String], listen: &Listen, hostname: Option<&str>) -> Option<String> {
    let address = listen.or(PEERS_LISTEN_DEFAULT).to_string();
    let is_listener = |member: &&String| {
        let is_localhost = member
            .strip_prefix("localhost:")
            .map(|port| format!("127.0.0.1:{port}"));
        **member == listen.written || **member == address || is_localhost.as_ref() == Some(&address)
    };
    if let Some(exact) = members.iter().find(is_listener) {
        return Some(exact.clone());
    }
    let hostname = hostname.filter(|name| !name.is_empty())?;
    let is_this = |member: &&String| {
        let host = member
            .rsplit_once(':')
            .map_or(member.as_str(), |(host, _)| host);
        host == hostname
            || host
                .strip_prefix(hostname)
                .is_some_and(|rest| rest.starts_with('.'))
    };
    let mut named = members.iter().filter(is_this);
    named.next().filter(|_| named.next().is_none()).cloned()
}
