//! Tests of what is read, and in which order, as files are written, rotated, truncated and deleted in simulated time.

mod archives;
mod encodings;
mod order;

use std::fs::{self, File, OpenOptions};
use std::io::Write as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use proptest::prelude::*;

use super::Tailer;
use crate::batch::Batch;
use crate::checkpoint::Store;
use crate::config::Config;
use crate::limits;
use crate::status::Counters;

/// A flow over a directory of its own. What is read counts as acknowledged, unless a test does otherwise.
struct Harness {
    root: tempfile::TempDir,
    settings: String,
    tailer: Option<Tailer>,
    now: Instant,
}

impl Harness {
    fn new(pattern: &str, settings: &str) -> Self {
        let root = tempfile::tempdir().unwrap();
        let settings = format!(
            "[[flows]]\nfiles = '{}/{pattern}'\nstream = 's'\n{settings}",
            root.path().display()
        );
        Self {
            root,
            settings,
            tailer: None,
            now: Instant::now(),
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    fn append(&self, name: &str, text: impl AsRef<[u8]>) -> File {
        let options = OpenOptions::new()
            .append(true)
            .create(true)
            .open(self.path(name));
        let mut file = options.unwrap();
        file.write_all(text.as_ref()).unwrap();
        file
    }

    fn rename(&self, from: &str, to: &str) {
        fs::rename(self.path(from), self.path(to)).unwrap();
    }

    /// As logrotate does with `copytruncate`.
    fn copy_and_empty(&self, from: &str, to: &str) {
        fs::copy(self.path(from), self.path(to)).unwrap();
        File::options()
            .write(true)
            .truncate(true)
            .open(self.path(from))
            .unwrap();
    }

    fn flow(&self) -> crate::config::FlowConfig {
        let file = self.path("agent.toml");
        fs::write(&file, &self.settings).unwrap();
        let variable = |name: &str| name.contains("ACCESS_KEY").then(|| "test".to_owned());
        Config::load(&file, None, levada_client::Options::default(), variable)
            .unwrap()
            .flows
            .remove(0)
    }

    /// Starts the agent, or restarts it as after a kill: what was not saved is lost.
    fn start(&mut self) {
        let store = Store::new(self.root.path(), "state");
        let poll = Duration::from_millis(250);
        let counters = Arc::new(Counters::default());
        self.tailer = None;
        let tailer = Tailer::open(self.flow(), poll, store, counters, self.now);
        self.tailer = Some(tailer.unwrap());
    }

    fn status(&mut self) -> String {
        self.tailer().counters.line()
    }

    fn pass(&mut self, time: Duration) {
        self.now += time;
    }

    fn tailer(&mut self) -> &mut Tailer {
        self.tailer.as_mut().unwrap()
    }

    /// All batches that can be read now, not acknowledged yet.
    fn batches(&mut self) -> Vec<Batch> {
        self.pass(Duration::from_millis(250));
        let mut batches = Vec::new();
        let (now, bounds) = (self.now, self.tailer().flow.buffer);
        loop {
            let mut batch = Batch::new(bounds);
            let is_more = self.tailer().fill(&mut batch, now);
            let is_empty = batch.records().is_empty();
            batches.push(batch);
            if is_empty && !is_more {
                return batches;
            }
        }
    }

    fn read(&mut self) -> Vec<String> {
        let batches = self.batches();
        for batch in &batches {
            self.tailer().commit(batch.ends());
        }
        let now = self.now;
        self.tailer().save_if_due(now, true);
        texts(&batches)
    }

    /// What is read once nothing has changed for [`limits::ROTATED_QUIET`].
    fn read_when_quiet(&mut self) -> Vec<String> {
        let mut read = self.read();
        for _ in 0..3 {
            self.pass(limits::ROTATED_QUIET);
            read.extend(self.read());
        }
        read
    }
}

fn texts(batches: &[Batch]) -> Vec<String> {
    let records = batches.iter().flat_map(Batch::records);
    records
        .map(|record| String::from_utf8(record.data.clone()).unwrap())
        .collect()
}

const NOTHING: [&str; 0] = [];

#[test]
fn lines_are_read_in_order_and_partial_line_waits() {
    let mut harness = Harness::new("*.log", "");
    harness.append("a.log", "1\n2\n3");
    harness.start();
    assert_eq!(harness.read(), ["1", "2"]);
    harness.append("a.log", "3\n4\n");
    assert_eq!(harness.read(), ["33", "4"]);
    harness.append("b.log", "later\n");
    assert_eq!(harness.read(), ["later"]);
    harness.append("a.log", "torn");
    assert_eq!(harness.read(), NOTHING);
    harness.pass(limits::TORN_LINE_WAIT_DEFAULT);
    assert_eq!(harness.read(), ["torn"]);
}

#[test]
fn unacknowledged_records_are_reread_after_kill() {
    let mut harness = Harness::new("*.log", "max_buffer_records = 2");
    harness.append("a.log", "1\n2\n3\n4\n5\n");
    harness.start();
    let batches = harness.batches();
    assert_eq!(texts(&batches), ["1", "2", "3", "4", "5"]);
    harness.tailer().commit(batches[0].ends());
    let now = harness.now;
    harness.tailer().save_if_due(now, true);
    harness.start();
    assert_eq!(harness.read(), ["3", "4", "5"]);
    harness.start();
    assert_eq!(harness.read(), NOTHING);
}

#[test]
fn start_at_end_applies_once_and_at_line_boundary() {
    let mut harness = Harness::new("*.log", "start = 'end'");
    harness.append("a.log", "old\nto");
    harness.start();
    harness.append("a.log", "rn\nnew\n");
    // Killed before anything was read.
    harness.start();
    harness.append("b.log", "whole\n");
    assert_eq!(harness.read(), ["torn", "new", "whole"]);
}

#[test]
fn several_rotations_between_scans_lose_nothing() {
    let mut harness = Harness::new("a.log", "");
    harness.append("a.log", "1\n");
    harness.start();
    assert_eq!(harness.read(), ["1"]);
    harness.append("a.log", "2\n");
    harness.rename("a.log", "a.log.2");
    harness.append("a.log", "3\n");
    harness.rename("a.log", "a.log.1");
    harness.append("a.log", "4\n");
    assert_eq!(harness.read_when_quiet(), ["2", "3", "4"]);
}

#[test]
fn rotations_while_agent_is_stopped_lose_nothing() {
    for pattern in ["a.log", "a.log*"] {
        let mut harness = Harness::new(pattern, "");
        harness.append("a.log", "1\n");
        harness.start();
        assert_eq!(harness.read(), ["1"]);
        harness.append("a.log", "2\n");
        harness.rename("a.log", "a.log.2");
        harness.append("a.log", "3\n");
        harness.rename("a.log", "a.log.1");
        harness.append("a.log", "4\n");
        harness.start();
        assert_eq!(harness.read_when_quiet(), ["2", "3", "4"], "{pattern}");
        harness.start();
        assert_eq!(harness.read_when_quiet(), NOTHING, "{pattern}");
    }
}

#[test]
fn truncated_file_is_continued_in_its_copy() {
    for (pattern, is_away) in [
        ("a.log", false),
        ("a.log*", false),
        ("a.log", true),
        ("a.log*", true),
    ] {
        let case = format!("{pattern} {is_away}");
        let mut harness = Harness::new(pattern, "");
        harness.append("a.log", "1\n");
        harness.start();
        assert_eq!(harness.read(), ["1"], "{case}");
        harness.append("a.log", "2\n3\n");
        harness.copy_and_empty("a.log", "a.log.1");
        if is_away {
            harness.start();
        }
        // The file is longer than before, so that only its first bytes show the truncation.
        harness.append("a.log", "4\n5\n6\n7\n");
        assert_eq!(
            harness.read_when_quiet(),
            ["2", "3", "4", "5", "6", "7"],
            "{case}"
        );
        harness.start();
        assert_eq!(harness.read_when_quiet(), NOTHING, "{case}");
        // Once more, with the first copy renamed.
        harness.append("a.log", "8\n");
        harness.rename("a.log.1", "a.log.2");
        harness.copy_and_empty("a.log", "a.log.1");
        harness.append("a.log", "9\n");
        assert_eq!(harness.read_when_quiet(), ["8", "9"], "{case}");
    }
}

#[test]
fn partial_copy_is_not_treated_as_new_file() {
    let mut harness = Harness::new("a.log*", "");
    harness.append("a.log", "1\n2\n3\n");
    harness.start();
    assert_eq!(harness.read(), ["1", "2", "3"]);
    harness.append("a.log.1", "1\n2");
    assert_eq!(harness.read_when_quiet(), NOTHING);
    harness.append("a.log.1", "\n3\n");
    assert_eq!(harness.read_when_quiet(), NOTHING);
    // Another file may have the same first bytes.
    harness.append("a.log.2", "1\n2\nx\n");
    assert_eq!(harness.read(), ["1", "2", "x"]);
}

#[test]
fn writes_between_copy_and_truncation_are_not_duplicated() {
    let mut harness = Harness::new("a.log*", "");
    harness.append("a.log", "1\n");
    harness.start();
    fs::copy(harness.path("a.log"), harness.path("a.log.1")).unwrap();
    harness.append("a.log", "2\n");
    assert_eq!(harness.read(), ["1", "2"]);
    File::options()
        .write(true)
        .truncate(true)
        .open(harness.path("a.log"))
        .unwrap();
    harness.append("a.log", "3\n");
    assert_eq!(harness.read_when_quiet(), ["3"]);
}

#[test]
fn deleted_file_is_read_to_end_and_closed() {
    let mut harness = Harness::new("*.log", "");
    let mut old = harness.append("a.log", "1\n");
    harness.start();
    assert_eq!(harness.read(), ["1"]);
    old.write_all(b"2\n").unwrap();
    fs::remove_file(harness.path("a.log")).unwrap();
    assert_eq!(harness.read(), ["2"]);
    old.write_all(b"3\ntorn").unwrap();
    assert_eq!(harness.read_when_quiet(), ["3", "torn"]);
    harness.pass(limits::DELETED_QUIET);
    harness.read();
    assert_eq!(harness.tailer().sources.len(), 0);
    harness.append("a.log", "4\n");
    assert_eq!(harness.read(), ["4"]);
}

#[test]
fn compressed_files_are_ignored() {
    let mut harness = Harness::new("a.log*", "");
    harness.append("a.log.2.gz", "not for reading\n");
    harness.append("a.log.odd", "BZh91AY not for reading\n");
    harness.append("a.log.1", "1\n");
    harness.append("a.log", "2\n");
    harness.start();
    assert_eq!(harness.read_when_quiet(), ["1", "2"]);
}

#[test]
fn multiline_record_waits_for_next_record_or_timeout() {
    let mut harness = Harness::new("a.log", "multiline_start = '^\\d'");
    harness.append("a.log", "1 x\n  y\n2 x\n");
    harness.start();
    assert_eq!(harness.read(), ["1 x\n  y"]);
    harness.append("a.log", "  z\n");
    assert_eq!(harness.read(), NOTHING);
    harness.pass(limits::MULTILINE_WAIT_DEFAULT);
    assert_eq!(harness.read(), ["2 x\n  z"]);
    harness.append("a.log", "3 x\n");
    harness.rename("a.log", "a.log.1");
    harness.append("a.log", "4 x\n5 x\n");
    assert_eq!(harness.read_when_quiet(), ["3 x", "4 x", "5 x"]);
}

#[test]
fn a_line_that_is_longer_than_a_read_is_one_record() {
    let mut harness = Harness::new("a.log", "");
    let long = "x".repeat(limits::READ_BYTES * 3);
    harness.append("a.log", format!("{long}\nshort\n"));
    harness.start();
    assert_eq!(harness.read(), [long.as_str(), "short"]);
    let mut harness = Harness::new("a.log", "max_record_bytes = 100000");
    harness.append("a.log", format!("{long}\nshort\n"));
    harness.start();
    let lengths: Vec<usize> = harness.read().iter().map(String::len).collect();
    assert_eq!(lengths, [100_000, limits::READ_BYTES * 3 - 100_000, 5]);
}

#[test]
fn header_lines_are_skipped_in_each_file() {
    let mut harness = Harness::new(
        "*.csv",
        "skip_header_lines = 2\ncsv_to_json = { names = ['n'] }",
    );
    harness.append("a.csv", "name\n");
    harness.start();
    assert_eq!(harness.read(), NOTHING);
    harness.append("a.csv", "----\n1\n");
    harness.append("b.csv", "name\n----\n2\n");
    assert_eq!(harness.read(), [r#"{"n":"1"}"#, r#"{"n":"2"}"#]);
    harness.start();
    harness.append("a.csv", "3\n");
    assert_eq!(harness.read(), [r#"{"n":"3"}"#]);
}

#[test]
fn files_are_read_round_robin() {
    let mut harness = Harness::new("*.log", "max_buffer_records = 10");
    for name in ["a.log", "b.log", "c.log"] {
        harness.append(name, format!("{name}\n").repeat(10_000));
    }
    harness.start();
    let (now, bounds) = (harness.now, harness.tailer().flow.buffer);
    let mut seen = Vec::new();
    for _ in 0..3 {
        let mut batch = Batch::new(bounds);
        harness.tailer().fill(&mut batch, now);
        seen.extend(texts(&[batch]));
    }
    for name in ["a.log", "b.log", "c.log"] {
        assert!(seen.contains(&name.to_owned()), "{name}");
    }
}

#[test]
fn keys_follow_configured_rule() {
    let mut harness = Harness::new("a.log", "partition_key = 'field'\npartition_field = 'host'");
    harness.append("a.log", "{\"host\":\"h1\"}\n{\"host\":7}\nnone\n");
    harness.start();
    let batches = harness.batches();
    let keys: Vec<_> = batches[0]
        .records()
        .iter()
        .map(|r| r.key.clone().unwrap())
        .collect();
    assert_eq!(keys[..2], ["h1", "7"]);
    assert_eq!(keys[2], harness.path("a.log").to_str().unwrap());
}

#[test]
fn damaged_checkpoint_fails_before_reading() {
    let mut harness = Harness::new("a.log", "");
    harness.append("a.log", "1\n");
    harness.start();
    let path = harness.path("state.checkpoint");
    let damaged = fs::read_to_string(&path)
        .unwrap()
        .replace("\"offset\":0", "\"offset\":1");
    fs::write(&path, damaged).unwrap();
    let store = Store::new(harness.root.path(), "state");
    let opened = Tailer::open(
        harness.flow(),
        Duration::ZERO,
        store,
        Arc::new(Counters::default()),
        harness.now,
    );
    let error = opened.err().unwrap().to_string();
    assert!(error.contains("damaged"), "{error}");
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Write(u8),
    Rename,
    Copy,
    /// Reads everything, and acknowledges this many batches.
    Read(usize),
    Kill,
    Wait,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        5 => (1_u8..4).prop_map(Step::Write),
        2 => Just(Step::Rename),
        2 => Just(Step::Copy),
        4 => (0_usize..4).prop_map(Step::Read),
        1 => Just(Step::Kill),
        1 => Just(Step::Wait),
    ];
    prop::collection::vec(step, 1..30)
}

/// A log that is written to and rotated while it is read.
struct Log {
    harness: Harness,
    written: u32,
    rotations: u32,
    read: Vec<String>,
    /// The agent has seen content in the current file. A file that is truncated before that, by a second rotation
    /// between two scans, is not recognized.
    is_seen: bool,
    was_killed: bool,
    has_uncommitted: bool,
}

impl Log {
    fn step(&mut self, step: Step) {
        match step {
            Step::Write(count) => {
                for _ in 0..count {
                    self.written += 1;
                    self.harness
                        .append("a.log", format!("line {}\n", self.written));
                }
            }
            Step::Copy if self.is_seen => {
                self.shift();
                self.harness.copy_and_empty("a.log", "a.log.01");
                self.is_seen = false;
            }
            Step::Rename | Step::Copy => {
                self.shift();
                self.harness.rename("a.log", "a.log.01");
                self.harness.append("a.log", "");
                self.is_seen = false;
            }
            Step::Read(_) if self.has_uncommitted => {}
            Step::Read(acked_batches) => {
                self.is_seen = fs::metadata(self.harness.path("a.log")).unwrap().len() > 0;
                let batches = self.harness.batches();
                self.read.extend(texts(&batches));
                for batch in batches.iter().take(acked_batches) {
                    self.harness.tailer().commit(batch.ends());
                }
                // As when a call never succeeds: nothing more is read until the agent is restarted.
                self.has_uncommitted = batches.len() > acked_batches;
                let now = self.harness.now;
                self.harness.tailer().save_if_due(now, true);
            }
            Step::Kill => {
                self.harness.start();
                self.was_killed = true;
                self.has_uncommitted = false;
                // The agent scans the files when it starts.
                self.is_seen = fs::metadata(self.harness.path("a.log")).unwrap().len() > 0;
            }
            Step::Wait => self.harness.pass(limits::ROTATED_QUIET),
        }
    }

    /// Renames the rotated files. Numbers have two digits, so that names sort by age where the times are equal.
    fn shift(&mut self) {
        for number in (1..=self.rotations).rev() {
            self.harness.rename(
                &format!("a.log.{number:02}"),
                &format!("a.log.{:02}", number + 1),
            );
        }
        self.rotations += 1;
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    #[test]
    fn every_line_is_delivered_and_first_deliveries_are_ordered(
        steps in steps(), is_wide in any::<bool>()
    ) {
        let pattern = if is_wide { "a.log*" } else { "a.log" };
        let mut harness = Harness::new(pattern, "max_buffer_records = 2");
        harness.append("a.log", "");
        harness.start();
        let mut log = Log {
            harness, written: 0, rotations: 0, read: Vec::new(), is_seen: false, was_killed: false,
            has_uncommitted: false,
        };
        for step in steps {
            log.step(step);
        }
        if log.has_uncommitted {
            log.step(Step::Kill);
        }
        let mut read = log.read;
        // Each rotated file needs a quiet period. The extra iterations would reveal duplicates.
        for _ in 0..log.rotations + 4 {
            log.harness.pass(limits::ROTATED_QUIET);
            read.extend(log.harness.read());
        }
        let expected: Vec<String> = (1..=log.written).map(|line| format!("line {line}")).collect();
        let mut first_times: Vec<String> = Vec::new();
        for line in &read {
            if !first_times.contains(line) {
                first_times.push(line.clone());
            }
        }
        prop_assert_eq!(&first_times, &expected);
        if !log.was_killed {
            prop_assert_eq!(read, expected);
        }
    }
}
