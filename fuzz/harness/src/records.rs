//! Harnesses for payloads: video, stream records, events and log files.

use bytes::Bytes;
use levada_media::matroska::{Header, Piece, Splitter, frames};
use levada_media::mp4::{Clip, Codecs, init_segment, media_segment};
use levada_wire::kinesis::aggregated;
use levada_wire::lambda::exchange::{Assignment, ProcessReport, Reader};
use levada_wire::lambda::package;
use levada_wire::protocol::event_stream;
use md5::{Digest as _, Md5};

use crate::private::batch_result::BatchResult;
use crate::private::outcome::Outcome;

const KPL_MAGIC: [u8; 4] = [0xF3, 0x89, 0x9A, 0xC2];

/// A Matroska stream, which is split into fragments and converted to MP4.
pub fn media(data: &[u8]) -> bool {
    let mut splitter = Splitter::new(1 << 20);
    // The chunk size varies with the input, so that elements are cut everywhere.
    let chunks = data.chunks(1 + data.len() % 251);
    let mut pieces: Vec<Piece> = chunks
        .map_while(|chunk| splitter.push(Bytes::copy_from_slice(chunk)).ok())
        .flatten()
        .collect();
    pieces.extend(splitter.finish().unwrap_or_default());
    convert_to_mp4(pieces).is_some()
}

fn convert_to_mp4(pieces: Vec<Piece>) -> Option<Bytes> {
    let Piece::Header(header) = pieces.first()? else {
        panic!("a fragment came before the header");
    };
    let header = Header::parse(header).ok()?;
    let codecs = Codecs::from_header(&header).ok()?;
    init_segment(&codecs);
    let mut clip = Clip::new(codecs.clone());
    let (mut fragment, mut at_ms) = (Vec::new(), 0);
    for piece in pieces {
        match piece {
            Piece::Header(_) => {}
            Piece::FragmentStart { timecode_ms } => at_ms = timecode_ms,
            Piece::Data(bytes) => fragment.extend_from_slice(&bytes),
            Piece::FragmentEnd { .. } => {
                let frames = frames(&header, &std::mem::take(&mut fragment).into()).ok()?;
                media_segment(&codecs, &frames, at_ms, 1);
                clip.push(&frames, at_ms);
            }
        }
    }
    Some(clip.head())
}

/// The content of a KPL aggregate, frames of a function's exchange, a function's response, a path in its package, or an object store's event.
pub fn events(data: &[u8]) -> bool {
    // Levada only writes event streams.
    drop(event_stream::frame(
        &[(":event-type", &String::from_utf8_lossy(data))],
        data,
    ));
    let name = String::from_utf8_lossy(data);
    if let Some(path) = package::entry_path(&name) {
        assert!(path.iter().all(|part| *part != ".." && !part.contains('/')));
        assert!(!package::is_contained_link(
            &path,
            &"../".repeat(path.len())
        ));
    }
    // A fuzzer cannot guess the checksum.
    let aggregate = [&KPL_MAGIC[..], data, &Md5::digest(data)[..]].concat();
    let [mut from_function, mut from_node] = [(); 2].map(|()| Reader::default());
    let mut has_frames = false;
    for chunk in data.chunks(61) {
        from_function.push(chunk);
        from_node.push(chunk);
        has_frames |= matches!(from_function.message::<ProcessReport>(), Ok(Some(_)))
            | matches!(from_node.message::<Assignment>(), Ok(Some(_)));
    }
    let outcome = |is_error| Outcome {
        is_error,
        payload: Bytes::copy_from_slice(data),
        log: String::new(),
    };
    BatchResult::new(Some(&outcome(true)), true, []);
    has_frames
        | aggregated::unpacked(&aggregate.into()).is_some()
        | matches!(
            BatchResult::new(Some(&outcome(false)), true, ["1", "2", "a", "b"]),
            BatchResult::PartialFailure(_)
        )
        | levada_s3::normalize(data, "us-east-1", data.len().is_multiple_of(2), 0).is_ok()
}

/// The name of one of Firehose's parsers, then its input. Returns whether the name is known.
pub fn firehose(data: &[u8]) -> bool {
    use levada_firehose::fuzz;
    let (parser, input) = split(data);
    match parser {
        b"function_response" => fuzz::function_response(input),
        b"hive_type" => fuzz::hive_type(input),
        b"jdbc_url" => fuzz::jdbc_url(input),
        b"jq" => fuzz::jq(input),
        b"parquet_rows" => fuzz::parquet_rows(input),
        b"prefix" => fuzz::prefix(input),
        b"timestamp_format" => fuzz::timestamp_format(input),
        _ => return false,
    }
    true
}

/// The agent's configuration, then the content of a log file.
pub fn agent(data: &[u8]) -> bool {
    let (config, content) = split(data);
    levada_agent::config::fuzzing::convert_file(&String::from_utf8_lossy(config), content)
}

fn split(data: &[u8]) -> (&[u8], &[u8]) {
    let mut parts = data.splitn(2, |byte| *byte == 0);
    (
        parts.next().unwrap_or_default(),
        parts.next().unwrap_or_default(),
    )
}
