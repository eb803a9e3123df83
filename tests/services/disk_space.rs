//! The disk space of a node that is never restarted.

use std::fs::File;

use crate::harness::{eventually, run, sleep_secs};

#[test]
fn unused_space_of_the_checkpoints_is_released_without_disk_pressure() {
    run(async |node| {
        // A blob file that no page refers to is unused space. Leaking as much in sled's main file takes thousands of saves.
        let unused = node.data_dir.join("checkpoints/blobs/1");
        File::create(&unused).unwrap().set_len(64 << 20).unwrap();
        sleep_secs(3600.0).await;
        eventually(async || Ok(!unused.exists())).await
    });
}
