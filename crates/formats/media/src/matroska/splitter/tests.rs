//! Tests the splitter with valid and corrupt bodies in chunks of any size.

use proptest::prelude::*;

use super::super::ebml::{Elements, id};
use super::super::test_support::{block, content, element, header, unsized_element};
use super::super::{FRAGMENT_NUMBER, tags};
use super::*;

const FRAGMENT_BYTES_MAX: usize = 4096;

fn split(body: &[u8], chunk_len: usize) -> (Vec<Piece>, Option<SplitError>) {
    let mut splitter = Splitter::new(FRAGMENT_BYTES_MAX);
    let mut pieces = Vec::new();
    for chunk_len in body.chunks(chunk_len) {
        match splitter.push(Bytes::copy_from_slice(chunk_len)) {
            Ok(more) => pieces.extend(more),
            Err(error) => return (pieces, Some(error)),
        }
    }
    // An error may be pending after the last pieces.
    for _ in 0..2 {
        match splitter.finish() {
            Ok(more) => pieces.extend(more),
            Err(error) => return (pieces, Some(error)),
        }
    }
    (pieces, None)
}

/// Merges consecutive data pieces.
fn joined(pieces: Vec<Piece>) -> Vec<Piece> {
    let mut joined: Vec<Piece> = Vec::new();
    for piece in pieces {
        match (joined.last_mut(), piece) {
            (Some(Piece::Data(before)), Piece::Data(data)) => {
                *before = [&before[..], &data].concat().into()
            }
            (_, piece) => joined.push(piece),
        }
    }
    joined
}

fn fragment(timecode_ms: u64, data: Vec<u8>) -> [Piece; 3] {
    let ends = Piece::FragmentEnd {
        duration_ms: 1000,
        keyframe_first: true,
        frames: 26,
    };
    [
        Piece::FragmentStart { timecode_ms },
        Piece::Data(data.into()),
        ends,
    ]
}

#[test]
fn output_is_independent_of_chunk_size() {
    let producer_tags = tags(&[("WEATHER", "rain")]);
    let end = tags(&[("AWS_KINESISVIDEO_END_OF_FRAGMENT", "")]);
    let first = element(id::CLUSTER, &content(0));
    let second = [unsized_element(id::CLUSTER), content(1000)].concat();
    let third = [unsized_element(id::CLUSTER), content(2000)].concat();
    let body = [
        &header()[..],
        &element(0xEC, &[0; 40]),
        &first,
        &producer_tags,
        &second,
        &element(id::CUES, &[0; 9]),
        &third,
        &end,
        // ffmpeg ends a stream with an empty cluster.
        &element(id::CLUSTER, &element(id::TIMESTAMP, &[0x0B, 0xB8])),
    ]
    .concat();
    let expected: Vec<Piece> = [Piece::Header(header().into())]
        .into_iter()
        .chain(fragment(0, first))
        .chain(fragment(1000, [&producer_tags[..], &second].concat()))
        .chain(fragment(2000, third))
        .collect();
    for chunk_len in [1, 2, 7, 64, 1000, body.len()] {
        let (pieces, error) = split(&body, chunk_len);
        assert_eq!(
            (joined(pieces), error),
            (expected.clone(), None),
            "in parts of {chunk_len}"
        );
    }
}

#[test]
fn get_media_response_is_accepted_as_input() {
    let one = |time| {
        [
            &header(),
            &tags(&[(FRAGMENT_NUMBER, "7")])[..],
            &element(id::CLUSTER, &content(time)),
            &tags(&[("AWS_KINESISVIDEO_MILLIS_BEHIND_NOW", "0")]),
        ]
        .concat()
    };
    let (pieces, error) = split(&[one(0), one(1000)].concat(), 100);
    let expected: Vec<Piece> = [Piece::Header(header().into())]
        .into_iter()
        .chain(fragment(0, element(id::CLUSTER, &content(0))))
        .chain(fragment(1000, element(id::CLUSTER, &content(1000))))
        .collect();
    assert_eq!((joined(pieces), error), (expected, None));
}

