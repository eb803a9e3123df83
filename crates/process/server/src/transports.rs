//! Builds the outbound transports from the configuration.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use levada_outbound::{
    BadUrl, Client, ClientSettings, Endpoint, Guard, GuardSettings, Roots, Sockets,
    TlsSettingsError, Transport,
};
use levada_sns::deliver::EgressSettings;
use levada_sns::transport::{
    MailSettings, MailSettingsError, Mailer, Push, PushAddresses, Senders, SmsBody, SmsGateway,
    SmsSettings, SmsSettingsError,
};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use thiserror::Error;

use crate::config::{self, Config};

/// How often the members' host names are resolved.
const MEMBERS_RESOLVE_INTERVAL: Duration = Duration::from_secs(10);

/// Why the outbound transports cannot be set up.
#[derive(Debug, Error)]
pub enum TransportsError {
    /// The trusted certificates cannot be read.
    #[error("delivery.trust: {path}: {error}")]
    Trust {
        /// The file.
        path: PathBuf,
        /// Why it is unusable.
        error: String,
    },
    /// TLS cannot be set up.
    #[error("failed to set up TLS for outbound deliveries: {0}")]
    Tls(#[from] TlsSettingsError),
    /// The mail server cannot be used.
    #[error("delivery.mail: {0}")]
    Mail(#[from] MailSettingsError),
    /// The SMS gateway cannot be used.
    #[error("delivery.sms: {0}")]
    Sms(#[from] SmsSettingsError),
    /// A URL is invalid. Loading the configuration has already checked for that.
    #[error("delivery: {0}")]
    Url(#[from] BadUrl),
}

/// All outbound transports.
#[derive(Clone, Debug)]
pub(crate) struct Transports {
    senders: Senders,
    egress: EgressSettings,
    guard: Arc<Guard>,
}

impl Transports {
    /// Builds the configured transports. It resolves the other nodes' names, so that deliveries to their ports can be
    /// blocked. If `transport` is given, it replaces the network for HTTP requests.
    pub(crate) async fn open(
        config: &Config,
        transport: Option<Arc<dyn Transport>>,
    ) -> Result<Self, TransportsError> {
        let delivery = &config.delivery;
        let configured = config.peers.iter().flat_map(|peers| peers.members.clone());
        let guard = Arc::new(Guard::new(GuardSettings {
            allow_loopback: delivery.allow_loopback,
            allow: delivery.allow.clone(),
            own_ports: own_ports(config),
            own_addresses: addresses_of(configured.collect()).await,
        }));
        let roots = roots(delivery.trust.clone())?;
        let sockets = Sockets::default();
        let settings = ClientSettings {
            roots: roots.clone(),
            attempt_time: None,
        };
        let mut client = Client::new(&settings, guard.clone(), sockets.clone())?;
        if let Some(transport) = transport {
            client = client.with_transport(transport);
        }
        let mail = delivery.mail.as_ref();
        let mailer = mail.map(|mail| Mailer::new(&mail_settings(mail, roots), sockets));
        let sms = delivery.sms.as_ref();
        let lambda = delivery.lambda.as_deref();
        let senders = Senders {
            mailer: mailer.transpose()?,
            sms: sms
                .map(|sms| SmsGateway::new(&sms_settings(sms)))
                .transpose()?,
            push: Push::new(client.clone(), &delivery.push)?,
            transports: levada_outbound::Transports {
                client,
                function_endpoint: lambda.map(Endpoint::parse).transpose()?,
            },
        };
        let exit = EgressSettings {
            has_push_addresses: delivery.push != PushAddresses::default(),
            stores_copies: delivery.keep_copies,
        };
        Ok(Self {
            senders,
            egress: exit,
            guard,
        })
    }

    /// Blocks deliveries to the ports of members that join or move later. `members` returns their peer addresses.
    pub(crate) async fn follow(&self, members: impl Fn() -> Vec<String>) -> Infallible {
        loop {
            self.guard.set_members(addresses_of(members()).await);
            tokio::time::sleep(MEMBERS_RESOLVE_INTERVAL).await;
        }
    }

    /// Handles to the transports. All handles share the same limits.
    pub(crate) fn senders(&self) -> Senders {
        self.senders.clone()
    }

    /// The settings that select where messages are sent.
    pub(crate) fn exit_settings(&self) -> EgressSettings {
        self.egress
    }
}

/// The ports on which this cluster's nodes listen: those of this node, and those of the configured peers.
fn own_ports(config: &Config) -> BTreeSet<u16> {
    let peers = config.peers.as_ref();
    let members = peers.into_iter().flat_map(|peers| &peers.members);
    let ports = members.filter_map(|member| member.rsplit_once(':')?.1.parse().ok());
    [config.http_listen.port()]
        .into_iter()
        .chain(config.tls.as_ref().map(|tls| tls.listen.port()))
        .chain(peers.map(|peers| peers.listen.port()))
        .chain(ports)
        .collect()
}

async fn addresses_of(members: Vec<String>) -> BTreeSet<IpAddr> {
    let mut addresses = BTreeSet::new();
    for member in members {
        // A name that does not resolve now is retried later. Private addresses are rejected anyway, unless they are
        // allowed.
        if let Ok(found) = tokio::net::lookup_host(member.as_str()).await {
            addresses.extend(found.map(|address| address.ip()));
        }
    }
    addresses
}

fn roots(trust: Option<PathBuf>) -> Result<Roots, TransportsError> {
    let Some(path) = trust else {
        return Ok(Roots::Platform);
    };
    let bad = |error: String| TransportsError::Trust {
        path: path.clone(),
        error,
    };
    let pem = levada_types::read_text(&path).map_err(|error| bad(error.to_string()))?;
    let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect();
    match certificates {
        Ok(certificates) if !certificates.is_empty() => Ok(Roots::PlatformAnd(certificates)),
        Ok(_) => Err(bad("the file contains no certificate".to_owned())),
        Err(error) => Err(bad(error.to_string())),
    }
}

fn mail_settings(mail: &config::Mail, roots: Roots) -> MailSettings {
    let credentials = mail.credentials.as_ref();
    MailSettings {
        host: mail.host.clone(),
        port: mail.port,
        security: mail.security,
        credentials: credentials.map(|(user, password)| (user.clone(), password.0.clone())),
        from: mail.from.clone(),
        roots,
        attempt_time: None,
    }
}

fn sms_settings(sms: &config::Sms) -> SmsSettings {
    let headers = sms.headers.iter();
    SmsSettings {
        url: sms.url.0.clone(),
        method: sms.method.clone(),
        headers: headers
            .map(|(name, value)| (name.clone(), value.0.clone()))
            .collect(),
        body: match &sms.body {
            config::SmsBody::None => SmsBody::None,
            config::SmsBody::Form(form) => {
                SmsBody::Form(form.iter().map(|(n, v)| (n.clone(), v.clone())).collect())
            }
            config::SmsBody::Json(json) => SmsBody::Json(json.clone()),
        },
        success: sms.success.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trust_file_may_have_a_byte_order_mark_and_an_undecodable_one_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("trust.pem");
        let load = |bytes: &[u8]| {
            std::fs::write(&path, bytes).unwrap();
            roots(Some(path.clone()))
                .err()
                .map(|error| error.to_string())
        };
        let pem = "\u{feff}-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
        assert_eq!(load(pem.as_bytes()), None);
        assert!(
            load(b"\xfc")
                .unwrap()
                .contains("trust.pem: line 1 is not UTF-8")
        );
    }
}
