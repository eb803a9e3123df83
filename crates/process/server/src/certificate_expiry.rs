//! Reports when the certificates in use expire, to `levada doctor` and to Prometheus.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use levada_cluster::Notice;
use levada_host::prometheus::Page;
use rustls::pki_types::CertificateDer;
use x509_cert::Certificate;
use x509_cert::der::Decode as _;

use crate::peer_tls::TlsTransport;

/// The longest time before its expiry at which a certificate is reported.
const WARNING_PERIOD_MAX: Duration = Duration::from_secs(30 * 86_400);

/// A certificate's validity period, as times since the Unix epoch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Lifetime {
    setting: &'static str,
    not_before: Duration,
    pub(crate) not_after: Duration,
}

impl Lifetime {
    /// That of the certificate which expires first.
    pub(crate) fn of_chain(setting: &'static str, chain: &[CertificateDer<'_>]) -> Option<Self> {
        let lifetimes = chain.iter().filter_map(|der| {
            let certificate = Certificate::from_der(der).ok()?;
            let validity = certificate.tbs_certificate().validity();
            Some(Self {
                setting,
                not_before: validity.not_before.to_unix_duration(),
                not_after: validity.not_after.to_unix_duration(),
            })
        });
        lifetimes.min_by_key(|lifetime| lifetime.not_after)
    }

    /// cert-manager and ACME clients renew when a third of the period remains, so at a quarter a renewal is overdue.
    fn is_expiring(&self, now: Duration) -> bool {
        let period = self.not_after.saturating_sub(self.not_before);
        now + WARNING_PERIOD_MAX.min(period / 4) >= self.not_after
    }

    fn notice(&self, now: Duration) -> Option<Notice> {
        let state = match self
            .not_after
            .checked_sub(now)
            .map(|left| left.as_secs() / 3_600)
        {
            None => "has expired".to_owned(),
            Some(hours @ ..48) => format!("expires in less than {} hours", hours + 1),
            Some(hours) => format!("expires in {} days", hours / 24),
        };
        self.is_expiring(now).then(|| Notice {
            is_problem: now > self.not_after,
            text: format!(
                "the certificate in {} {state}; renew it (nodes reload certificates without a restart)",
                self.setting
            ),
        })
    }
}

/// The certificates that a node has loaded.
#[derive(Clone, Default)]
pub(crate) struct Certificates {
    pub(crate) clients: Option<Arc<levada_gateway::Tls>>,
    pub(crate) peers: Option<TlsTransport>,
}

impl Certificates {
    fn lifetimes(&self) -> impl Iterator<Item = Lifetime> {
        let clients = self.clients.iter();
        let clients =
            clients.filter_map(|tls| Lifetime::of_chain("http.tls.certificate", &tls.chain()));
        clients.chain(self.peers.iter().flat_map(TlsTransport::lifetimes))
    }

    pub(crate) fn notices(&self) -> impl Iterator<Item = Notice> {
        self.lifetimes()
            .filter_map(|lifetime| lifetime.notice(now()))
            .chain(self.peers.as_ref().and_then(TlsTransport::notice))
    }

    pub(crate) fn write_metrics(&self, page: &mut Page) {
        let name = "levada_certificate_expiry_timestamp_seconds";
        page.family(
            name,
            "gauge",
            "When a TLS certificate in use expires, in seconds since the Unix epoch",
        );
        for lifetime in self.lifetimes() {
            page.line(
                name,
                &[("setting", &lifetime.setting)],
                lifetime.not_after.as_secs(),
            );
        }
        let name = "levada_certificate_expiring";
        page.family(name, "gauge", "1 if a TLS certificate in use has less than 30 days and less than a quarter of its validity period left");
        for lifetime in self.lifetimes() {
            page.line(
                name,
                &[("setting", &lifetime.setting)],
                u8::from(lifetime.is_expiring(now())),
            );
        }
    }
}

/// TLS verifies certificates against the wall clock, not cluster time.
fn now() -> Duration {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warning_starts_after_an_automatic_renewal_is_due() {
        let day = Duration::from_secs(86_400);
        let notice = |valid_days: u32, age_days: u32| {
            let lifetime = Lifetime {
                setting: "s",
                not_before: Duration::ZERO,
                not_after: day * valid_days,
            };
            lifetime.notice(day * age_days)
        };
        assert!(notice(90, 61).is_none() && notice(3_650, 3_619).is_none());
        assert!(notice(90, 70).unwrap().text.contains("expires in 20 days"));
        assert!(!notice(3_650, 3_621).unwrap().is_problem);
        assert!(notice(90, 91).unwrap().is_problem);
    }
}
