//! Wraps a socket or TLS stream, and reports I/O progress to its [`Connection`]. Sits between hyper and tokio.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::connection::Connection;

/// Vectored writes of up to this many bytes are joined into one buffer: `send` has a shorter path through the kernel
/// than `writev`.
const JOINED_BYTES_MAX: usize = 2_048;

/// The socket.
pub(crate) struct WatchedIo<S> {
    io: TokioIo<S>,
    connection: Arc<Connection>,
}

impl<S> WatchedIo<S> {
    /// A socket that reports to `connection`.
    pub(crate) fn new(stream: S, connection: Arc<Connection>) -> Self {
        Self {
            io: TokioIo::new(stream),
            connection,
        }
    }

    fn record_write<T>(&self, outcome: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        match &outcome {
            Poll::Pending => self.connection.write_stalled(),
            Poll::Ready(_) => self.connection.bytes_written(),
        }
        outcome
    }
}

impl<S: AsyncRead + Unpin> Read for WatchedIo<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        let outcome = Pin::new(&mut self.io).poll_read(cx, buf);
        // The end of the stream counts as bytes too; hyper ends the connection then.
        if outcome.is_ready() {
            self.connection.bytes_read();
        }
        outcome
    }
}

impl<S: AsyncWrite + Unpin> Write for WatchedIo<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        let outcome = Pin::new(&mut self.io).poll_write(cx, buf);
        self.record_write(outcome)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let io = Pin::new(&mut self.io);
        let outcome = match join(bufs, &mut [0; JOINED_BYTES_MAX]) {
            Some(joined) => io.poll_write(cx, joined),
            None => io.poll_write_vectored(cx, bufs),
        };
        self.record_write(outcome)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // TLS buffers bytes before they reach the socket, so some stalls show only in a flush.
        let outcome = Pin::new(&mut self.io).poll_flush(cx);
        self.record_write(outcome)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}

/// Concatenates the slices into `buffer`, if they fit.
fn join<'a>(pieces: &[io::IoSlice<'_>], buffer: &'a mut [u8]) -> Option<&'a [u8]> {
    let mut end = 0;
    for piece in pieces {
        buffer
            .get_mut(end..end + piece.len())?
            .copy_from_slice(piece);
        end += piece.len();
    }
    Some(&buffer[..end])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slices_are_joined_only_if_they_all_fit() {
        let pieces = [&b"head"[..], b"", b"body"].map(io::IoSlice::new);
        for buffer in [8, 9] {
            assert_eq!(join(&pieces, &mut vec![0; buffer]), Some(&b"headbody"[..]));
        }
        assert_eq!(join(&pieces, &mut [0; 7]), None);
    }
}
