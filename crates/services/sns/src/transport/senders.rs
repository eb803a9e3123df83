//! Selects the protocol for a message.

use bytes::Bytes;
use levada_outbound::in_doubt::InDoubtFlag;
use levada_outbound::{EndpointHealth, FUNCTION_NOT_FOUND, Invocation, Report, Transports};

use crate::limits::HTTP_DELIVERY_TIMEOUT;
use crate::transport::email::{Mail, Mailer};
use crate::transport::http::Post;
use crate::transport::push::{Push, PushMessage};
use crate::transport::sms::{SmsGateway, TextMessage};

/// A message in the format of its protocol.
#[derive(Clone, Debug)]
pub(crate) enum Outbound {
    /// A request to an HTTP endpoint.
    Http(Post),
    /// An email.
    Mail(Mail),
    /// An SMS message.
    Sms(TextMessage),
    /// A mobile push notification.
    Push(PushMessage),
    /// An invocation of a function.
    Lambda(Invocation),
    /// A record for a delivery stream.
    Firehose {
        /// The record's data.
        data: Bytes,
    },
}

/// The senders of all protocols. A message for an unconfigured protocol fails permanently, because the configuration
/// changes only with a restart.
#[derive(Clone, Debug)]
pub struct Senders {
    /// The HTTP client and the endpoint of external functions.
    pub transports: Transports,
    /// The mail server.
    pub mailer: Option<Mailer>,
    /// The gateway for text messages.
    pub sms: Option<SmsGateway>,
    /// The sender of mobile push notifications.
    pub push: Push,
}

impl Senders {
    /// Makes one delivery attempt.
    pub(crate) async fn deliver(&self, message: &Outbound, health: EndpointHealth) -> Report {
        let in_doubt = InDoubtFlag::current();
        let report = in_doubt.scope(self.attempt(message, health)).await;
        in_doubt.adjust_report(report)
    }

    async fn attempt(&self, message: &Outbound, health: EndpointHealth) -> Report {
        // Email has its own, longer timeouts.
        if let (Outbound::Mail(mail), Some(mailer)) = (message, &self.mailer) {
            return mailer
                .send(mail, health, self.transports.client.now())
                .await;
        }
        let sending = self.send(message, health);
        let sent = tokio::time::timeout(HTTP_DELIVERY_TIMEOUT, sending).await;
        sent.unwrap_or_else(|_| Report::retry(None, "the delivery timed out"))
    }

    async fn send(&self, message: &Outbound, health: EndpointHealth) -> Report {
        let missing =
            |what: &str| Report::permanent_failure(None, format_args!("no {what} is configured"));
        match message {
            Outbound::Mail(_) => missing("mail server"),
            Outbound::Sms(text) => match &self.sms {
                Some(gateway) => gateway.send(&self.transports.client, text, health).await,
                None => missing("SMS gateway"),
            },
            Outbound::Push(push) => self.push.send(push, health).await,
            Outbound::Lambda(invocation) => match &self.transports.function_endpoint {
                Some(endpoint) => {
                    invocation
                        .send(&self.transports.client, endpoint, health)
                        .await
                }
                None => Report::permanent_failure(None, FUNCTION_NOT_FOUND),
            },
            // Not reached: the dispatcher sends HTTP and Firehose messages through `Host::deliver`.
            Outbound::Http(_) | Outbound::Firehose { .. } => missing("transport"),
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::mock_server::{MockServer, Reply, client, short_timeout_client};
    use crate::transport::email::Mail;
    use crate::transport::push::PushAddresses;
    use levada_outbound::FUNCTION_NOT_FOUND;
    use levada_outbound::Verdict;
    use levada_outbound::{Client, Endpoint};

    fn senders(lambda: Option<&str>) -> Senders {
        with_client(client(&[]), lambda)
    }

    fn with_client(client: Client, lambda: Option<&str>) -> Senders {
        Senders {
            push: Push::new(client.clone(), &PushAddresses::default()).unwrap(),
            mailer: None,
            sms: None,
            transports: Transports {
                function_endpoint: lambda.map(|base| Endpoint::parse(base).unwrap()),
                client,
            },
        }
    }

    fn invocation() -> Outbound {
        Outbound::Lambda(Invocation {
            function_arn: "arn:aws:lambda:eu-west-1:123456789012:function:f:live".to_owned(),
            payload: Bytes::from_static(b"{\"Records\":[]}"),
        })
    }

    #[tokio::test]
    async fn functions_are_invoked_asynchronously() {
        let server = MockServer::plain(|seen| match seen.uri.contains("/f/") {
            true => Reply::status(202),
            false => Reply::status(404),
        })
        .await;
        let senders = senders(Some(&server.url("/base/")));
        let report = senders
            .deliver(&invocation(), EndpointHealth::Healthy)
            .await;
        assert_eq!(
            (report.verdict, report.status),
            (Verdict::Delivered, Some(202))
        );
        let seen = &server.requests()[0];
        assert_eq!(
            (&*seen.method, &*seen.uri),
            (
                "POST",
                "/base/2015-03-31/functions/f/invocations?Qualifier=live"
            )
        );
        assert_eq!(seen.header("x-amz-invocation-type"), Some("Event"));
        assert_eq!(seen.body, "{\"Records\":[]}");
        let missing = Outbound::Lambda(Invocation {
            function_arn: "arn:aws:lambda:eu-west-1:123456789012:function:g".to_owned(),
            payload: Bytes::new(),
        });
        let report = senders.deliver(&missing, EndpointHealth::Healthy).await;
        assert_eq!(
            (report.verdict, report.status),
            (Verdict::PermanentFailure, Some(404))
        );
    }

    #[tokio::test]
    async fn function_update_conflict_is_retried() {
        let server = MockServer::plain(|_| {
            Reply::text(409, "{\"Type\":\"User\",\"Message\":\"The operation cannot be performed at this time.\"}")
        })
        .await;
        let senders = senders(Some(&server.url("/")));
        let report = senders
            .deliver(&invocation(), EndpointHealth::Healthy)
            .await;
        assert_eq!((report.verdict, report.status), (Verdict::Retry, Some(409)));
    }

    /// Simulates a runtime that responds only when the function has finished, which is after the timeout.
    #[tokio::test]
    async fn invocation_without_response_is_in_doubt() {
        let server = MockServer::plain(|_| Reply::Hang).await;
        let senders = with_client(short_timeout_client(), Some(&server.url("/")));
        let report = senders
            .deliver(&invocation(), EndpointHealth::Healthy)
            .await;
        assert_eq!(report.verdict, Verdict::InDoubt, "{report:?}");
        let closed_url = {
            let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
            format!("http://{}", listener.local_addr().unwrap())
        };
        let senders = with_client(short_timeout_client(), Some(&closed_url));
        let report = senders
            .deliver(&invocation(), EndpointHealth::Healthy)
            .await;
        assert_eq!(report.verdict, Verdict::Retry, "{report:?}");
    }

    #[tokio::test]
    async fn unconfigured_transport_fails_permanently() {
        let senders = senders(None);
        let text = TextMessage {
            to: "+1".to_owned(),
            message: "x".to_owned(),
            sender: None,
        };
        for (message, expected) in [
            (invocation(), FUNCTION_NOT_FOUND),
            (Outbound::Sms(text), "no SMS gateway is configured"),
            (
                Outbound::Mail(Mail::json("a@b.c", None, None, "{}")),
                "no mail server is configured",
            ),
        ] {
            let report = senders.deliver(&message, EndpointHealth::Healthy).await;
            assert_eq!(report, Report::permanent_failure(None, expected));
        }
    }
}
