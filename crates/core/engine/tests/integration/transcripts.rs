//! Golden transcripts: `transcripts/*.txt` are scripts of commands and times, with their expected output.
//!
//! A line that starts with two spaces is output, a line that starts with `#` is a comment, and any other line is a
//! command. `script/mod.rs` documents the commands. `UPDATE=1 cargo test -p levada-engine --test integration
//! transcripts` regenerates the output; review the diff, which shows the change in behaviour.

use std::path::Path;

use crate::script::Script;

fn check_transcript(name: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/transcripts")
        .join(name);
    let expected = std::fs::read_to_string(&path).expect("a transcript");
    let mut script = Script::new();
    let mut actual = String::new();
    for line in expected.lines().filter(|line| !line.starts_with("  ")) {
        actual += line;
        actual.push('\n');
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        for output in script.run(line) {
            actual += &format!("  {output}\n");
        }
    }
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, actual).expect("written");
        return;
    }
    let difference = expected
        .lines()
        .zip(actual.lines())
        .enumerate()
        .find(|(_, (e, a))| e != a);
    if let Some((number, (expected, actual))) = difference {
        panic!(
            "{name}:{}\n expected {expected:?}\n but got  {actual:?}",
            number + 1
        );
    }
    assert_eq!(expected.lines().count(), actual.lines().count(), "{name}");
}

macro_rules! transcripts {
    ($($test:ident)*) => {
        $(
            #[test]
            fn $test() {
                check_transcript(concat!(stringify!($test), ".txt"));
            }
        )*

        #[test]
        fn every_transcript_is_checked() {
            let known = [$(concat!(stringify!($test), ".txt")),*];
            let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/transcripts");
            for file in std::fs::read_dir(folder).expect("the folder") {
                let name = file.expect("a file").file_name();
                assert!(known.iter().any(|known| name == *known), "{name:?} is not in the list");
            }
        }
    };
}

transcripts! {
    attempts
    catalog
    dead_letters
    deduplication
    delay
    fair_queues
    fences
    fifo_groups
    leases
    move_task
    old_formats
    purge
    releases
    retention
    shards
    stream_queues
    topics
    turns
    visibility
}
