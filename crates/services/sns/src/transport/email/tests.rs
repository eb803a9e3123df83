//! Tests email delivery against a mock SMTP server: with and without TLS, with errors, and with timeouts.

use std::sync::{Arc, Mutex};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_util::task::AbortOnDropHandle;

use super::*;
use crate::limits::MAIL_END_OF_DATA_TIMEOUT;
use crate::mock_server::{HttpVersion, Identity};
use levada_outbound::Verdict;
use levada_outbound::in_doubt::InDoubtFlag;

/// The server's behaviour.
#[derive(Clone, Default)]
struct Behaviour {
    tls: Option<TlsAcceptor>,
    /// TLS from the first byte, rather than by STARTTLS.
    uses_implicit_tls: bool,
    /// The error reply to RCPT TO, if the recipient is rejected.
    recipient_error: Option<&'static str>,
    /// The required login.
    required_login: Option<&'static str>,
    hangs: bool,
    /// Overrides the normal greeting.
    greeting: Option<&'static str>,
    /// The delay before the server confirms an email.
    confirm_delay: Duration,
    /// Whether the server ignores QUIT and leaves the connection open.
    ignores_quit: bool,
}

/// Received mails: the recipient, and the text after DATA.
type Mails = Arc<Mutex<Vec<(String, String)>>>;

struct MailServer {
    port: u16,
    mails: Mails,
    _task: AbortOnDropHandle<()>,
}

impl MailServer {
    async fn start(behaviour: Behaviour) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let mails = Mails::default();
        let received = Arc::clone(&mails);
        let task = tokio::spawn(async move {
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                let (behaviour, mails) = (behaviour.clone(), Arc::clone(&received));
                tokio::spawn(async move {
                    let _ = serve(stream, behaviour, mails).await;
                });
            }
        });
        Self {
            port,
            mails,
            _task: AbortOnDropHandle::new(task),
        }
    }

    fn mails(&self) -> Vec<(String, String)> {
        self.mails.lock().unwrap().clone()
    }
}

async fn serve(
    stream: tokio::net::TcpStream,
    behaviour: Behaviour,
    mails: Mails,
) -> std::io::Result<()> {
    match &behaviour.tls {
        Some(tls) if behaviour.uses_implicit_tls => {
            let stream = tls.accept(stream).await?;
            serve_session(stream, true, false, &behaviour, &mails)
                .await
                .map(drop)
        }
        _ => {
            let Some(stream) =
                serve_session(stream, true, behaviour.tls.is_some(), &behaviour, &mails).await?
            else {
                return Ok(());
            };
            let Some(tls) = &behaviour.tls else {
                return Ok(());
            };
            let stream = tls.accept(stream).await?;
            serve_session(stream, false, false, &behaviour, &mails)
                .await
                .map(drop)
        }
    }
}

/// Serves an SMTP session until it ends, or until STARTTLS, in which case it returns the stream.
async fn serve_session<S: AsyncRead + AsyncWrite + Unpin>(
    stream: S,
    greets: bool,
    offers_tls: bool,
    behaviour: &Behaviour,
    mails: &Mails,
) -> std::io::Result<Option<S>> {
    let mut stream = BufReader::new(stream);
    if behaviour.hangs {
        std::future::pending::<()>().await;
    }
    if greets {
        let greeting = behaviour.greeting.unwrap_or("220 stand-in");
        stream
            .write_all(format!("{greeting}\r\n").as_bytes())
            .await?;
    }
    let mut recipient = String::new();
    loop {
        let mut line = String::new();
        if stream.read_line(&mut line).await? == 0 {
            return Ok(None);
        }
        let line = line.trim_end();
        let reply = match line.split([' ', ':']).next().unwrap_or("") {
            "EHLO" if offers_tls => "250-stand-in\r\n250 STARTTLS".to_owned(),
            "EHLO" => "250-stand-in\r\n250-8BITMIME\r\n250 AUTH PLAIN".to_owned(),
            "STARTTLS" => {
                stream.write_all(b"220 go\r\n").await?;
                return Ok(Some(stream.into_inner()));
            }
            "AUTH" => {
                let proof = line.rsplit(' ').next().unwrap_or("");
                let proof = BASE64_STANDARD.decode(proof).unwrap();
                match behaviour
                    .required_login
                    .is_some_and(|expected| expected.as_bytes() == proof)
                {
                    true => "235 welcome".to_owned(),
                    false => "535 wrong".to_owned(),
                }
            }
            "RCPT" => {
                recipient = line.to_owned();
                behaviour.recipient_error.unwrap_or("250 ok").to_owned()
            }
            "DATA" => {
                stream.write_all(b"354 go on\r\n").await?;
                let mut text = String::new();
                while !text.ends_with("\r\n.\r\n") {
                    stream.read_line(&mut text).await?;
                }
                mails.lock().unwrap().push((recipient.clone(), text));
                tokio::time::sleep(behaviour.confirm_delay).await;
                "250 queued as 7".to_owned()
            }
            "QUIT" if behaviour.ignores_quit => std::future::pending().await,
            "QUIT" => {
                stream.write_all(b"221 bye\r\n").await?;
                return Ok(None);
            }
            _ => "250 ok".to_owned(),
        };
        stream.write_all(format!("{reply}\r\n").as_bytes()).await?;
    }
}

