//! The limits of publishing, replays and delivery, with their rationale.

use std::time::Duration;

/// Maximum attempts of a read-modify-write that conflicts with concurrent updates.
pub(crate) const CHANGE_ATTEMPTS_MAX: usize = 16;
/// Maximum attempts of a publish that conflicts with subscription changes. Only constant subscription churn can exhaust
/// them.
pub(crate) const PUBLISH_ATTEMPTS_MAX: usize = 16;
/// Limits for splitting the fan-out of a large publish. The simulator uses small values.
#[derive(Clone, Copy, Debug)]
pub struct FanOutLimits {
    /// A request that creates more copies (messages times matching subscriptions) is stored first and fanned out
    /// afterwards.
    pub direct_copies_max: usize,
    /// Maximum number of subscriptions in one fan-out command. Each takes up to 500 bytes.
    pub page_subscriptions_max: usize,
}

impl Default for FanOutLimits {
    fn default() -> Self {
        Self {
            direct_copies_max: 4_096,
            page_subscriptions_max: 2_048,
        }
    }
}

/// At most 1/`SIGNING_CORES_DIVISOR` of a node's cores sign for endpoints at one time.
pub(crate) const SIGNING_CORES_DIVISOR: usize = 2;
/// Maximum number of cached signatures, of about 512 bytes each. Consumers share signatures while they are at most half
/// this many messages apart.
pub(crate) const CACHED_SIGNATURES_MAX: usize = 32_768;
/// Maximum number of concurrent replays on a node. Each reads up to 1 MiB at a time.
pub(crate) const CONCURRENT_REPLAYS_MAX: usize = 32;

/// Maximum number of messages that one replay command redelivers. Each adds a destination of about 200 bytes to it.
pub(crate) const REPLAY_STEP_MESSAGES_MAX: usize = 500;

/// Maximum number of archive bytes that are read for one replay command.
pub(crate) const REPLAY_STEP_BYTES_MAX: usize = 1024 * 1024;

/// A replay pauses while a partition's outboxes have this many items. It is far below the level at which publishers are
/// throttled.
pub(crate) const REPLAY_OUTBOX_ITEMS_MAX: usize = 20_000;

/// How often an archive replay that is paused by backpressure checks whether it can continue.
pub(crate) const REPLAY_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The delay before a failed replay step is retried.
pub(crate) const REPLAY_RETRY_DELAY: Duration = Duration::from_millis(500);

/// The maximum assumed skew between a message's publish timestamp and the partition's timestamp, which come from
/// different nodes.
pub(crate) const REPLAY_CLOCK_SKEW_MS: u64 = 60_000;

