//! The simulated network, with the production TLS code on every connection.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{FutureExt as _, StreamExt as _};
use levada_rpc::{Connection, Incoming, PeerTls, Transport};
use rustls::RootCertStore;
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::{PrivateKeyDer, ServerName};
use rustls::sign::CertifiedKey;

use super::MachineTransport;

/// The name that all certificates are for.
const NAME: &str = "levada-peers";
/// The maximum number of concurrent handshakes that a machine accepts.
const HANDSHAKES_MAX: usize = 64;
/// The time limit of a handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// One certificate for all machines.
pub(crate) fn certificate() -> io::Result<PeerTls> {
    let generated =
        rcgen::generate_simple_self_signed([NAME.to_owned()]).map_err(io::Error::other)?;
    let certificate = generated.cert.der().clone();
    let mut authorities = RootCertStore::empty();
    authorities
        .add(certificate.clone())
        .map_err(io::Error::other)?;
    let key =
        PrivateKeyDer::try_from(generated.signing_key.serialize_der()).map_err(io::Error::other)?;
    let key = any_supported_type(&key).map_err(io::Error::other)?;
    let certified = Arc::new(CertifiedKey::new(vec![certificate], key));
    let name = ServerName::try_from(NAME).map_err(io::Error::other)?;
    PeerTls::new(name, certified, authorities).map_err(io::Error::other)
}

/// A machine's transport with TLS.
#[derive(Debug)]
pub(crate) struct TlsTransport {
    pub(crate) below: MachineTransport,
    pub(crate) tls: PeerTls,
}

impl Transport for TlsTransport {
    fn connect(&self, address: &str) -> BoxFuture<'static, io::Result<Connection>> {
        let (connecting, tls) = (self.below.connect(address), self.tls.clone());
        async move { tls.connect(connecting.await?).await }.boxed()
    }

    fn listen(&self, address: SocketAddr) -> io::Result<Incoming> {
        let tls = self.tls.clone();
        let greet = move |connected: io::Result<Connection>| {
            let tls = tls.clone();
            async move {
                let accepted = tls.accept(connected.ok()?, &[]);
                tokio::time::timeout(HANDSHAKE_TIMEOUT, accepted)
                    .await
                    .ok()?
                    .ok()
            }
        };
        let greeted = self.below.listen(address)?.map(greet);
        let accepted = greeted.buffer_unordered(HANDSHAKES_MAX);
        Ok(accepted.filter_map(async |one| one.map(Ok)).boxed())
    }
}