fn settings(port: u16) -> MailSettings {
    MailSettings {
        host: "localhost".to_owned(),
        port,
        security: MailSecurity::None,
        credentials: None,
        from: "no-reply@example.com".to_owned(),
        roots: Roots::Only(Vec::new()),
        attempt_time: Some(Duration::from_secs(10)),
    }
}

fn mail() -> Mail {
    Mail::notification(
        "ann@example.org",
        Some("Orders\r\nBcc: eve@example.net"),
        None,
        "Grüße\n.\nlast",
        "https://broker/?Action=Unsubscribe&SubscriptionArn=arn",
    )
}

async fn send(settings: &MailSettings, mail: &Mail) -> Report {
    let mailer = Mailer::new(settings, Sockets::default()).unwrap();
    mailer
        .send(mail, EndpointHealth::Healthy, SystemTime::now())
        .await
}

#[tokio::test]
async fn notification_email_arrives_intact_without_injected_headers() {
    let server = MailServer::start(Behaviour::default()).await;
    let report = send(&settings(server.port), &mail()).await;
    assert_eq!(report, Report::delivered(Some(250), "queued as 7"));
    let mails = server.mails();
    let (recipient, text) = &mails[0];
    assert_eq!(recipient, "RCPT TO:<ann@example.org>");
    let (headers, body) = text.split_once("\r\n\r\n").unwrap();
    assert!(headers.contains("Subject: AWS Notification Message\r\n"));
    assert!(!headers.contains("\nBcc"), "{headers}");
    let body: String = body.trim_end_matches(".\r\n").split("\r\n").collect();
    let body = String::from_utf8(BASE64_STANDARD.decode(body).unwrap()).unwrap();
    assert_eq!(body, mail().text);
    assert!(body.starts_with("Grüße\n.\nlast\n"));
    assert!(body.contains("\nhttps://broker/?Action=Unsubscribe&SubscriptionArn=arn\n"));

    // A line with a single dot does not end the mail.
    let plain = Mail {
        text: "one\n.\ntwo".to_owned(),
        ..mail()
    };
    let report = send(&settings(server.port), &plain).await;
    assert_eq!(report.verdict, Verdict::Delivered);
    let (_, text) = &server.mails()[1];
    assert!(text.ends_with("\r\none\r\n..\r\ntwo\r\n.\r\n"), "{text}");
}

#[test]
fn confirmation_email_has_topic_and_link_and_json_email_is_verbatim() {
    let confirmation = Mail::confirmation("a@b.c", None, "arn:t", "https://broker/?Token=1");
    assert!(confirmation.text.contains("arn:t\n"));
    assert!(confirmation.text.contains("\nhttps://broker/?Token=1\n"));
    assert_eq!(confirmation.subject, CONFIRMATION_SUBJECT);
    let json = Mail::json("a@b.c", None, Some("s"), "{\n}");
    assert_eq!((&*json.text, &*json.subject), ("{\n}", "s"));
}

