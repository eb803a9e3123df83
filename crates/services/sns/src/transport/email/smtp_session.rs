//! Runs the SMTP session for one email. Each step has its own RFC 5321 timeout and its own classification of errors.
//!
//! If the session ends before the reply to the message body, the delivery is in doubt. The client therefore waits ten
//! minutes for that reply, and ignores any later failure.

use std::fmt;
use std::time::Duration;

use lettre::Address;
use lettre::transport::smtp::Error;
use lettre::transport::smtp::authentication::{Credentials, DEFAULT_MECHANISMS};
use lettre::transport::smtp::client::{AsyncSmtpConnection, Tls};
use lettre::transport::smtp::commands::{Data, Mail, Rcpt};
use lettre::transport::smtp::extension::{ClientId, Extension, MailParameter};
use lettre::transport::smtp::response::{Response, Severity};
use tokio::time::timeout;

use crate::limits::{
    MAIL_BODY_TIMEOUT, MAIL_COMMAND_TIMEOUT, MAIL_CONNECT_TIMEOUT, MAIL_DATA_TIMEOUT,
    MAIL_END_OF_DATA_TIMEOUT, MAIL_QUIT_TIMEOUT,
};
use levada_outbound::Report;
use levada_outbound::in_doubt;
use levada_outbound::{Guard, Origin};

/// The operator's mail server, and how to connect to it.
#[derive(Clone)]
pub(super) struct Server {
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) tls: Tls,
    pub(super) credentials: Option<Credentials>,
    /// This client's name in EHLO.
    pub(super) name: ClientId,
    /// The timeout of a step, if it is shorter than the standard's.
    pub(super) step_time: Option<Duration>,
}

/// One step of the SMTP session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Connecting, the greeting and EHLO, which lettre does in one call.
    Greeting,
    Encryption,
    Login,
    Sender,
    Recipient,
    Data,
    Text,
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Greeting => "to the connection attempt",
            Self::Encryption => "to STARTTLS",
            Self::Login => "to AUTH",
            Self::Sender => "to MAIL FROM",
            Self::Recipient => "to RCPT TO",
            Self::Data => "to DATA",
            Self::Text => "to the message body",
        })
    }
}

impl Step {
    fn standard_timeout(self) -> Duration {
        match self {
            Self::Greeting => MAIL_CONNECT_TIMEOUT + 2 * MAIL_COMMAND_TIMEOUT,
            // STARTTLS is followed by another EHLO, and a login may take several round trips.
            Self::Encryption | Self::Login => 2 * MAIL_COMMAND_TIMEOUT,
            Self::Sender | Self::Recipient => MAIL_COMMAND_TIMEOUT,
            Self::Data => MAIL_DATA_TIMEOUT,
            Self::Text => MAIL_BODY_TIMEOUT + MAIL_END_OF_DATA_TIMEOUT,
        }
    }

    /// Classifies an error. A rejection of the recipient or the body is permanent if its code says so. An error in an
    /// earlier step (a 554 greeting, the login, the sender's address) concerns the server or its settings, which the
    /// operator can fix, so it is retried.
    fn error_report(self, error: &Error) -> Report {
        let status = error.status().map(u16::from);
        let is_of_mail = matches!(self, Self::Recipient | Self::Data | Self::Text);
        match status {
            Some(501 | 510..=515 | 523 | 541 | 550..=556) if is_of_mail => {
                Report::permanent_failure(status, error)
            }
            _ => Report::retry(status, error),
        }
    }

    /// Checks the severity of a reply. An unexpected one means that the client and the server are out of sync.
    fn expect(self, reply: &Response, kind: Severity) -> Result<(), Report> {
        if reply.code().severity == kind {
            return Ok(());
        }
        let code = reply.code();
        let why = format!("the mail server responded with {code} {self}");
        Err(Report::retry(Some(code.into()), why))
    }
}

impl Server {
    /// Sends an email over a new connection.
    pub(super) async fn send(
        &self,
        from: &Address,
        to: &Address,
        text: &[u8],
    ) -> Result<Response, Report> {
        let mut connection = self.connect().await?;
        let sent = self.run_session(&mut connection, from, to, text).await;
        let is_connected = sent
            .as_ref()
            .map_or_else(|no| no.status.is_some(), |_| true);
        if is_connected {
            let _ = timeout(MAIL_QUIT_TIMEOUT, connection.abort()).await;
        }
        sent
    }

    async fn connect(&self) -> Result<AsyncSmtpConnection, Report> {
        let guard = Guard::default();
        let found = guard.resolve(&self.host, self.port, Origin::Operator).await;
        let addresses = found.map_err(|error| Report::retry(None, error))?;
        // The addresses are tried in sequence, and share the timeout.
        let share = MAIL_CONNECT_TIMEOUT / u32::try_from(addresses.len()).unwrap_or(1).max(1);
        let wrapper = match &self.tls {
            Tls::Wrapper(tls) => Some(tls.clone()),
            _ => None,
        };
        let connecting = AsyncSmtpConnection::connect_tokio1(
            &addresses[..],
            Some(share),
            &self.name,
            wrapper,
            None,
        );
        self.step(Step::Greeting, connecting).await
    }

    async fn run_session(
        &self,
        connection: &mut AsyncSmtpConnection,
        from: &Address,
        to: &Address,
        text: &[u8],
    ) -> Result<Response, Report> {
        if let Tls::Required(tls) = &self.tls {
            let beginning = connection.starttls(tls.clone(), &self.name);
            self.step(Step::Encryption, beginning).await?;
        }
        if let Some(credentials) = &self.credentials {
            let login = connection.auth(DEFAULT_MECHANISMS, credentials);
            self.step(Step::Login, login).await?;
        }
        let mut options = Vec::new();
        if !from.to_string().is_ascii() || !to.to_string().is_ascii() {
            let server = connection.server_info();
            if !server.supports_feature(Extension::SmtpUtfEight) {
                let why =
                    "the mail server accepts only ASCII addresses (it does not support SMTPUTF8)";
                return Err(Report::permanent_failure(None, why));
            }
            options.push(MailParameter::SmtpUtfEight);
        }
        let sender = connection.command(Mail::new(Some(from.clone()), options));
        self.step(Step::Sender, sender).await?;
        let recipient = connection.command(Rcpt::new(to.clone(), Vec::new()));
        self.step(Step::Recipient, recipient).await?;
        let reply = self.step(Step::Data, connection.command(Data)).await?;
        Step::Data.expect(&reply, Severity::PositiveIntermediate)?;

        in_doubt::mark_sending();
        let sent = self.step(Step::Text, connection.message(text)).await;
        if let Err(rejected) = &sent
            && rejected.status.is_none()
        {
            return sent;
        }
        let reply = sent.inspect_err(|_| in_doubt::mark_resolved())?;
        Step::Text.expect(&reply, Severity::PositiveCompletion)?;
        in_doubt::mark_resolved();
        Ok(reply)
    }

    async fn step<T>(
        &self,
        step: Step,
        doing: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Report> {
        let standard_limit = step.standard_timeout();
        let limit = self
            .step_time
            .map_or(standard_limit, |time| time.min(standard_limit));
        match timeout(limit, doing).await {
            Ok(done) => done.map_err(|error| step.error_report(&error)),
            Err(_) => {
                let secs = limit.as_secs_f32();
                let why = format!("the mail server did not respond {step} within {secs} s");
                Err(Report::retry(None, why))
            }
        }
    }
}
