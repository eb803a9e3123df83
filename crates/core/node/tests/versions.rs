//! Tests that a node aborts with an explanation when it applies a command from a newer version, rather than skip a
//! command that the other replicas apply.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use bytes::Bytes;
use levada_node::{Node, NodeOptions};
use levada_types::PartitionId;

/// The environment variable with the child process's data directory.
const DATA_DIR_VARIABLE: &str = "LEVADA_TEST_VERSIONS_DIR";
/// A proposal with one command of a kind that no version knows: field 4, and in it field 2,000 with an empty message.
const UNKNOWN_COMMAND_PROPOSAL: [u8; 5] = [0x22, 0x03, 0x82, 0x7d, 0x00];

/// Not a test by itself: the child process of the test below.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "ends its process"]
async fn child_process_applies_a_newer_command() {
    let Ok(dir) = std::env::var(DATA_DIR_VARIABLE) else {
        return;
    };
    let _ = tracing_subscriber::fmt()
        .with_writer(std::io::stderr)
        .try_init();
    let is_new = !Path::new(&dir).exists();
    let options = NodeOptions::single_node(dir, 1);
    let node = Node::start(options).await.expect("the node starts");
    if is_new {
        node.wait_ready().await;
        let group = node.replicas().group(PartitionId(1)).expect("a partition");
        let result = group
            .propose(Bytes::from_static(&UNKNOWN_COMMAND_PROPOSAL), false)
            .await;
        assert!(result.is_err(), "it was applied: {result:?}");
    }
    tokio::time::sleep(Duration::from_secs(20)).await;
}

#[test]
fn command_from_newer_version_aborts_the_node_with_a_message() {
    let dir = tempfile::tempdir().expect("a directory");
    let assert_child_aborts = || {
        let done = Command::new(std::env::current_exe().expect("this program"))
            .args([
                "--exact",
                "--ignored",
                "--nocapture",
                "child_process_applies_a_newer_command",
            ])
            .env(DATA_DIR_VARIABLE, dir.path().join("data"))
            .output()
            .expect("it runs");
        let stderr = String::from_utf8_lossy(&done.stderr).into_owned();
        assert!(
            !done.status.success(),
            "the process did not abort\n{stderr}"
        );
        assert!(stderr.contains("aborting the process"), "{stderr}");
        assert!(stderr.contains("command from a newer version"), "{stderr}");
    };
    assert_child_aborts();
    // The entry is in the log, so the same version aborts again after a restart.
    assert_child_aborts();
}
