//! Files with a byte-order mark, and records whose characters are replaced.

use super::*;

type Encode = fn(&str) -> Vec<u8>;

const UTF_16LE: Encode = |text| text.encode_utf16().flat_map(u16::to_le_bytes).collect();
const ENCODINGS: [Encode; 3] = [
    |text| text.into(),
    UTF_16LE,
    |text| text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
];

#[test]
fn records_do_not_depend_on_the_encoding_or_on_where_writes_and_restarts_fall() {
    // In UTF-16, the second line has the bytes of a line feed both within and across its characters.
    let lines = [
        "Müller",
        "\u{4E0A}\u{0A05}\u{0100}\u{0A05}",
        "🚚",
        "",
        "last",
    ];
    for encode in ENCODINGS {
        let bytes = encode(&format!("\u{FEFF}header\r\n{}\n", lines.join("\r\n")));
        let mut harness = Harness::new("a.log", "skip_header_lines = 1");
        let mut read = Vec::new();
        for byte in bytes {
            harness.append("a.log", [byte]);
            harness.start();
            read.extend(harness.read());
        }
        assert_eq!(read, lines);
        assert!(
            harness.status().ends_with(" 0 bytes behind"),
            "{}",
            harness.status()
        );
    }
}

#[test]
fn long_lines_and_the_start_at_the_end_count_decoded_bytes() {
    for encode in ENCODINGS {
        let mut harness = Harness::new("a.log", "start = 'end'\nmax_record_bytes = 100000");
        harness.append("a.log", encode("\u{FEFF}old\n\u{4E0A}"));
        harness.start();
        harness.append("a.log", encode(&format!("\n{}\n", "x".repeat(150_000))));
        let expected = [
            "\u{4E0A}".to_owned(),
            "x".repeat(100_000),
            "x".repeat(50_000),
        ];
        assert_eq!(harness.read(), expected);
    }
}

#[test]
fn a_checkpoint_within_a_code_unit_resumes_at_the_next_one() {
    let mut harness = Harness::new("a.log", "");
    harness.append("a.log", UTF_16LE("\u{FEFF}1\n2\n"));
    harness.start();
    // Version 0.4.0 ended a record after the first byte of the line feed.
    let (key, now) = (harness.tailer().sources[0].key, harness.now);
    harness.tailer().commit(&[(key, 5)].into());
    harness.tailer().save_if_due(now, true);
    harness.start();
    assert_eq!(harness.read(), ["2"]);
}

#[test]
fn each_changed_record_is_counted_once() {
    let settings = "max_buffer_bytes = 10\ncsv_to_json = { names = ['a'] }";
    let mut harness = Harness::new("*.log", settings);
    harness.settings = harness.settings.replace("stream =", "queue =");
    harness.append("a.log", b"M\xfcller\nM\xfcller\n1,2\n3,,\n");
    harness.append(
        "b.log",
        [
            UTF_16LE("\u{FEFF}"),
            vec![0, 0xD8],
            UTF_16LE("\n\u{FFFD}\n"),
        ]
        .concat(),
    );
    harness.start();
    let mut read = harness.read();
    read.sort();
    let replaced = "{\"a\":\"\u{FFFD}\"}";
    assert_eq!(
        read,
        [
            "M?ller",
            "M?ller",
            r#"{"a":"1"}"#,
            r#"{"a":"3"}"#,
            replaced,
            replaced
        ]
    );
    let counts = ", 2 not converted, 3 with replaced characters, 1 with omitted CSV values";
    assert!(harness.status().ends_with(counts), "{}", harness.status());
}