#[test]
fn block_groups_determine_duration_and_keyframes() {
    let group = |ticks: u8, more: &[u8]| {
        element(
            id::BLOCK_GROUP,
            &[&element(id::BLOCK, &[0x81, 0, ticks, 0, 9]), more].concat(),
        )
    };
    let referring = element(id::REFERENCE_BLOCK, &[0xD8]);
    let lasting = element(id::BLOCK_DURATION, &[100]);
    for (first, keyframe_first) in [(group(0, b""), true), (group(0, &referring), false)] {
        let content = [element(id::TIMESTAMP, &[5]), first, group(40, &lasting)].concat();
        let (pieces, _) = split(&[header(), element(id::CLUSTER, &content)].concat(), 50);
        let ends = Piece::FragmentEnd {
            duration_ms: 140,
            keyframe_first,
            frames: 2,
        };
        assert_eq!(pieces.last(), Some(&ends));
    }
}

#[test]
fn invalid_bodies_return_aws_error_ids() {
    let cluster = |content: &[Vec<u8>]| element(id::CLUSTER, &content.concat());
    let time = |time: u8| element(id::TIMESTAMP, &[time]);
    let many: Vec<u8> = (1..=4)
        .flat_map(|track| element(id::TRACK_ENTRY, &element(id::TRACK_NUMBER, &[track])))
        .collect();
    let cases = [
        (
            4000,
            [
                unsized_element(id::CLUSTER),
                time(0),
                block(1, 0, true),
                vec![0xA3],
            ]
            .concat(),
        ),
        (4000, element(id::CLUSTER, &content(0))[..100].to_vec()),
        (
            4001,
            cluster(&[
                time(0),
                block(1, 0, true),
                element(0xEC, &[0; FRAGMENT_BYTES_MAX]),
            ]),
        ),
        (
            4002,
            cluster(&[time(0), block(1, 0, true), block(1, 10_001, false)]),
        ),
        (
            4004,
            [
                cluster(&[time(9), block(1, 0, true)]),
                cluster(&[time(8), block(1, 0, true)]),
            ]
            .concat(),
        ),
        (4006, b"RIFF....AVI ".to_vec()),
        (4006, cluster(&[block(1, 0, true)])),
        (
            4009,
            [
                element(id::CLUSTER, &content(0)),
                tags(&[("TEXT", &"x".repeat(TAGS_BYTES_MAX))]).to_vec(),
            ]
            .concat(),
        ),
        (4010, cluster(&[time(0), block(3, 0, true)])),
        (
            4012,
            [element(id::EBML, b""), element(id::TRACKS, &many)].concat(),
        ),
    ];
    for (number, body) in cases {
        for chunk_len in [1, 10_000] {
            // In this case the first bytes are invalid, so no header is prepended.
            let body = if number == 4006 && body[0] == b'R' {
                body.clone()
            } else {
                [header(), body.clone()].concat()
            };
            let (_, error) = split(&body, chunk_len);
            assert_eq!(
                error.map(|error| error.id_and_code().0),
                Some(number),
                "in parts of {chunk_len}"
            );
        }
    }
}

#[test]
fn complete_pieces_are_returned_before_an_error() {
    let body = [header(), element(id::CLUSTER, &content(5)), vec![0; 9]].concat();
    let (pieces, error) = split(&body, body.len());
    assert_eq!(joined(pieces).len(), 4);
    assert!(matches!(error, Some(SplitError::Malformed(_))));
}

proptest! {
    /// Any corruption gives pieces or an error, and the output is not larger than the input.
    #[test]
    fn corrupt_input_never_panics(changes in proptest::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..6), chunk_len in 1_usize..200) {
        let mut body = [header(), element(id::CLUSTER, &content(0)), unsized_element(id::CLUSTER), content(1000)].concat();
        for (index, byte) in changes {
            let index = index.index(body.len());
            body[index] = byte;
        }
        let (pieces, _) = split(&body, chunk_len);
        let given: usize = pieces.iter().map(|piece| if let Piece::Data(data) | Piece::Header(data) = piece { data.len() } else { 0 }).sum();
        // Sizes may be re-encoded with more bytes.
        prop_assert!(given <= body.len() + 64);
        for piece in joined(pieces.clone()) {
            if let Piece::Header(header) = piece {
                prop_assert!(Elements(&header).all(|element| element.is_ok()));
            }
        }
    }
}
