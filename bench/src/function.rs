//! A no-op function with a minimal client of Lambda's Runtime API. It reports each event's latency and record count to
//! the benchmark.

use std::io::{Read as _, Write as _};
use std::net::{TcpStream, UdpSocket};
use std::time::{SystemTime, UNIX_EPOCH};

use memchr::memmem;

const API: &str = "/2018-06-01/runtime/invocation";
/// The prefix of a message's send time, which is in microseconds since the Unix epoch.
pub(crate) const SENT_AT: &str = "sent-at=";
/// A string that occurs once in each SQS record of an event.
const RECORD: &[u8] = b"\"messageId\"";

/// Microseconds since 1970.
pub(crate) fn now_us() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| {
        u64::try_from(since.as_micros()).unwrap_or(u64::MAX)
    })
}

/// Processes events until the supervisor exits.
pub(crate) fn run(report_address: &str) -> Result<(), String> {
    let to_message = |error: std::io::Error| error.to_string();
    let api = std::env::var("AWS_LAMBDA_RUNTIME_API").map_err(|error| error.to_string())?;
    let socket = UdpSocket::bind("127.0.0.1:0").map_err(to_message)?;
    socket.connect(report_address).map_err(to_message)?;
    let mut stream = TcpStream::connect(&api).map_err(to_message)?;
    stream.set_nodelay(true).map_err(to_message)?;
    let next = format!("GET {API}/next HTTP/1.1\r\nHost: {api}\r\n\r\n");
    let mut buffer = vec![0; 1 << 16];
    loop {
        let (head, end) =
            exchange(&mut stream, next.as_bytes(), &mut buffer).map_err(to_message)?;
        let text = String::from_utf8_lossy(&buffer[..head]).to_ascii_lowercase();
        let id = text.split_once("lambda-runtime-aws-request-id: ");
        let id = id
            .and_then(|(_, rest)| rest.lines().next())
            .ok_or("the event has no id")?;
        let event = &buffer[head..end];
        let records = memmem::find_iter(event, RECORD).count() as u64;
        let sent = memmem::find(event, SENT_AT.as_bytes()).map_or(0, |at| {
            let digits = event[at + SENT_AT.len()..]
                .iter()
                .take_while(|byte| byte.is_ascii_digit());
            digits.fold(0, |number, digit| number * 10 + u64::from(digit - b'0'))
        });
        let took = if sent == 0 {
            0
        } else {
            now_us().saturating_sub(sent)
        };
        // The datagram can be lost if the benchmark is slow, which then undercounts.
        let _ = socket.send(&[records.to_le_bytes(), took.to_le_bytes()].concat());
        let response = format!(
            "POST {API}/{id}/response HTTP/1.1\r\nHost: {api}\r\nContent-Length: 4\r\n\r\nnull"
        );
        exchange(&mut stream, response.as_bytes(), &mut buffer).map_err(to_message)?;
    }
}

/// Sends a request and reads the response. Returns the end offsets of its head and its body.
fn exchange(
    stream: &mut TcpStream,
    request: &[u8],
    buffer: &mut Vec<u8>,
) -> std::io::Result<(usize, usize)> {
    stream.write_all(request)?;
    let (mut filled, mut ends) = (0, None);
    loop {
        if let Some((head, end)) = ends
            && filled >= end
        {
            return Ok((head, end));
        }
        if filled == buffer.len() {
            buffer.resize(filled * 2, 0);
        }
        match stream.read(&mut buffer[filled..])? {
            0 => return Err(std::io::ErrorKind::UnexpectedEof.into()),
            read => filled += read,
        }
        if ends.is_none()
            && let Some(head) = memmem::find(&buffer[..filled], b"\r\n\r\n")
        {
            let text = String::from_utf8_lossy(&buffer[..head]).to_ascii_lowercase();
            let length = text
                .split_once("content-length:")
                .and_then(|(_, rest)| rest.lines().next());
            let length: usize = length
                .and_then(|length| length.trim().parse().ok())
                .unwrap_or(0);
            ends = Some((head + 4, head + 4 + length));
        }
    }
}