#[tokio::test]
async fn email_is_sent_only_over_verified_tls_when_required() {
    let (ours, theirs) = (Identity::new(), Identity::new());
    for (security, is_wrapped) in [(MailSecurity::StartTls, false), (MailSecurity::Tls, true)] {
        let behaviour = Behaviour {
            tls: Some(ours.acceptor(HttpVersion::Http1, None)),
            uses_implicit_tls: is_wrapped,
            required_login: Some("\0ann\0secret"),
            ..Behaviour::default()
        };
        let server = MailServer::start(behaviour).await;
        let trusting = |identity: &Identity| MailSettings {
            security,
            credentials: Some(("ann".to_owned(), "secret".to_owned())),
            roots: Roots::Only(vec![identity.certificate.clone()]),
            ..settings(server.port)
        };
        let report = send(&trusting(&theirs), &mail()).await;
        assert_eq!(report.verdict, Verdict::Retry, "{report:?}");
        let report = send(&trusting(&ours), &mail()).await;
        assert_eq!(report.verdict, Verdict::Delivered, "{report:?}");
        let wrong = MailSettings {
            credentials: Some(("ann".to_owned(), "wrong".to_owned())),
            ..trusting(&ours)
        };
        // The operator can fix the login, so the failure is retryable.
        let report = send(&wrong, &mail()).await;
        assert_eq!((report.verdict, report.status), (Verdict::Retry, Some(535)));
        assert_eq!(server.mails().len(), 1);
    }
    // The client does not fall back to plain text if the server lacks TLS.
    let server = MailServer::start(Behaviour::default()).await;
    let strict = MailSettings {
        security: MailSecurity::StartTls,
        ..settings(server.port)
    };
    let report = send(&strict, &mail()).await;
    assert_eq!(report.verdict, Verdict::Retry, "{report:?}");
    assert!(server.mails().is_empty());
}

#[tokio::test]
async fn recipient_errors_are_classified_as_permanent_or_retryable() {
    for (recipient_error, verdict) in [
        ("550 no such user", Verdict::PermanentFailure),
        ("552 too much", Verdict::PermanentFailure),
        ("450 busy", Verdict::Retry),
        ("421 shutting down", Verdict::Retry),
    ] {
        let server = MailServer::start(Behaviour {
            recipient_error: Some(recipient_error),
            ..Behaviour::default()
        })
        .await;
        let report = send(&settings(server.port), &mail()).await;
        assert_eq!(report.verdict, verdict, "{report:?}");
        assert_eq!(report.status, recipient_error[..3].parse().ok());
    }
    let no_address = Mail {
        to: "nobody".to_owned(),
        ..mail()
    };
    assert_eq!(
        send(&settings(1), &no_address).await.verdict,
        Verdict::PermanentFailure
    );
}

/// Servers send this greeting to clients that connect too often. It is not a permanent rejection of the email.
#[tokio::test]
async fn error_greeting_is_retried() {
    let server = MailServer::start(Behaviour {
        greeting: Some("554 5.7.1 not now"),
        ..Behaviour::default()
    })
    .await;
    let report = send(&settings(server.port), &mail()).await;
    assert_eq!((report.verdict, report.status), (Verdict::Retry, Some(554)));
}

/// Tokio's paused clock skips the server's ten-minute delay.
#[tokio::test]
async fn end_of_data_reply_is_awaited_for_rfc_timeout() {
    for (confirm_delay, verdict) in [
        (
            MAIL_END_OF_DATA_TIMEOUT - Duration::from_secs(1),
            Verdict::Delivered,
        ),
        (2 * MAIL_END_OF_DATA_TIMEOUT, Verdict::InDoubt),
    ] {
        let server = MailServer::start(Behaviour {
            confirm_delay,
            ignores_quit: true,
            ..Behaviour::default()
        })
        .await;
        let patient = MailSettings {
            attempt_time: None,
            ..settings(server.port)
        };
        let mailer = Mailer::new(&patient, Sockets::default()).unwrap();
        let in_doubt = InDoubtFlag::default();
        let mail = mail();
        let mut sending = std::pin::pin!(in_doubt.scope(mailer.send(
            &mail,
            EndpointHealth::Healthy,
            SystemTime::now()
        )));
        // Runs in real time until the server has the mail, then under the paused clock.
        while server.mails().is_empty() {
            let moment = Duration::from_millis(10);
            let early = tokio::time::timeout(moment, &mut sending).await;
            assert!(early.is_err(), "{early:?}");
        }
        tokio::time::pause();
        let report = in_doubt.adjust_report(sending.await);
        tokio::time::resume();
        assert_eq!(report.verdict, verdict, "{report:?}");
        assert_eq!(server.mails().len(), 1);
    }
}

#[tokio::test]
async fn hanging_or_unreachable_server_is_retried() {
    let server = MailServer::start(Behaviour {
        hangs: true,
        ..Behaviour::default()
    })
    .await;
    let hasty = MailSettings {
        attempt_time: Some(Duration::from_millis(300)),
        ..settings(server.port)
    };
    assert_eq!(send(&hasty, &mail()).await.verdict, Verdict::Retry);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    drop(listener);
    assert_eq!(send(&settings(port), &mail()).await.verdict, Verdict::Retry);
}
