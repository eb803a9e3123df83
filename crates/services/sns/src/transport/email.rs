//! Sends emails: subscription confirmations, plain text notifications and JSON envelopes.

mod mime;
mod smtp_session;

use std::time::{Duration, SystemTime};

use lettre::Address;
use lettre::address::AddressError;
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Certificate, CertificateStore, Tls, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use levada_types::boxed;
use thiserror::Error;

use self::smtp_session::Server;
use levada_outbound::Report;
use levada_outbound::Roots;
use levada_outbound::{EndpointHealth, Sockets};

/// The subject of messages that were published without one.
const SUBJECT_DEFAULT: &str = "AWS Notification Message";
const CONFIRMATION_SUBJECT: &str = "AWS Notification - Subscription Confirmation";

/// How connections to the mail server are secured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MailSecurity {
    /// STARTTLS, which the server must support.
    StartTls,
    /// TLS from the first byte.
    Tls,
    /// Plain text, for a server on this machine.
    None,
}

/// The mail server and the sender.
#[derive(Clone)]
pub struct MailSettings {
    /// The server's host name or address.
    pub host: String,
    /// The server's port.
    pub port: u16,
    /// How connections are secured.
    pub security: MailSecurity,
    /// The user name and password, if the server requires them.
    pub credentials: Option<(String, String)>,
    /// The sender's address.
    pub from: String,
    /// The root certificates for verifying the server.
    pub roots: Roots,
    /// The timeout of each step, if it is shorter than RFC 5321's.
    pub attempt_time: Option<Duration>,
}

/// Why the settings can't be used.
#[derive(Debug, Error)]
pub enum MailSettingsError {
    /// `from` is not an address.
    #[error("{from} is not a valid email address: {error}")]
    From {
        /// The setting.
        from: String,
        /// The cause.
        error: AddressError,
    },
    /// The server's name or a certificate cannot be used.
    #[error("failed to configure TLS for the mail server: {0}")]
    Tls(lettre::transport::smtp::Error),
}

/// An email to one subscriber.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mail {
    /// The subscription's endpoint.
    pub to: String,
    /// The topic's display name, which is shown as the sender's name.
    pub from_name: Option<String>,
    /// The subject.
    pub subject: String,
    /// The text.
    pub text: String,
    /// The local part of the `Message-ID`, which is the same in every attempt so that a mailbox can detect duplicates.
    /// It may contain only alphanumeric characters, `-` and `.`. `None` generates a random ID.
    pub id: Option<String>,
}

impl Mail {
    /// Builds a subscription confirmation.
    pub fn confirmation(
        to: &str,
        from_name: Option<&str>,
        topic_arn: &str,
        subscribe_url: &str,
    ) -> Self {
        Self {
            to: to.to_owned(),
            from_name: from_name.map(str::to_owned),
            subject: CONFIRMATION_SUBJECT.to_owned(),
            text: format!(
                "You have chosen to subscribe to the topic:\n{topic_arn}\n\nTo confirm this subscription, visit the link below. If this was in error, no action is necessary.\n{subscribe_url}\n\nPlease do not reply directly to this email.\n"
            ),
            id: None,
        }
    }

    /// Builds a notification, followed by the unsubscribe link.
    pub fn notification(
        to: &str,
        from_name: Option<&str>,
        subject: Option<&str>,
        message: &str,
        unsubscribe_url: &str,
    ) -> Self {
        Self {
            to: to.to_owned(),
            from_name: from_name.map(str::to_owned),
            subject: subject.unwrap_or(SUBJECT_DEFAULT).to_owned(),
            text: format!(
                "{message}\n\n--\nIf you wish to stop receiving notifications from this topic, please visit the link below to unsubscribe:\n{unsubscribe_url}\n\nPlease do not reply directly to this email.\n"
            ),
            id: None,
        }
    }

    /// Builds an email that contains only the JSON envelope.
    pub fn json(to: &str, from_name: Option<&str>, subject: Option<&str>, document: &str) -> Self {
        Self {
            to: to.to_owned(),
            from_name: from_name.map(str::to_owned),
            subject: subject.unwrap_or(SUBJECT_DEFAULT).to_owned(),
            text: document.to_owned(),
            id: None,
        }
    }

    /// Sets the id.
    #[must_use]
    pub fn with_id(self, id: String) -> Self {
        Self {
            id: Some(id),
            ..self
        }
    }
}

/// Sends emails.
#[derive(Clone)]
pub struct Mailer {
    server: Server,
    from: Address,
    sockets: Sockets,
}

impl std::fmt::Debug for Mailer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Mailer")
            .field("host", &self.server.host)
            .field("from", &self.from)
            .finish_non_exhaustive()
    }
}

impl Mailer {
    /// Creates a mailer. This blocks while it reads the system's root certificates, so do not call it on a runtime
    /// thread.
    pub fn new(settings: &MailSettings, sockets: Sockets) -> Result<Self, MailSettingsError> {
        let from: Address = settings
            .from
            .parse()
            .map_err(|error| MailSettingsError::From {
                from: settings.from.clone(),
                error,
            })?;
        let tls = match settings.security {
            MailSecurity::None => Tls::None,
            MailSecurity::StartTls => Tls::Required(tls_parameters(settings)?),
            MailSecurity::Tls => Tls::Wrapper(tls_parameters(settings)?),
        };
        let credentials = settings.credentials.clone();
        let server = Server {
            host: settings.host.to_ascii_lowercase(),
            port: settings.port,
            tls,
            credentials: credentials.map(|(name, password)| Credentials::new(name, password)),
            name: ClientId::default(),
            step_time: settings.attempt_time,
        };
        Ok(Self {
            server,
            from,
            sockets,
        })
    }

    /// Sends one email over a new connection.
    #[boxed]
    pub async fn send(&self, mail: &Mail, health: EndpointHealth, now: SystemTime) -> Report {
        let to: Address = match mail.to.parse() {
            Ok(to) => to,
            Err(error) => {
                let why = format!("{} is not a valid email address: {error}", mail.to);
                return Report::permanent_failure(None, why);
            }
        };
        let text = mime::message(mail, &self.from, &to, now);
        let _permit = match self.sockets.acquire(&self.server.host, health).await {
            Ok(permit) => permit,
            Err(busy) => return Report::not_tried(busy),
        };
        match self.server.send(&self.from, &to, &text).await {
            Ok(reply) => Report::delivered(
                Some(reply.code().into()),
                reply.first_line().unwrap_or_default(),
            ),
            Err(report) => report,
        }
    }
}

fn tls_parameters(settings: &MailSettings) -> Result<TlsParameters, MailSettingsError> {
    let mut builder = TlsParameters::builder(settings.host.clone());
    let given = match &settings.roots {
        Roots::Platform => &[][..],
        Roots::Only(given) => {
            builder = builder.certificate_store(CertificateStore::None);
            given
        }
        Roots::PlatformAnd(given) => given,
    };
    for root in given {
        let root = Certificate::from_der(root.to_vec()).map_err(MailSettingsError::Tls)?;
        builder = builder.add_root_certificate(root);
    }
    builder.build().map_err(MailSettingsError::Tls)
}

#[cfg(test)]
mod tests;
