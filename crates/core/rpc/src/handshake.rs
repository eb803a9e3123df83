//! The handshake that opens a link: each node sends a greeting with its identity, and accepts or rejects the other.

use levada_types::NodeId;
use prost::Message as _;
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::{Code, Status};

use crate::peer::{Peer, Peers};
use crate::proto::{Greeting, Verdict};
use crate::roster::Remote;

const GREETING_KEY: &str = "levada-greeting-bin";
/// Why nodes reject a peer without a greeting.
pub const OUTDATED_PEER: &str = "a version before 0.4.0 cannot share a cluster with one after 0.4.0; run 0.4.0 on every node first";

/// Reads the greeting from the metadata of a request, response or error. Anonymous callers and versions before 0.4.0 send none.
pub(crate) fn read_greeting(metadata: &MetadataMap) -> Result<Option<Greeting>, Status> {
    let decode = |value: &MetadataValue<_>| {
        let greeting = value.to_bytes().ok().and_then(|b| Greeting::decode(b).ok());
        greeting.ok_or_else(|| Status::invalid_argument("the peer's greeting is invalid"))
    };
    metadata.get_bin(GREETING_KEY).map(decode).transpose()
}

/// Builds the gRPC metadata that carries this node's greeting, including whether this node accepts the receiver.
pub(crate) fn greeting_metadata(peers: &Peers, verdict: Option<(Remote, Verdict)>) -> MetadataMap {
    let mut metadata = MetadataMap::new();
    if let Some(mut greeting) = peers.roster().greeting() {
        greeting.accepted_by = peers.accepted_by();
        if let Some((remote, verdict)) = verdict {
            greeting.judged_run = remote.run;
            greeting.set_verdict(verdict);
        }
        let value = MetadataValue::from_bytes(&greeting.encode_to_vec());
        metadata.insert_bin(GREETING_KEY, value);
    }
    metadata
}

/// Admits or rejects the caller with the ID `node`. Returns the identity of the caller's process, and the metadata of
/// the response.
///
/// This never waits for this node's own dial to the caller, which could in turn be waiting for the caller's dial.
/// Instead, a rejection carries this node's greeting, so the caller can verify this node, and a later attempt succeeds.
pub(crate) fn admit(
    peers: &Peers,
    node: NodeId,
    request: &MetadataMap,
) -> Result<(Option<Remote>, MetadataMap), Status> {
    let roster = peers.roster();
    if let Some(reason) = roster.fence_reason() {
        return Err(Status::unavailable(reason.to_string()));
    }
    let greeting = read_greeting(request)?;
    if greeting.is_none() && node != NodeId(0) && roster.has_timeline() {
        return Err(Status::failed_precondition(OUTDATED_PEER));
    }
    let greeting = greeting.filter(|greeting| roster.applies_to(greeting));
    let remote = greeting.as_ref().map(Greeting::sender);
    let member = roster.address_of(node).filter(|_| roster.has_timeline());
    let member = member.map(|address| peers.get(&address));
    let at_address = member.as_ref().and_then(Peer::connected_process);
    let rejected = member.as_ref().and_then(Peer::rejection);
    let verdict = match (&greeting, rejected) {
        _ if at_address.is_some_and(|live| live.node == node && Some(live) != remote) => {
            peers.warn_of_duplicate(node);
            Verdict::Duplicate
        }
        (_, Some((run, verdict))) if Some(run) == remote => verdict,
        (Some(greeting), _) => roster.check_caller(greeting, at_address == remote),
        (None, _) => Verdict::Accepted,
    };
    let response = greeting_metadata(peers, remote.map(|remote| (remote, verdict)));
    if verdict != Verdict::Accepted {
        member.inspect(Peer::redial);
        let (code, message) = (Code::FailedPrecondition, describe_verdict(verdict));
        return Err(Status::with_metadata(code, message, response));
    }
    if let Some(greeting) = &greeting {
        roster.receive_verdict(greeting);
    }
    Ok((remote, response))
}

/// Describes the result of a handshake. The text is sent to the caller, which logs it.
fn describe_verdict(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Accepted => "the peer accepted this node",
        Verdict::Unconfirmed => {
            "the peer has not reached this process at its member address; check peers.address, DNS and firewalls"
        }
        Verdict::Duplicate => {
            "another process with this node's ID is running at its member address; stop this copy"
        }
        Verdict::Reverted | Verdict::Diverged => {
            "this node's data directory has lost writes that it had confirmed to the peer"
        }
    }
}
