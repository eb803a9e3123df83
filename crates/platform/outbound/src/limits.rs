//! The limits of deliveries, with their reasons. Settings may lower those that say so; nothing raises them.

use std::time::Duration;

/// Time-out of one request to an endpoint, from looking up its name to the end of its answer. As at AWS.
pub const ATTEMPT_TIME_MAX: Duration = Duration::from_secs(15);
/// How long an attempt waits for a socket. After that it is put off, which does not count as a failure of the endpoint.
pub const SOCKET_WAIT_MAX: Duration = Duration::from_secs(20);
/// Delay before an attempt that got no socket is made again.
pub const SOCKET_BUSY_DELAY: Duration = Duration::from_secs(5);
/// Time-out of a whole delivery over HTTP: waiting for sockets, fetching or renewing a credential, and the requests.
pub const REQUESTS_TIME_MAX: Duration = Duration::from_secs(50);
/// Time-out of any delivery. A mail may take nearly as long, if its server uses all of the time that it has for each
/// step.
pub const DELIVERY_TIME_MAX: Duration = Duration::from_secs(3_600);
/// The least time for which an inbox's claims must hold. Claims of messages in flight are renewed, so that no other
/// worker takes them.
pub const CLAIM_TIME_MIN: Duration = levada_worker::LEASE;
/// How often claims are renewed: after a failed renewal there is time for another one.
pub const CLAIM_RENEWED_EVERY: Duration = levada_worker::LEASE_RENEWAL;
/// Head start of one address before the next one of the same name is tried in parallel (RFC 8305, section 5).
pub const ADDRESS_HEAD_START: Duration = Duration::from_millis(250);
/// Interval of pings on an HTTP/2 connection, used or idle.
pub const PING_EVERY: Duration = Duration::from_secs(60);
/// How long the answer to a ping may take. So a dead connection is mostly closed before a request needs it.
pub const PING_ANSWER_MAX: Duration = Duration::from_secs(10);
/// If a pooled connection ends this soon after a request was written to it, the server had most likely closed it before
/// the request arrived.
pub const CROSSING_TIME_MAX: Duration = Duration::from_secs(1);
/// Limit of the `Retry-After` that is obeyed: the longest delay that a delivery policy can have.
pub const RETRY_AFTER_MAX: Duration = Duration::from_secs(3_600);
/// Least delay before a message that the endpoint may have is sent again, if the receiver can't detect repeats. After
/// that the delay is as long as the message has been tried for.
pub const REPEAT_WAIT_MIN: Duration = Duration::from_secs(300);
/// A message that the endpoint may have is given up after this time: as long as AWS tries mail, text messages and apps.
pub const REPEAT_SPAN_MAX: Duration = Duration::from_secs(6 * 3_600);
/// Limit of bytes read of an answer. The rest is not read, and its connection is closed.
pub const ANSWER_BYTES_MAX: usize = 64 * 1024;
/// Time-out of a function whose answer is waited for. As at AWS, where records are transformed.
pub const FUNCTION_TIME_MAX: Duration = Duration::from_secs(300);
/// Limit of bytes of that answer, and of what the function gets.
pub const FUNCTION_ANSWER_BYTES_MAX: usize = 6 * 1024 * 1024;
/// Limit of headers in an answer. hyper itself limits their bytes, to less than 512 KiB.
pub const ANSWER_HEADERS_MAX: usize = 64;
/// Limit of bytes kept of an answer or an error, to be shown.
pub const DETAIL_BYTES_MAX: usize = 512;

/// Time-outs of the steps of sending a mail, by RFC 5321, section 4.5.3.2. This one is for connecting, all addresses
/// together.
pub const MAIL_CONNECT_MAX: Duration = Duration::from_secs(30);
/// For the greeting, and for each command without a time-out of its own.
pub const MAIL_COMMAND_MAX: Duration = Duration::from_secs(300);
/// For the answer to DATA.
pub const MAIL_DATA_MAX: Duration = Duration::from_secs(120);
/// For sending the text, which is short.
pub const MAIL_TEXT_MAX: Duration = Duration::from_secs(180);
/// For the answer to the text: with a shorter time-out mails would be sent twice.
pub const MAIL_END_MAX: Duration = Duration::from_secs(600);
/// For the answer to QUIT, which does not matter.
pub const MAIL_QUIT_MAX: Duration = Duration::from_secs(2);

