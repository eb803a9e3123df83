//! Sends one message through the transport that the operator has configured, or stores it in the outbox if there is
//! none.

use crate::platform_store::EndpointUpdate;
use crate::platform_store::PlatformEndpoint;
use crate::platform_store::update_platform_endpoint;
use crate::transport::{Outbound, Senders};
use levada_broker::Broker;
use levada_outbound::{EndpointAction, EndpointHealth, FUNCTION_NOT_FOUND, Report, Verdict};
use tracing::warn;

use super::outbox::{EntryInfo, Outbox};

/// The reason why a message is not sent, including the setting to change.
type UnsentReason = &'static str;

const NO_MAIL_SERVER_REASON: UnsentReason = "no mail server is configured: set [delivery.mail]";
const NO_SMS_GATEWAY_REASON: UnsentReason = "no SMS gateway is configured: set [delivery.sms]";
const NO_PUSH_CREDENTIALS_REASON: UnsentReason =
    "the platform application has no valid push service credentials: set its PlatformCredential";

/// Sends messages through this node's transports, or stores them in the outbox if their transport is not configured.
#[derive(Clone)]
pub(super) struct Egress {
    broker: Broker,
    senders: Senders,
    pub(super) outbox: Outbox,
    settings: EgressSettings,
}

/// Settings that decide, besides the configured senders, where a message goes.
#[derive(Clone, Copy, Debug)]
pub struct EgressSettings {
    /// Whether the operator has configured the push platforms' addresses. If so, every push message is sent there.
    pub has_push_addresses: bool,
    /// Whether copies of sent messages are stored in the outbox.
    pub stores_copies: bool,
}

impl Egress {
    pub(super) fn new(broker: Broker, senders: Senders, settings: EgressSettings) -> Self {
        Self {
            outbox: Outbox::new(broker.clone()),
            broker,
            senders,
            settings,
        }
    }

    /// Makes one delivery attempt. `entry_info` is called only if the message is stored in the outbox.
    pub(super) async fn attempt(
        &self,
        outbound: &Outbound,
        endpoint: Option<&PlatformEndpoint>,
        health: EndpointHealth,
        entry_info: impl Fn() -> EntryInfo + Send + Sync,
    ) -> Report {
        if let Some(reason) = self.unsent_reason(outbound) {
            return match self.outbox.put(&entry_info(), outbound, Some(reason)).await {
                Ok(()) => Report::delivered(None, "stored in the outbox"),
                Err(error) => Report::retry(
                    None,
                    format_args!("failed to store the message in the outbox: {error}"),
                ),
            };
        }
        let report = self.senders.deliver(outbound, health).await;
        if let Some(endpoint) = endpoint {
            self.update_endpoint(endpoint, &report.endpoint_action)
                .await;
        }
        if report.verdict == Verdict::Delivered {
            self.store_copy(outbound, entry_info).await;
        }
        report
    }

    /// Stores a copy of a sent message in the outbox, if that is configured.
    pub(super) async fn store_copy(&self, outbound: &Outbound, entry_info: impl Fn() -> EntryInfo) {
        if self.settings.stores_copies
            && !matches!(outbound, Outbound::Http(_))
            && let Err(error) = self.outbox.put(&entry_info(), outbound, None).await
        {
            // Not an error: the message was sent, and a retry would send it twice.
            warn!(%error, "failed to store a copy of a sent message in the outbox");
        }
    }

    /// Whether the message is for a function, and no external Lambda endpoint is configured.
    pub(super) fn lacks_lambda_endpoint(&self, outbound: &Outbound) -> bool {
        matches!(outbound, Outbound::Lambda(_)) && self.unsent_reason(outbound).is_some()
    }

    /// Returns the reason why a message cannot be sent, or `None` if it can.
    fn unsent_reason(&self, outbound: &Outbound) -> Option<UnsentReason> {
        let (is_configured, reason) = match outbound {
            Outbound::Http(_) | Outbound::Firehose { .. } => return None,
            Outbound::Mail(_) => (self.senders.mailer.is_some(), NO_MAIL_SERVER_REASON),
            Outbound::Sms(_) => (self.senders.sms.is_some(), NO_SMS_GATEWAY_REASON),
            Outbound::Lambda(_) => (
                self.senders.transports.function_endpoint.is_some(),
                FUNCTION_NOT_FOUND,
            ),
            Outbound::Push(push) => {
                let is_configured =
                    self.settings.has_push_addresses || push.has_well_formed_credentials();
                (is_configured, NO_PUSH_CREDENTIALS_REASON)
            }
        };
        (!is_configured).then_some(reason)
    }

    /// Applies the endpoint update that a push platform reported.
    async fn update_endpoint(&self, endpoint: &PlatformEndpoint, endpoint_action: &EndpointAction) {
        let change = match endpoint_action {
            EndpointAction::Unchanged => return,
            EndpointAction::Disable => EndpointUpdate::Disabled,
            EndpointAction::ReplaceToken(token) => EndpointUpdate::Token(token.clone()),
        };
        if let Err(error) = update_platform_endpoint(&self.broker, endpoint, &change).await {
            // Not retried, because the push platform reports the same update for the next message.
            warn!(%error, endpoint = %endpoint.arn, "failed to update a platform endpoint from the push service's response");
        }
    }
}
