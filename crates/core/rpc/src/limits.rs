//! The limits and timeouts of the peer protocol.

use std::time::Duration;

/// Maximum body size of a call, reply or stream item, in bytes. It comfortably fits a full batch of messages or a
/// snapshot chunk.
pub const BODY_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Maximum size of an error message in bytes. Longer messages are truncated.
pub const ERROR_BYTES_MAX: usize = 16 * 1024;

/// Frames are batched into one HTTP/2 message until their bodies reach this size, so that no message delays the next
/// one for long.
pub const BATCH_TARGET_BYTES: usize = 1024 * 1024;
/// Maximum number of frames in one HTTP/2 message.
pub const BATCH_FRAMES_MAX: usize = 1024;
/// Maximum size of an HTTP/2 message in bytes: a full batch, one more body of maximum size, and the frame headers.
pub const MESSAGE_BYTES_MAX: usize = BODY_BYTES_MAX + 2 * BATCH_TARGET_BYTES;

/// Capacity of a link's queue of outgoing frames. A frame takes one unit, and one more for each
/// [`OUTBOX_UNIT_BYTES`] of its body: 8,192 small frames or 32 MiB, a few times what is sent in a millisecond.
pub const OUTBOX_CAPACITY_UNITS: usize = 8_192;
/// A frame uses one more unit of the outgoing queue's capacity for each multiple of this many bytes in its body.
pub const OUTBOX_UNIT_BYTES: usize = 4 * 1024;
/// Maximum number of frames in a link's outgoing queue, including those that take no units (cancellations, credits,
/// stream ends). A healthy peer never causes this many, so exceeding it closes the link.
pub const OUTBOX_FRAMES_MAX: usize = 4 * OUTBOX_CAPACITY_UNITS;

/// Maximum number of calls in flight on one link, enforced on both sides. A waiting long poll counts as a call.
pub const CALLS_MAX: usize = 16_384;
/// Maximum number of open streams on one link.
pub const STREAMS_MAX: usize = 4_096;
/// Maximum number of open links on a server: three per peer, plus those of recently disconnected peers.
pub const LINKS_MAX: usize = 1_024;
/// Maximum number of open connections on a server: one per peer, plus a margin for other clients.
pub const CONNECTIONS_MAX: usize = 1_024;
/// How long a connection may take to open its first link. A peer opens it immediately after connecting, and times out
/// on its own before this limit.
pub const FIRST_LINK_TIMEOUT: Duration = Duration::from_secs(10);

/// The flow control window of one direction of a stream, in units of [`STREAM_UNIT_BYTES`]. Each item takes at least
/// one unit, so the window holds 256 small items or 4 MiB.
pub const STREAM_WINDOW_UNITS: u32 = 256;
/// Number of bytes of a stream item that consume one unit of the flow control window.
pub const STREAM_UNIT_BYTES: usize = 16 * 1024;
/// Maximum number of flow control units charged for one stream item. At half the window, two large items can be in
/// flight, and a sender cannot deadlock while the receiver withholds less than [`CREDIT_RETURN_UNITS`] of credit.
pub const STREAM_ITEM_UNITS_MAX: u32 = STREAM_WINDOW_UNITS / 2;
/// A receiver returns credit to the sender once it has consumed this many units.
pub const CREDIT_RETURN_UNITS: u32 = STREAM_WINDOW_UNITS / 4;

/// HTTP/2 flow control window of one link, in bytes. The frame reader never waits for consumers, so the window only has
/// to cover one round trip.
pub const LINK_WINDOW_BYTES: u32 = 4 * 1024 * 1024;
/// HTTP/2 window of a connection, in bytes: more than all links together, so that none starves another.
pub const CONNECTION_WINDOW_BYTES: u32 = 16 * 1024 * 1024;
/// Maximum size of an HTTP/2 frame, in bytes. Links are interleaved frame by frame.
pub const HTTP2_FRAME_BYTES_MAX: u32 = 64 * 1024;
/// HTTP/2 streams that a peer may open on one connection. It needs three.
pub const HTTP2_STREAMS_MAX: u32 = 16;

/// The initial delay after a failed dial. It doubles with each failure.
pub const BACKOFF_MIN: Duration = Duration::from_millis(20);
/// The maximum delay between two dials.
pub const BACKOFF_MAX: Duration = Duration::from_millis(500);
/// A connection that lasted this long is redialled immediately when it breaks. A shorter one counts as a failed dial,
/// so that a peer that closes every connection is not dialled in a tight loop.
pub const STABLE_CONNECTION_AGE: Duration = Duration::from_secs(1);
/// How long the connection to a silent peer stays open before the peer is redialled.
pub const SILENT_PEER_TIMEOUT: Duration = Duration::from_secs(5);
/// A timer that fires more than this late shows that this process was itself paused or starved of CPU, so the peer's
/// silence is not counted.
pub const LOCAL_STALL_THRESHOLD: Duration = Duration::from_millis(150);
/// How long a server waits for its links to end when it is shut down.
pub const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);
/// The server's HTTP/2 keepalive interval and timeout. It detects and closes connections to dead callers.
pub const SERVER_KEEPALIVE: Duration = Duration::from_secs(10);
/// The delay after a failed `accept`. Without it, a process that is out of file descriptors would spin.
pub const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(20);

/// Maximum number of process starts that a data directory's timeline records. If a node restarts more often than this
/// while a peer is disconnected, that peer checks for lost writes by comparing only the counts of synced writes.
pub const TIMELINE_RUNS_MAX: usize = 16;
/// Maximum number of peers whose timelines are retained: all members, and some former ones.
pub const TIMELINES_MAX: usize = 48;
/// This node fences itself after a member with a conflicting write history has been connected to a majority for this
/// long. The delay exceeds the time that the member needs to notice lost connections, so its report is not stale.
pub const SUPERSEDED_FENCE_DELAY: Duration = Duration::from_millis(1_500);
/// The minimum interval between two warnings about a duplicate process.
pub const DUPLICATE_WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Maximum number of tunnels that a node relays concurrently: more than one for each ordered pair of 15 members.
pub const RELAYS_MAX: usize = 256;
/// Maximum bytes of a relayed connection that are sent in one stream item.
pub const RELAY_CHUNK_BYTES: usize = 256 * 1024;
/// The first delay before a relayed peer is dialled directly again. It doubles each time that the direct path fails early.
pub const DIRECT_DIAL_DELAY_MIN: Duration = Duration::from_secs(1);
/// The longest delay before a relayed peer is dialled directly again. A direct connection that lasts this long resets
/// the delay.
pub const DIRECT_DIAL_DELAY_MAX: Duration = Duration::from_secs(30);
/// How long a relayed connection stays open for its calls in flight after a direct one has replaced it. It is not
/// pinged meanwhile, so this also limits how long its streams hang if it fails.
pub const RELAY_DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
