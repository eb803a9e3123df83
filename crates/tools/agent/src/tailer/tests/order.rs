//! The order of records across a rotation.

use super::*;

#[test]
fn late_lines_of_an_idle_log_precede_those_of_its_successor() {
    let mut bench = Bench::new("a.log", "max_buffer_records = 2");
    let mut old = bench.append("a.log", "1\n");
    bench.start();
    assert_eq!(bench.read_when_quiet(), ["1"]);
    bench.rename("a.log", "a.log.1");
    bench.append("a.log", "");
    assert_eq!(bench.read_when_quiet(), NOTHING);
    old.write_all(b"2\n3\n4\n").unwrap();
    bench.append("a.log", "5\n");
    assert_eq!(bench.read_when_quiet(), ["2", "3", "4", "5"]);
}

#[test]
fn unacknowledged_lines_of_a_rotated_file_come_first_after_a_restart() {
    let mut bench = Bench::new("a.log", "max_buffer_records = 2");
    bench.append("a.log", "1\n2\n3\n");
    bench.start();
    bench.rename("a.log", "a.log.1");
    bench.append("a.log", "4\n");
    bench.pass(limits::ROTATED_QUIET);
    assert_eq!(texts(&bench.batches()), ["1", "2", "3", "4"]);
    let now = bench.now;
    bench.tailer().save_if_due(now, true);
    bench.start();
    assert_eq!(bench.read_when_quiet(), ["1", "2", "3", "4"]);
}

#[test]
fn a_renamed_file_is_read_to_its_end_before_its_successor() {
    for pattern in ["a.log", "a.log*"] {
        let mut bench = Bench::new(pattern, "");
        let mut old = bench.append("a.log", "1\n");
        bench.start();
        assert_eq!(bench.read(), ["1"]);
        old.write_all(b"2\n").unwrap();
        bench.rename("a.log", "a.log.1");
        bench.append("a.log", "5\n");
        // The program that writes still has the old file open.
        old.write_all(b"3\n").unwrap();
        assert_eq!(bench.read(), ["2", "3"], "{pattern}");
        old.write_all(b"4").unwrap();
        assert_eq!(bench.read_when_quiet(), ["4", "5"], "{pattern}");
        old.write_all(b"late\n").unwrap();
        assert_eq!(bench.read(), ["late"], "{pattern}");
    }
}

#[test]
fn successor_waits_for_backlog_but_not_forever_for_writer() {
    let mut bench = Bench::new("a.log", "max_buffer_records = 1");
    let mut old = bench.append("a.log", "1\n2\n3\n");
    bench.start();
    bench.pass(Duration::from_secs(1));
    bench.rename("a.log", "a.log.1");
    bench.append("a.log", "new\n");
    // One record is sent, then the broker is unavailable for a long time.
    let (now, bounds) = (bench.now, bench.tailer().flow.buffer);
    let mut batch = Batch::new(bounds);
    bench.tailer().fill(&mut batch, now);
    bench.pass(limits::ROTATED_WAIT_MAX * 2);
    old.write_all(b"4\n").unwrap();
    let read = bench.read();
    assert_eq!(read[..3], ["2", "3", "4"]);
    // The old file is written to all the time.
    let mut read = read[3..].to_vec();
    for _ in 0..5 {
        old.write_all(b"more\n").unwrap();
        read.extend(bench.read());
    }
    assert!(read.contains(&"new".to_owned()), "{read:?}");
}
