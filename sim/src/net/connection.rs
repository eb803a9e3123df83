//! A simulated TCP connection. Each direction has segments in flight and bytes that have arrived.

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use bytes::{Buf as _, Bytes};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::{MachineId, Network, Power};

/// Bytes that one direction buffers before the writer blocks. Models the socket buffers of both kernels.
const WINDOW_BYTES: usize = 1 << 20;

/// A TCP segment.
pub(super) enum Segment {
    Bytes(Bytes),
    /// FIN: no more data follows.
    End,
    /// RST: the sender does not know the connection.
    Reset,
}

/// The data that one side sends.
#[derive(Default)]
struct Direction {
    in_flight: VecDeque<(u64, Segment)>,
    arrived: VecDeque<Bytes>,
    bytes: usize,
    ended: bool,
    reset: bool,
    /// The sender has sent its FIN.
    closed: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

/// A connection between two machines. Side 0 is the client.
pub(super) struct Connection {
    pub(super) machines: [MachineId; 2],
    /// Indexed by the sending side.
    directions: [Direction; 2],
    /// Whether each side has dropped its end, or its process has exited.
    is_dropped: [bool; 2],
}

impl Connection {
    pub(super) fn new(machines: [MachineId; 2]) -> Self {
        Self {
            machines,
            directions: Default::default(),
            is_dropped: [false; 2],
        }
    }

    pub(super) fn is_over(&self) -> bool {
        self.is_dropped == [true; 2]
    }

    /// Discards the segments in flight from a machine that has lost power.
    pub(super) fn drop_unsent_from(&mut self, machine: MachineId) {
        for (direction, sender) in self.directions.iter_mut().zip(self.machines) {
            if sender == machine {
                direction.in_flight.clear();
            }
        }
    }

    pub(super) fn due_at(&self, side: usize) -> Option<u64> {
        self.directions[side].in_flight.front().map(|(at, _)| *at)
    }

    pub(super) fn postpone(&mut self, side: usize, until_ms: u64) {
        if let Some((at, _)) = self.directions[side].in_flight.front_mut() {
            *at = until_ms;
        }
    }

    pub(super) fn send(&mut self, side: usize, at_ms: u64, segment: Segment) {
        let direction = &mut self.directions[side];
        if let Segment::Bytes(bytes) = &segment {
            direction.bytes += bytes.len();
        }
        let after = direction.in_flight.back().map_or(0, |(at, _)| *at);
        direction.in_flight.push_back((at_ms.max(after), segment));
    }

    /// Delivers the oldest segment in flight from `side`.
    pub(super) fn arrive(
        &mut self,
        side: usize,
        reset_at_ms: u64,
        wake: &mut Vec<Waker>,
        saw: impl FnOnce(&[u8]),
    ) {
        let direction = &mut self.directions[side];
        let Some((_, segment)) = direction.in_flight.pop_front() else {
            return;
        };
        if self.is_dropped[1 - side] {
            // The receiver has dropped its end, so the sender gets a reset.
            if let Segment::Bytes(bytes) = segment {
                direction.bytes = direction.bytes.saturating_sub(bytes.len());
                self.send(1 - side, reset_at_ms, Segment::Reset);
            }
            return;
        }
        match segment {
            Segment::Bytes(bytes) => {
                saw(&bytes);
                direction.arrived.push_back(bytes);
            }
            Segment::End => direction.ended = true,
            Segment::Reset => {
                direction.reset = true;
                // A reset also fails the receiver's pending write.
                wake.extend(self.directions[1 - side].writer.take());
            }
        }
        wake.extend(self.directions[side].reader.take());
    }
}

/// One end of a connection.
pub(crate) struct End {
    network: Arc<Network>,
    number: u64,
    side: usize,
}

impl End {
    pub(super) fn new(network: Arc<Network>, number: u64, side: usize) -> Self {
        Self {
            network,
            number,
            side,
        }
    }
}

impl AsyncRead for End {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let mut state = self.network.lock();
        let Some(connection) = state.connections.get_mut(&self.number) else {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        };
        let direction = &mut connection.directions[1 - self.side];
        if direction.reset {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        }
        let mut read = 0;
        while buf.remaining() > 0
            && let Some(front) = direction.arrived.front_mut()
        {
            let chunk_bytes = front.len().min(buf.remaining());
            buf.put_slice(&front[..chunk_bytes]);
            front.advance(chunk_bytes);
            read += chunk_bytes;
            if front.is_empty() {
                direction.arrived.pop_front();
            }
        }
        direction.bytes = direction.bytes.saturating_sub(read);
        if read > 0 {
            let writer = direction.writer.take();
            drop(state);
            writer.into_iter().for_each(Waker::wake);
            return Poll::Ready(Ok(()));
        }
        if direction.ended || buf.remaining() == 0 {
            return Poll::Ready(Ok(()));
        }
        direction.reader = Some(cx.waker().clone());
        Poll::Pending
    }
}

impl AsyncWrite for End {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let mut state = self.network.lock();
        let Some(connection) = state.connections.get_mut(&self.number) else {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        };
        if connection.directions[1 - self.side].reset {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        let direction = &mut connection.directions[self.side];
        if direction.closed {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        let capacity = WINDOW_BYTES.saturating_sub(direction.bytes);
        if capacity == 0 {
            direction.writer = Some(cx.waker().clone());
            return Poll::Pending;
        }
        let chunk_bytes = bytes.len().min(capacity);
        let segment = Segment::Bytes(Bytes::copy_from_slice(&bytes[..chunk_bytes]));
        state.send(self.number, self.side, segment);
        Poll::Ready(Ok(chunk_bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut state = self.network.lock();
        if let Some(connection) = state.connections.get_mut(&self.number)
            && !std::mem::replace(&mut connection.directions[self.side].closed, true)
        {
            state.send(self.number, self.side, Segment::End);
        }
        Poll::Ready(Ok(()))
    }
}

impl Drop for End {
    /// The kernel closes the connections of a process that exits. A machine that loses power sends nothing.
    fn drop(&mut self) {
        let mut state = self.network.lock();
        let Some(connection) = state.connections.get_mut(&self.number) else {
            return;
        };
        connection.is_dropped[self.side] = true;
        let machine = connection.machines[self.side];
        let closed = std::mem::replace(&mut connection.directions[self.side].closed, true);
        if state.ports[machine].power == Power::On && !closed {
            state.send(self.number, self.side, Segment::End);
        }
    }
}
