//! The limits of publishing and of replays, with their reasons.

use std::time::Duration;

/// Attempts at a read-modify-write of a stored value, each of which fails if the value was changed meanwhile.
pub(crate) const CHANGE_ATTEMPTS_MAX: usize = 16;
/// Attempts at a publish, each of which fails if the topic's subscriptions changed meanwhile. To fail this often in a
/// row takes a topic that is subscribed to without a pause.
pub(crate) const PUBLISH_ATTEMPTS_MAX: usize = 16;
/// How large publishes are divided. The simulator uses small values.
#[derive(Clone, Copy, Debug)]
pub struct FanOutLimits {
    /// A request that creates more copies (messages times matching subscriptions) is stored first and fanned out afterwards.
    pub direct_copies_max: usize,
    /// The subscriptions that one command of a fan-out serves. Each takes up to 500 bytes.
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
/// Limit of signatures that are kept for further receivers of the same messages, of half a KiB each.
/// Consumers share signatures while they are at most half this many messages apart.
pub(crate) const SIGNATURES_KEPT: usize = 32_768;
/// Limit of replays that a node carries out at one time: each reads up to a MiB at once. Others wait.
pub(crate) const REPLAYS_AT_ONCE_MAX: usize = 32;

/// Limit of messages that one step of a replay reads: one command has a destination for each, of some 200 bytes.
pub(crate) const REPLAY_STEP_MESSAGES_MAX: usize = 500;

/// Limit of bytes that one step of a replay reads.
pub(crate) const REPLAY_STEP_BYTES_MAX: usize = 1024 * 1024;

/// With so many items in a partition's outboxes a replay waits for them to be shipped. It is a small part of what they
/// may hold before publishers are throttled.
pub(crate) const REPLAY_WAITING_ITEMS_MAX: usize = 20_000;

/// Pause before a waiting replay checks again.
pub(crate) const REPLAY_PAUSE: Duration = Duration::from_millis(50);

/// Pause before a failed step of a replay is tried again.
pub(crate) const REPLAY_RETRY_PAUSE: Duration = Duration::from_millis(500);

/// How far the publisher's timestamp of a message may be from the partition's, as they are from the clocks of two
/// nodes.
pub(crate) const REPLAY_CLOCKS_APART_MS: u64 = 60_000;

/// Delay before an attempt that got no socket is made again.
pub(crate) const SOCKET_BUSY_DELAY: Duration = Duration::from_secs(5);
/// Time-out of a whole delivery over HTTP: waiting for sockets, fetching or renewing a credential, and the requests.
pub(crate) const REQUESTS_TIME_MAX: Duration = Duration::from_secs(50);
/// Time-out of any delivery. A mail may take nearly as long, if its server uses all of the time that it has for each
/// step.
pub(crate) const DELIVERY_TIME_MAX: Duration = Duration::from_secs(3_600);
/// The least time for which an inbox's claims must hold. Claims of messages in flight are renewed, so that no other
/// worker takes them.
pub(crate) const CLAIM_TIME_MIN: Duration = levada_worker::LEASE;
/// How often claims are renewed: after a failed renewal there is time for another one.
pub(crate) const CLAIM_RENEWED_EVERY: Duration = levada_worker::LEASE_RENEWAL;
/// Least delay before a message that the endpoint may have is sent again, if the receiver can't detect repeats. After
/// that the delay is as long as the message has been tried for.
pub(crate) const REPEAT_WAIT_MIN: Duration = Duration::from_secs(300);
/// A message that the endpoint may have is given up after this time: as long as AWS tries mail, text messages and apps.
pub(crate) const REPEAT_SPAN_MAX: Duration = Duration::from_secs(6 * 3_600);
/// Time-outs of the steps of sending a mail, by RFC 5321, section 4.5.3.2. This one is for connecting, all addresses
/// together.
pub(crate) const MAIL_CONNECT_MAX: Duration = Duration::from_secs(30);
/// For the greeting, and for each command without a time-out of its own.
pub(crate) const MAIL_COMMAND_MAX: Duration = Duration::from_secs(300);
/// For the answer to DATA.
pub(crate) const MAIL_DATA_MAX: Duration = Duration::from_secs(120);
/// For sending the text, which is short.
pub(crate) const MAIL_TEXT_MAX: Duration = Duration::from_secs(180);
/// For the answer to the text: with a shorter time-out mails would be sent twice.
pub(crate) const MAIL_END_MAX: Duration = Duration::from_secs(600);
/// For the answer to QUIT, which does not matter.
pub(crate) const MAIL_QUIT_MAX: Duration = Duration::from_secs(2);
/// Limit of platform credentials whose tokens and connections are cached.
pub(crate) const CREDENTIALS_MAX: usize = 256;
/// Limit of deliveries in flight for one subscription.
pub(crate) const IN_FLIGHT_MAX: usize = 32;
/// The same limit while its endpoint is failing.
pub(crate) const IN_FLIGHT_FAILING_MAX: usize = 1;
/// Failures in a row after which an endpoint counts as failing.
pub(crate) const FAILURES_TO_FAILING: u32 = 3;
/// Limit of messages in one claim, which is one command.
pub(crate) const CLAIM_MAX: usize = 10;
/// The first pause between two messages to a failing endpoint; it doubles with each failure.
pub(crate) const FAILING_PAUSE_MIN: Duration = Duration::from_millis(50);
/// The longest such pause. A dead endpoint costs one attempt a second, and its recovery is noticed within a second.
pub(crate) const FAILING_PAUSE_MAX: Duration = Duration::from_secs(1);
/// Pause after a failed request to an inbox.
pub(crate) const INBOX_PAUSE: Duration = Duration::from_secs(1);
/// Attempts to report an outcome to an inbox, which take some ten seconds: enough to find another leader. After them
/// the message is left to its claim's end, and sent again.
pub(crate) const SETTLE_TRIES: u32 = 8;
/// How long deliveries may go on after the node was told to stop.
pub(crate) const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);
/// Bits of a signing key: as many as in AWS's certificates. Validators in old languages know no elliptic curves.
pub(crate) const SIGNING_KEY_BITS: usize = 2048;
/// A self-signed certificate is valid from this long before it was made, for validators whose clocks are late.
pub(crate) const CERTIFICATE_BEGUN_BEFORE: Duration = Duration::from_secs(86_400);
/// It is valid for this long after it was made: it is never renewed, and validators mostly check only the key.
pub(crate) const CERTIFICATE_GOOD_FOR: Duration = Duration::from_secs(10 * 365 * 86_400);
/// Limit of bytes in a push message's payload. The highest limit of a served platform is Apple's for calls (5 KiB);
/// AWS's is 8 KiB, for Baidu.
pub(crate) const PUSH_PAYLOAD_BYTES_MAX: usize = 8 * 1024;
/// A new token for Apple is made after this time: Apple accepts one for an hour, and refuses renewals within twenty
/// minutes.
pub(crate) const APNS_TOKEN_AGE_MAX: Duration = Duration::from_secs(40 * 60);
/// How long before its end an access token is renewed.
pub(crate) const ACCESS_TOKEN_MARGIN: Duration = Duration::from_secs(120);
/// The lifetime of an access token whose response names none.
pub(crate) const ACCESS_TOKEN_AGE_DEFAULT: Duration = Duration::from_secs(30 * 60);
