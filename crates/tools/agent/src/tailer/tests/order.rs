//! The order of records across a rotation.

use super::*;

#[test]
fn late_lines_of_an_idle_log_precede_those_of_its_successor() {
    let mut harness = Harness::new("a.log", "max_buffer_records = 2");
    let mut old = harness.append("a.log", "1\n");
    harness.start();
    assert_eq!(harness.read_when_quiet(), ["1"]);
    harness.rename("a.log", "a.log.1");
    harness.append("a.log", "");
    assert_eq!(harness.read_when_quiet(), NOTHING);
    old.write_all(b"2\n3\n4\n").unwrap();
    harness.append("a.log", "5\n");
    assert_eq!(harness.read_when_quiet(), ["2", "3", "4", "5"]);
}

#[test]
fn unacknowledged_lines_of_a_rotated_file_come_first_after_a_restart() {
    let mut harness = Harness::new("a.log", "max_buffer_records = 2");
    harness.append("a.log", "1\n2\n3\n");
    harness.start();
    harness.rename("a.log", "a.log.1");
    harness.append("a.log", "4\n");
    harness.pass(limits::ROTATED_QUIET);
    assert_eq!(texts(&harness.batches()), ["1", "2", "3", "4"]);
    let now = harness.now;
    harness.tailer().save_if_due(now, true);
    harness.start();
    assert_eq!(harness.read_when_quiet(), ["1", "2", "3", "4"]);
}

#[test]
fn a_renamed_file_is_read_to_its_end_before_its_successor() {
    for pattern in ["a.log", "a.log*"] {
        let mut harness = Harness::new(pattern, "");
        let mut old = harness.append("a.log", "1\n");
        harness.start();
        assert_eq!(harness.read(), ["1"]);
        old.write_all(b"2\n").unwrap();
        harness.rename("a.log", "a.log.1");
        harness.append("a.log", "5\n");
        // The program that writes still has the old file open.
        old.write_all(b"3\n").unwrap();
        assert_eq!(harness.read(), ["2", "3"], "{pattern}");
        old.write_all(b"4").unwrap();
        assert_eq!(harness.read_when_quiet(), ["4", "5"], "{pattern}");
        old.write_all(b"late\n").unwrap();
        assert_eq!(harness.read(), ["late"], "{pattern}");
    }
}

#[test]
fn successor_waits_for_backlog_but_not_forever_for_writer() {
    let mut harness = Harness::new("a.log", "max_buffer_records = 1");
    let mut old = harness.append("a.log", "1\n2\n3\n");
    harness.start();
    harness.pass(Duration::from_secs(1));
    harness.rename("a.log", "a.log.1");
    harness.append("a.log", "new\n");
    // One record is sent, then the broker is unavailable for a long time.
    let (now, bounds) = (harness.now, harness.tailer().flow.buffer);
    let mut batch = Batch::new(bounds);
    harness.tailer().fill(&mut batch, now);
    harness.pass(limits::ROTATED_WAIT_MAX * 2);
    old.write_all(b"4\n").unwrap();
    let read = harness.read();
    assert_eq!(read[..3], ["2", "3", "4"]);
    // The old file is written to all the time.
    let mut read = read[3..].to_vec();
    for _ in 0..5 {
        old.write_all(b"more\n").unwrap();
        read.extend(harness.read());
    }
    assert!(read.contains(&"new".to_owned()), "{read:?}");
}
