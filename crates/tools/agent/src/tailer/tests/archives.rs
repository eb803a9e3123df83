//! Rotated files that are compressed, and files that cannot be read to their end.

use std::time::SystemTime;

use flate2::Compression;
use flate2::write::GzEncoder;

use super::*;

impl Harness {
    /// Appends to `a.log`, and sets its time, so that the order of files does not depend on the resolution of timestamps.
    fn write_at(&self, secs: u64, text: impl AsRef<[u8]>) {
        let time = SystemTime::UNIX_EPOCH + Duration::from_secs(1_700_000_000 + secs);
        self.append("a.log", text).set_modified(time).unwrap();
    }

    /// Writes the archive of a file with that file's time, as gzip does.
    fn compress(&self, from: &str, to: &str) {
        let file = File::create(self.path(to)).unwrap();
        let mut encoder = GzEncoder::new(file, Compression::fast());
        encoder
            .write_all(&fs::read(self.path(from)).unwrap())
            .unwrap();
        let time = fs::metadata(self.path(from)).unwrap().modified().unwrap();
        encoder.finish().unwrap().set_modified(time).unwrap();
    }

    fn rotate_to(&self, archive: &str, is_copy: bool) {
        self.compress("a.log", archive);
        if is_copy {
            File::create(self.path("a.log")).unwrap();
        } else {
            fs::remove_file(self.path("a.log")).unwrap();
        }
    }

    /// Stops the agent, which closes its files, so that their inodes can be reused.
    fn stop(&mut self) {
        self.tailer = None;
    }
}

#[test]
fn files_that_were_compressed_during_a_stop_are_finished_in_order() {
    // Longer than the bytes that identify a file, so that all files start alike.
    let header = format!("{}\n", "#".repeat(limits::HEAD_BYTES));
    for pattern in ["a.log", "a.log*"] {
        for (is_copy, has_header, is_empty) in (0..8).map(|n| (n & 1 > 0, n & 2 > 0, n & 4 > 0)) {
            let case =
                format!("{pattern}, copy: {is_copy}, header: {has_header}, empty: {is_empty}");
            let header = if has_header { header.as_str() } else { "" };
            let settings = format!("skip_header_lines = {}", u8::from(has_header));
            let mut harness = Harness::new(pattern, &settings);
            harness.write_at(0, format!("{header}older\n"));
            harness.rotate_to("a.log.3.gz", is_copy);
            let first = format!("{header}1\n");
            let (before, after) = if is_empty {
                ("", &*first)
            } else {
                (&*first, "")
            };
            harness.write_at(10, before);
            harness.start();
            let mut read = harness.read();
            harness.stop();
            harness.write_at(20, format!("{after}2\n"));
            harness.rotate_to("a.log.2.gz", is_copy);
            harness.write_at(30, format!("{header}3\n"));
            harness.rotate_to("a.log.1.gz", is_copy);
            harness.write_at(40, format!("{header}4\n"));
            harness.start();
            read.extend(harness.read_when_quiet());
            assert_eq!(read, ["1", "2", "3", "4"], "{case}");
            assert!(!harness.status().contains("not read"), "{case}");
            harness.start();
            assert_eq!(harness.read_when_quiet(), NOTHING, "{case}");
        }
    }
}

#[test]
fn a_restart_resumes_within_an_archive() {
    let lines = Vec::from_iter((0..30_000).map(|number| format!("line {number}")));
    let mut harness = Harness::new("a.log", "");
    harness.write_at(0, "first\n");
    harness.start();
    assert_eq!(harness.read(), ["first"]);
    harness.stop();
    harness.write_at(10, lines.join("\n"));
    harness.rotate_to("a-2027-01-31.0.log.gz", false);
    harness.start();
    let batches = harness.batches();
    let now = harness.now;
    harness.tailer().commit(batches[19].ends());
    harness.tailer().save_if_due(now, true);
    harness.start();
    assert_eq!(
        [texts(&batches[..20]), harness.read_when_quiet()].concat(),
        lines
    );
}

#[test]
fn the_archive_of_a_followed_or_existing_file_is_not_read() {
    for is_stopped in [false, true] {
        let mut harness = Harness::new("a.log*", "");
        harness.write_at(0, "1\n");
        harness.start();
        assert_eq!(harness.read(), ["1"]);
        harness.write_at(10, "2\n");
        harness.rotate_to("a.log.2.gz", false);
        harness.write_at(20, "3\n");
        harness.rename("a.log", "a.log.1");
        harness.compress("a.log.1", "a.log.1.gz");
        harness.write_at(30, "4\n");
        if is_stopped {
            harness.start();
        }
        assert_eq!(harness.read_when_quiet(), ["2", "3", "4"], "{is_stopped}");
    }
}

#[test]
fn files_that_cannot_be_read_to_their_end_are_counted() {
    for case in ["deleted", "truncated", "damaged", "xz"] {
        let mut harness = Harness::new("a.log", "");
        harness.write_at(0, "1\n");
        harness.start();
        assert_eq!(harness.read(), ["1"]);
        harness.stop();
        harness.write_at(10, "2\n");
        harness.rotate_to("a.log.2.gz", case == "truncated");
        let archive = harness.path("a.log.2.gz");
        match case {
            "damaged" => {
                let bytes = fs::read(&archive).unwrap();
                fs::write(&archive, &bytes[..bytes.len() - 4]).unwrap();
            }
            "xz" => drop(harness.append("a.log.1.xz", b"\xfd7zXZ\x00")),
            _ => fs::remove_file(&archive).unwrap(),
        }
        harness.write_at(20, "new\n");
        harness.start();
        let expected: &[&str] = if archive.exists() {
            &["2", "new"]
        } else {
            &["new"]
        };
        assert_eq!(harness.read_when_quiet(), expected, "{case}");
        let status = harness.status();
        assert!(
            status.ends_with(", 1 files not read to their end"),
            "{case}: {status}"
        );
    }
}

#[test]
fn the_removal_of_a_finished_file_is_no_loss() {
    let mut harness = Harness::new("a.log", "");
    harness.write_at(0, "1\n");
    harness.start();
    harness.rename("a.log", "a.log.1");
    harness.write_at(10, "2\n");
    assert_eq!(harness.read_when_quiet(), ["1", "2"]);
    fs::remove_file(harness.path("a.log.1")).unwrap();
    harness.start();
    assert!(
        !harness.status().contains("not read"),
        "{}",
        harness.status()
    );
}
