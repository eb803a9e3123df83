//! Tests of which peers can connect, over real sockets.

use std::time::Instant;

use futures::StreamExt as _;
use tempfile::{TempDir, tempdir};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::certificate_files::CA_OVERLAP;
use super::listener::HANDSHAKES_MAX;
use super::*;
use crate::certs;
use crate::config::{PEER_NAME_DEFAULT, PeerSecret, PeerTls as Settings, Secret};

const OLD: &str = "0123456789abcdef0123456789abcdef";
const NEW: &str = "fedcba9876543210fedcba9876543210";

fn settings(authority: &Path, directory: &Path, node: &str) -> Settings {
    Settings {
        certificate: directory.join(format!("{node}.pem")),
        key: directory.join(format!("{node}.key")),
        ca: authority.join("ca.pem"),
        name: PEER_NAME_DEFAULT.to_owned(),
    }
}

fn create_certs(directory: &Path, nodes: &[&str], name: &str) {
    let nodes: Vec<String> = nodes.iter().map(|node| (*node).to_owned()).collect();
    certs::create(directory, &nodes, name, 10).unwrap();
}

fn peers(tls: Option<&Settings>, secret: Option<&str>) -> Peers {
    Peers {
        listen: free_address(),
        address: String::new(),
        members: Vec::new(),
        rejoin: false,
        zone: String::new(),
        repair: levada_node::RepairOptions::default(),
        tls: tls.cloned(),
        secret: secret.map(|text| PeerSecret::Text(Secret(text.to_owned()))),
        allow_plain: true,
    }
}

/// The transport of a node with an empty data directory.
fn transport(tls: Option<&Settings>, secret: Option<&str>) -> TlsTransport {
    let loaded = TlsTransport::load(&peers(tls, secret), tempdir().unwrap().path());
    loaded.unwrap().unwrap()
}

fn free_address() -> SocketAddr {
    let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    port.local_addr().unwrap()
}

/// Listens, and echoes the bytes of every accepted connection.
fn echo(server: &TlsTransport) -> String {
    let address = free_address();
    let incoming = server.listen(address).unwrap();
    tokio::spawn(incoming.for_each_concurrent(None, |accepted| async {
        let (mut reader, mut writer) = tokio::io::split(accepted.unwrap());
        let _ = tokio::io::copy(&mut reader, &mut writer).await;
    }));
    address.to_string()
}

/// A client that is rejected after its side of the handshake has finished gets the error only when it reads.
async fn is_echoed(connection: &mut impl levada_rpc::ByteStream) -> bool {
    connection.write_all(b"xxxxx").await.is_ok()
        && connection.flush().await.is_ok()
        && connection.read_exact(&mut [0; 4]).await.is_ok()
        && connection.read_u8().await.is_ok_and(|byte| byte == b'x')
}

async fn can_exchange(server: &TlsTransport, client: &TlsTransport) -> bool {
    match client.connect(&echo(server)).await {
        Ok(mut connection) => is_echoed(&mut connection).await,
        Err(_) => false,
    }
}

async fn can_connect(server: &Settings, client: &Settings) -> bool {
    can_exchange(
        &transport(Some(server), None),
        &transport(Some(client), None),
    )
    .await
}

#[tokio::test]
async fn only_certificates_of_cluster_nodes_are_accepted() {
    let (own, other) = (tempdir().unwrap(), tempdir().unwrap());
    create_certs(own.path(), &["a", "b"], PEER_NAME_DEFAULT);
    create_certs(own.path(), &["guest"], "some-application");
    create_certs(other.path(), &["c"], PEER_NAME_DEFAULT);
    let settings_for = |node| settings(own.path(), own.path(), node);
    let (a, b, guest) = (settings_for("a"), settings_for("b"), settings_for("guest"));
    assert!(can_connect(&a, &b).await);
    assert!(
        !can_connect(&a, &guest).await,
        "signed by the same authority, but for another name"
    );
    assert!(!can_connect(&guest, &a).await);
    let stranger = settings(other.path(), other.path(), "c");
    assert!(!can_connect(&a, &stranger).await);
    // Both authorities are trusted during a rotation.
    let both = own.path().join("both.pem");
    let text = |path: &Path| std::fs::read_to_string(path.join("ca.pem")).unwrap();
    std::fs::write(&both, text(own.path()) + &text(other.path())).unwrap();
    let a = Settings {
        ca: both.clone(),
        ..a
    };
    let moved = Settings {
        ca: both,
        ..stranger
    };
    assert!(can_connect(&a, &moved).await);
}

#[tokio::test]
async fn nodes_connect_exactly_if_they_share_a_credential() {
    let dir = tempdir().unwrap();
    create_certs(dir.path(), &["a"], PEER_NAME_DEFAULT);
    let files = settings(dir.path(), dir.path(), "a");
    let both = format!("{OLD},{NEW}");
    // One bit for each credential.
    let nodes = [
        (0b001, None, Some(OLD)),
        (0b010, None, Some(NEW)),
        (0b011, None, Some(both.as_str())),
        (0b100, Some(&files), None),
        (0b110, Some(&files), Some(NEW)),
    ];
    for (server, server_tls, server_secret) in nodes {
        for (client, tls, secret) in nodes {
            let pair = (transport(server_tls, server_secret), transport(tls, secret));
            assert_eq!(
                can_exchange(&pair.0, &pair.1).await,
                server & client != 0,
                "server {server:03b}, client {client:03b}"
            );
        }
    }
}