/// Limit of attempts in flight on a node, and so of sockets in use.
pub const SOCKETS_MAX: usize = 256;
/// Limit of sockets for failing endpoints: however many there are, three quarters of the sockets are left for the
/// others.
pub const SOCKETS_FAILING_MAX: usize = 64;
/// Limit of sockets to one host, over all subscriptions.
pub const SOCKETS_PER_HOST_MAX: usize = 32;
/// Limit of idle connections that a node keeps open.
pub const IDLE_MAX: usize = 128;
/// Limit of idle connections to one origin.
pub const IDLE_PER_ORIGIN_MAX: usize = 8;
/// How long idle connections are kept. Servers close them after 5 s (Node.js) to 75 s (nginx).
pub const IDLE_TIME_MAX: Duration = Duration::from_secs(15);
/// Limit of HTTP/2 connections, one for each origin and credential. Each carries many requests.
pub const SHARED_CONNECTIONS_MAX: usize = 64;
/// Limit of platform credentials whose tokens and connections are cached.
pub const CREDENTIALS_MAX: usize = 256;
/// Limit of addresses of one name that are tried.
pub const ADDRESSES_MAX: usize = 8;

/// Limit of deliveries in flight for one subscription.
pub const IN_FLIGHT_MAX: usize = 32;
/// The same limit while its endpoint is failing.
pub const IN_FLIGHT_FAILING_MAX: usize = 1;
/// Failures in a row after which an endpoint counts as failing.
pub const FAILURES_TO_FAILING: u32 = 3;
/// Limit of messages in one claim, which is one command.
pub const CLAIM_MAX: usize = 10;
/// The first pause between two messages to a failing endpoint; it doubles with each failure.
pub const FAILING_PAUSE_MIN: Duration = Duration::from_millis(50);
/// The longest such pause. A dead endpoint costs one attempt a second, and its recovery is noticed within a second.
pub const FAILING_PAUSE_MAX: Duration = Duration::from_secs(1);
/// Pause after a failed request to an inbox.
pub const INBOX_PAUSE: Duration = Duration::from_secs(1);
/// Attempts to report an outcome to an inbox, which take some ten seconds: enough to find another leader. After them
/// the message is left to its claim's end, and sent again.
pub const SETTLE_TRIES: u32 = 8;
/// How long deliveries may go on after the node was told to stop.
pub const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);

/// Bits of a signing key: as many as in AWS's certificates. Validators in old languages know no elliptic curves.
pub const SIGNING_KEY_BITS: usize = 2048;
/// A self-signed certificate is valid from this long before it was made, for validators whose clocks are late.
pub const CERTIFICATE_BEGUN_BEFORE: Duration = Duration::from_secs(86_400);
/// It is valid for this long after it was made: it is never renewed, and validators mostly check only the key.
pub const CERTIFICATE_GOOD_FOR: Duration = Duration::from_secs(10 * 365 * 86_400);

/// Limit of bytes in a push message's payload. The highest limit of a served platform is Apple's for calls (5 KiB);
/// AWS's is 8 KiB, for Baidu.
pub const PUSH_PAYLOAD_BYTES_MAX: usize = 8 * 1024;
/// A new token for Apple is made after this time: Apple accepts one for an hour, and refuses renewals within twenty
/// minutes.
pub const APNS_TOKEN_AGE_MAX: Duration = Duration::from_secs(40 * 60);
/// How long before its end an access token is renewed.
pub const ACCESS_TOKEN_MARGIN: Duration = Duration::from_secs(120);
/// The lifetime of an access token whose response names none.
pub const ACCESS_TOKEN_AGE_DEFAULT: Duration = Duration::from_secs(30 * 60);
