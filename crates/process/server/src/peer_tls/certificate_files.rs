//! The operator's own node certificate, key and CA.
//!
//! The files are reloaded like those of the client listener. Open connections are not affected. Nodes do not reload
//! at the same time, so one whose certificate and CA were replaced together retains the previous ones for a while, and
//! uses them with peers that have not reloaded yet.

use std::convert::Infallible;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::{Duration, Instant};

use levada_gateway::{read_authorities, read_certified};
use levada_rpc::PeerTls;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tracing::info;

use super::PeerTlsError;
use crate::certificate_expiry::Lifetime;
use crate::config::PeerTls as Settings;
use crate::tls;

/// How long a replaced CA remains in use. Kubernetes updates a mounted Secret within about two minutes.
pub(super) const CA_OVERLAP: Duration = Duration::from_secs(3_600);
/// The number of replaced CAs that remain in use.
const PREVIOUS_CAS_MAX: usize = 3;

/// The loaded files.
#[derive(Debug)]
pub(super) struct CertificateFiles {
    settings: Settings,
    pub(super) state: RwLock<State>,
}

#[derive(Debug)]
pub(super) struct State {
    current: Loaded,
    /// The identities with replaced CAs, newest first, and when each was replaced.
    pub(super) previous: Vec<(PeerTls, Instant)>,
}

/// The contents of the files.
#[derive(Debug)]
struct Loaded {
    tls: PeerTls,
    digest: Vec<u8>,
    lifetimes: Vec<Lifetime>,
}

impl CertificateFiles {
    /// Reads the files. Blocks on the disk.
    pub(super) fn load(settings: &Settings) -> Result<Self, PeerTlsError> {
        Ok(Self {
            state: RwLock::new(State {
                current: read(settings)?,
                previous: Vec::new(),
            }),
            settings: settings.clone(),
        })
    }

    /// The current identity, followed by the previous ones that are still in use.
    pub(super) fn identities(&self) -> Vec<PeerTls> {
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        let in_use = state.previous.iter();
        let in_use = in_use.filter(|(_, replaced_at)| replaced_at.elapsed() < CA_OVERLAP);
        let previous = in_use.map(|(tls, _)| tls);
        let identities = std::iter::once(&state.current.tls).chain(previous);
        identities.cloned().collect()
    }

    /// The validity periods of the current certificate and CA.
    pub(super) fn lifetimes(&self) -> Vec<Lifetime> {
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        state.current.lifetimes.clone()
    }

    /// Reloads the files if they have changed and are consistent. Returns whether it did. Blocks on the disk.
    pub(super) fn reload(&self) -> Result<bool, PeerTlsError> {
        let (new, now) = (read(&self.settings)?, UnixTime::now());
        let mut state = self.state.write().unwrap_or_else(PoisonError::into_inner);
        if new.digest == state.current.digest {
            return Ok(false);
        }
        let old = state.current.tls.clone();
        if old.trusts(&old, now) && !new.tls.trusts(&new.tls, now) {
            return Err(PeerTlsError::Untrusted);
        }
        // If the old CA file already had the new CA, the operator is staging the change, and a removal applies at once.
        if !old.trusts(&new.tls, now) {
            info!(
                overlap_secs = CA_OVERLAP.as_secs(),
                "the CA for nodes has changed; the previous one remains in use for peers that have not reloaded yet"
            );
            state.previous.insert(0, (old, Instant::now()));
            state.previous.truncate(PREVIOUS_CAS_MAX);
        }
        state.current = new;
        Ok(true)
    }

    /// Reloads the files periodically.
    pub(super) async fn follow(self: Arc<Self>) -> Infallible {
        tls::reload_periodically("nodes", None, move || self.reload()).await
    }
}

fn read(settings: &Settings) -> Result<Loaded, PeerTlsError> {
    let (certified, mut digest) = read_certified(&settings.certificate, &settings.key)?;
    let (authorities, authority_id) = read_authorities(&settings.ca)?;
    digest.extend(&authority_id);
    // During a staged change, the file also has the CA that is being retired.
    let pem = levada_types::read_text(&settings.ca).unwrap_or_default();
    let cas = CertificateDer::pem_slice_iter(pem.as_bytes());
    let cas = cas.filter_map(|ca| Lifetime::of_chain("peers.tls.ca", &[ca.ok()?]));
    let mut lifetimes = Vec::from_iter(cas.max_by_key(|lifetime| lifetime.not_after));
    lifetimes.extend(Lifetime::of_chain("peers.tls.certificate", &certified.cert));
    let name = ServerName::try_from(settings.name.clone());
    let name = name.map_err(|_| PeerTlsError::Name(settings.name.clone()))?;
    let tls = PeerTls::new(name, certified, authorities).map_err(PeerTlsError::Library)?;
    Ok(Loaded {
        tls: tls.with_authority_id(authority_id),
        digest,
        lifetimes,
    })
}