/// Another derivation would split a cluster during an upgrade. OpenSSL computed the expected key from the seed.
#[test]
fn derivation_is_stable() {
    let key = secret::authority_key(OLD).unwrap();
    assert_eq!(
        levada_types::hex(key.public_key_raw()),
        "fbaceb8281bb4d45ec410f913f9e628c8d90191bcd1203241598194440cebcaa"
    );
}

#[tokio::test]
async fn secret_file_is_read_as_editors_save_it() {
    let dir = tempdir().unwrap();
    let load = |bytes: &[u8]| {
        std::fs::write(dir.path().join("secret"), bytes).unwrap();
        let peers = Peers {
            secret: Some(PeerSecret::File(dir.path().join("secret"))),
            ..peers(None, None)
        };
        TlsTransport::load(&peers, &dir.path().join("data")).map(Option::unwrap)
    };
    let marked = format!("\u{feff}{OLD}\r\n");
    let utf16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [
        marked.as_bytes(),
        &utf16,
        format!("\n {NEW}\n{OLD}").as_bytes(),
    ] {
        assert!(can_exchange(&load(bytes).unwrap(), &transport(None, Some(OLD))).await);
    }
    for text in ["", "\n", &OLD[1..], &format!("{OLD} {OLD} {NEW}")] {
        let error = load(text.as_bytes()).unwrap_err().to_string();
        assert!(error.contains("`levada certs secret"), "{error}");
        assert!(!error.contains(&OLD[1..]), "{error}");
    }
    let error = load(&utf16[2..]).unwrap_err().to_string();
    assert!(error.contains("/secret): line 1 is not UTF-8"), "{error}");
}

/// A data directory that is a member of a cluster of two.
fn member_directory() -> TempDir {
    let dir = tempdir().unwrap();
    let members = r#"{"partitions":1,"founder":true,"members":{"1":"a:1","2":"b:1"}}"#;
    let node =
        serde_json::json!({"format_version": 1, "node_id": 1, "cluster_id": 7, "members": members});
    std::fs::write(dir.path().join("node.json"), node.to_string()).unwrap();
    dir
}

#[tokio::test]
async fn plaintext_ends_for_good_when_every_member_has_the_secret() {
    let dir = member_directory();
    let load = || TlsTransport::load(&peers(None, Some(OLD)), dir.path());
    let node = load().unwrap().unwrap();
    let address = echo(&node);
    let mut open = TcpStream::connect(&address).await.unwrap();
    assert!(is_echoed(&mut open).await);

    let ready = echo(&transport(None, Some(OLD)));
    let (wrong, down) = (
        echo(&transport(None, Some(NEW))),
        free_address().to_string(),
    );
    let waiting_for = node.unauthenticated(vec![ready.clone(), wrong.clone(), down.clone()]);
    node.plaintext.update(waiting_for.await).await;
    let notice = node.notice().unwrap().text;
    assert!(notice.ends_with(&format!(": {wrong}, {down}")), "{notice}");
    assert!(is_echoed(&mut open).await && load().unwrap().unwrap().allows_plaintext());

    let waiting_for = node.unauthenticated(vec![ready]).await;
    node.plaintext.update(waiting_for).await;
    assert!(!is_echoed(&mut open).await, "an open connection survived");
    assert!(!is_echoed(&mut TcpStream::connect(&address).await.unwrap()).await);
    assert!(node.notice().is_none() && !load().unwrap().unwrap().allows_plaintext());
}

#[test]
fn plaintext_is_never_allowed_for_a_new_node_or_against_the_setting() {
    let allows = |dir: &TempDir, allow_plain| {
        let peers = Peers {
            allow_plain,
            ..peers(None, Some(OLD))
        };
        let loaded = TlsTransport::load(&peers, dir.path());
        loaded.unwrap().unwrap().allows_plaintext()
    };
    let (new, member) = (tempdir().unwrap(), member_directory());
    assert!(!allows(&new, true));
    std::fs::copy(
        member.path().join("node.json"),
        new.path().join("node.json"),
    )
    .unwrap();
    assert!(!allows(&new, true), "after it has joined");
    assert!(!allows(&member, false));
    assert!(
        allows(&member, true),
        "the operator can correct the setting"
    );
}

#[tokio::test]
async fn idle_connections_do_not_lock_out_members() {
    let address = echo(&transport(None, Some(OLD)));
    let mut idle = Vec::new();
    for _ in 0..HANDSHAKES_MAX {
        idle.push(TcpStream::connect(&address).await.unwrap());
    }
    let member = transport(None, Some(OLD)).connect(&address).await;
    assert!(is_echoed(&mut member.unwrap()).await);
    // The oldest was aborted. Had the member waited for a timeout, the newest would be closed too.
    assert!(idle[0].read_u8().await.is_err());
    let newest = transport(None, Some(OLD)).identities()[0]
        .connect(idle.pop().unwrap())
        .await;
    assert!(is_echoed(&mut newest.unwrap()).await);
}