/// The retry delay of an attempt that was skipped because no socket was free.
pub(crate) const SOCKET_BUSY_DELAY: Duration = Duration::from_secs(5);
/// Timeout of a whole HTTP delivery, including the wait for sockets and the renewal of credentials.
pub(crate) const HTTP_DELIVERY_TIMEOUT: Duration = Duration::from_secs(50);
/// Timeout of any delivery. An email can take nearly this long if the server uses the full timeout of each step.
pub(crate) const DELIVERY_TIMEOUT: Duration = Duration::from_secs(3_600);
/// The minimum visibility timeout of a message that a delivery worker claims. Claims of messages in flight are renewed,
/// so that no other worker takes them.
pub(crate) const CLAIM_TIME_MIN: Duration = levada_worker::LEASE;
/// How often claims are renewed: after a failed renewal there is time for another one.
pub(crate) const CLAIM_RENEWAL_INTERVAL: Duration = levada_worker::LEASE_RENEWAL;
/// The minimum delay before an in-doubt message is resent to a receiver that cannot detect duplicates. Later delays
/// equal the time since the first attempt.
pub(crate) const IN_DOUBT_RESEND_DELAY_MIN: Duration = Duration::from_secs(300);
/// An in-doubt message is abandoned after this time, which is how long AWS retries email, SMS and mobile push.
pub(crate) const IN_DOUBT_RESEND_PERIOD_MAX: Duration = Duration::from_secs(6 * 3_600);
/// Timeout for connecting to the mail server, across all its addresses. The SMTP timeouts below follow RFC 5321,
/// section 4.5.3.2.
pub(crate) const MAIL_CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout of the greeting, and of each command without a specific timeout.
pub(crate) const MAIL_COMMAND_TIMEOUT: Duration = Duration::from_secs(300);
/// Timeout of the reply to DATA.
pub(crate) const MAIL_DATA_TIMEOUT: Duration = Duration::from_secs(120);
/// Timeout for sending the message body, which is short.
pub(crate) const MAIL_BODY_TIMEOUT: Duration = Duration::from_secs(180);
/// Timeout of the reply to the message body. A shorter one would cause duplicate emails.
pub(crate) const MAIL_END_OF_DATA_TIMEOUT: Duration = Duration::from_secs(600);
/// Timeout of the reply to QUIT, which is ignored.
pub(crate) const MAIL_QUIT_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of platform credentials whose tokens and connections are cached.
pub(crate) const CACHED_CREDENTIALS_MAX: usize = 256;
/// Maximum number of deliveries in flight for one subscription.
pub(crate) const IN_FLIGHT_MAX: usize = 32;
/// Maximum number of deliveries in flight to a failing endpoint.
pub(crate) const IN_FLIGHT_FAILING_MAX: usize = 1;
/// Failures in a row after which an endpoint counts as failing.
pub(crate) const FAILURE_THRESHOLD: u32 = 3;
/// Maximum number of messages that a worker claims in one command.
pub(crate) const CLAIM_MESSAGES_MAX: usize = 10;
/// The first pause between two messages to a failing endpoint; it doubles with each failure.
pub(crate) const FAILING_DELAY_MIN: Duration = Duration::from_millis(50);
/// The longest pause between two messages to a failing endpoint. A dead endpoint costs one attempt a second, and its
/// recovery is noticed within a second.
pub(crate) const FAILING_DELAY_MAX: Duration = Duration::from_secs(1);
/// The retry delay after a failed request to a subscription's delivery queue.
pub(crate) const INBOX_RETRY_DELAY: Duration = Duration::from_secs(1);
/// Maximum attempts to record a delivery's outcome in its delivery queue. They take about ten seconds, enough to find a
/// new leader. After that, the claim expires and the message is resent.
pub(crate) const SETTLE_ATTEMPTS_MAX: u32 = 8;
/// How long deliveries may continue after shutdown starts.
pub(crate) const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);
/// The size of the RSA signing key, as in AWS's certificates. Older validators do not support elliptic curves.
pub(crate) const SIGNING_KEY_BITS: usize = 2048;
/// How far a self-signed certificate is backdated, for validators whose clocks are behind.
pub(crate) const CERTIFICATE_BACKDATE: Duration = Duration::from_secs(86_400);
/// The validity period of the certificate. It is never renewed, and most validators check only the key.
pub(crate) const CERTIFICATE_VALIDITY: Duration = Duration::from_secs(10 * 365 * 86_400);
/// Maximum size of a push payload. The highest limit of a supported platform is 5 KiB (Apple VoIP); AWS allows 8 KiB,
/// for Baidu.
pub(crate) const PUSH_PAYLOAD_BYTES_MAX: usize = 8 * 1024;
/// The age at which an APNs token is renewed. Apple accepts a token for an hour, and rejects renewals within twenty
/// minutes.
pub(crate) const APNS_TOKEN_AGE_MAX: Duration = Duration::from_secs(40 * 60);
/// How long before its expiry an access token is renewed.
pub(crate) const ACCESS_TOKEN_MARGIN: Duration = Duration::from_secs(120);
/// The lifetime of an access token whose response has no `expires_in`.
pub(crate) const ACCESS_TOKEN_AGE_DEFAULT: Duration = Duration::from_secs(30 * 60);
