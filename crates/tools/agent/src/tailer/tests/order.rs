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