/// Returns directories with an old and a new CA, and a node that has loaded a copy of the old files.
fn node_with_old_ca() -> ([TempDir; 3], TlsTransport) {
    let dirs = [(); 3].map(|()| tempdir().unwrap());
    let [old, new, own] = &dirs;
    create_certs(old.path(), &["a"], PEER_NAME_DEFAULT);
    create_certs(new.path(), &["a"], PEER_NAME_DEFAULT);
    copy(old, own, &["ca.pem", "a.pem", "a.key"]);
    let node = load(own);
    (dirs, node)
}

fn load(dir: &TempDir) -> TlsTransport {
    transport(Some(&settings(dir.path(), dir.path(), "a")), None)
}

fn files(node: &TlsTransport) -> &CertificateFiles {
    node.certificate.as_ref().unwrap()
}

fn copy(from: &TempDir, to: &TempDir, files: &[&str]) {
    for file in files {
        std::fs::copy(from.path().join(file), to.path().join(file)).unwrap();
    }
}

#[tokio::test]
async fn replaced_ca_connects_old_and_new_peers_until_the_overlap_ends() {
    let ([old, new, own], node) = node_with_old_ca();
    copy(&new, &own, &["a.pem", "a.key"]);
    assert!(matches!(
        files(&node).reload(),
        Err(PeerTlsError::Untrusted)
    ));
    copy(&new, &own, &["ca.pem"]);
    assert!(files(&node).reload().unwrap());
    let (old, new) = (load(&old), load(&new));
    for peer in [&old, &new] {
        assert!(can_exchange(&node, peer).await && can_exchange(peer, &node).await);
    }
    let Some(long_ago) = Instant::now().checked_sub(CA_OVERLAP) else {
        return;
    };
    files(&node).state.write().unwrap().previous[0].1 = long_ago;
    assert!(!can_exchange(&node, &old).await && !can_exchange(&old, &node).await);
}

#[tokio::test]
async fn staged_removal_of_a_ca_applies_at_once() {
    let ([old, new, own], node) = node_with_old_ca();
    let ca = |dir: &TempDir| std::fs::read(dir.path().join("ca.pem")).unwrap();
    std::fs::write(own.path().join("ca.pem"), [ca(&old), ca(&new)].concat()).unwrap();
    assert!(files(&node).reload().unwrap());
    for names in [&["a.pem", "a.key"][..], &["ca.pem"]] {
        copy(&new, &own, names);
        assert!(files(&node).reload().unwrap());
    }
    assert!(!can_exchange(&node, &load(&old)).await);
}

#[test]
fn certificate_is_reloaded_when_its_files_change() {
    let dir = tempdir().unwrap();
    create_certs(dir.path(), &["a"], PEER_NAME_DEFAULT);
    let settings = settings(dir.path(), dir.path(), "a");
    let tls = CertificateFiles::load(&settings).unwrap();
    assert!(!tls.reload().unwrap());
    std::fs::remove_file(&settings.key).unwrap();
    assert!(tls.reload().is_err());
    std::fs::remove_file(&settings.certificate).unwrap();
    create_certs(dir.path(), &["a"], PEER_NAME_DEFAULT);
    assert!(tls.reload().unwrap());
    let again = certs::create(dir.path(), &["a".to_owned()], PEER_NAME_DEFAULT, 10);
    assert!(again.unwrap_err().to_string().contains("already exists"));
}

#[test]
fn certificate_files_may_have_a_byte_order_mark_and_undecodable_ones_are_named() {
    let dir = tempdir().unwrap();
    create_certs(dir.path(), &["a"], PEER_NAME_DEFAULT);
    let settings = settings(dir.path(), dir.path(), "a");
    for entry in std::fs::read_dir(dir.path()).unwrap() {
        let path = entry.unwrap().path();
        let marked = format!("\u{feff}{}", std::fs::read_to_string(&path).unwrap());
        std::fs::write(&path, b"\xfc").unwrap();
        // Only `certs::create` reads the key of the CA.
        let error = match CertificateFiles::load(&settings) {
            Err(error) => error.to_string(),
            Ok(_) => certs::create(dir.path(), &[], PEER_NAME_DEFAULT, 10)
                .unwrap_err()
                .to_string(),
        };
        assert!(
            error.contains(&format!("{}: line 1 is not UTF-8", path.display())),
            "{error}"
        );
        let utf16 = Vec::from_iter(marked.encode_utf16().flat_map(u16::to_le_bytes));
        std::fs::write(&path, utf16).unwrap();
    }
    create_certs(dir.path(), &["b"], PEER_NAME_DEFAULT);
    assert_eq!(
        CertificateFiles::load(&settings).unwrap().lifetimes().len(),
        2
    );
}
