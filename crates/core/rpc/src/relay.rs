//! Tunnels a connection through a third member when the direct path fails (ADR 83).
//!
//! The relay copies bytes, so the handshake and all calls are the same as on a direct connection. TLS protects each hop.
//! The first item of a tunnel's stream is the target's address, and the relay confirms with an empty item.

use std::io;
use std::net::SocketAddr;

use bytes::{Bytes, BytesMut};
use futures::future::BoxFuture;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::identity::Class;
use crate::limits::RELAY_CHUNK_BYTES;
use crate::peer::{Peer, Peers};
use crate::stream::{StreamReceiver, StreamSender};
use crate::transport::{ByteStream, Connection, Incoming, Transport};

/// The RPC method of a tunnel's stream.
pub(crate) const TUNNEL_METHOD: u32 = 0xffff_ff00;

/// A transport that connects through another member.
#[derive(Debug)]
pub(crate) struct Tunnel(pub(crate) Peer);

impl Transport for Tunnel {
    fn connect(&self, address: &str) -> BoxFuture<'static, io::Result<Connection>> {
        let (relay, address) = (self.0.clone(), Bytes::from(address.to_owned()));
        Box::pin(async move {
            let opened = relay.open(Class::Request, TUNNEL_METHOD, 0).await;
            let (sender, mut receiver) = opened.map_err(io::Error::other)?;
            sender.send(address).await.map_err(io::Error::other)?;
            let confirmed = receiver.next().await;
            confirmed.ok_or_else(|| io::Error::other("the relay cannot reach the peer"))?;
            let (near, far) = tokio::io::duplex(RELAY_CHUNK_BYTES);
            tokio::spawn(copy_bidirectional(far, sender, receiver));
            Ok(Box::new(near) as Connection)
        })
    }

    fn listen(&self, _address: SocketAddr) -> io::Result<Incoming> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// Serves a tunnel. The target must be a member that this node reaches directly, so tunnels are never nested.
pub(crate) async fn serve(peers: Peers, mut inbound: StreamReceiver, outbound: StreamSender) {
    let Some(_permit) = peers.relay_permit() else {
        return;
    };
    let options = peers.options();
    let connect = async {
        let address = inbound.next().await?;
        let mut direct = peers.direct_members().into_iter();
        let target = direct.find(|peer| peer.address().as_bytes() == address)?;
        if let Some(transport) = &options.transport {
            return transport.connect(target.address()).await.ok();
        }
        let stream = TcpStream::connect(target.address()).await.ok()?;
        stream.set_nodelay(true).ok()?;
        Some(Box::new(stream) as Connection)
    };
    if let Ok(Some(connection)) = tokio::time::timeout(options.dial_timeout, connect).await
        && outbound.send(Bytes::new()).await.is_ok()
    {
        copy_bidirectional(connection, outbound, inbound).await;
    }
}

/// Copies bytes in both directions until either one ends.
async fn copy_bidirectional(
    connection: impl ByteStream,
    sender: StreamSender,
    mut receiver: StreamReceiver,
) {
    let (mut reader, mut writer) = tokio::io::split(connection);
    let send = async {
        let mut buffer = BytesMut::with_capacity(RELAY_CHUNK_BYTES);
        while reader.read_buf(&mut buffer).await.is_ok_and(|len| len > 0)
            && sender.send(Bytes::copy_from_slice(&buffer)).await.is_ok()
        {
            buffer.clear();
        }
    };
    let receive = async {
        while let Some(bytes) = receiver.next().await
            && writer.write_all(&bytes).await.is_ok()
            && writer.flush().await.is_ok()
        {}
    };
    tokio::select! {
        () = send => {}
        () = receive => {}
    }
}
