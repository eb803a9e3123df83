//! Builds Matroska streams for tests.

use super::ebml::{id, put};

pub(crate) fn element(id: u32, content: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    put(&mut out, id, content);
    out
}

pub(crate) fn unsized_element(id: u32) -> Vec<u8> {
    [
        &id.to_be_bytes()[..],
        &[0x01, 255, 255, 255, 255, 255, 255, 255],
    ]
    .concat()
}

/// A header with one video track and one audio track.
pub(crate) fn header() -> Vec<u8> {
    let tracks = [
        element(
            id::TRACK_ENTRY,
            &[
                element(id::TRACK_NUMBER, &[1]),
                element(id::TRACK_TYPE, &[1]),
                element(id::CODEC_ID, b"V_MPEG4/ISO/AVC"),
                element(id::CODEC_PRIVATE, &[1, 0x64, 0, 0x1F, 0xFF]),
                element(
                    id::VIDEO,
                    &[
                        element(id::PIXEL_WIDTH, &[2, 0x80]),
                        element(id::PIXEL_HEIGHT, &[1, 0x68]),
                    ]
                    .concat(),
                ),
            ]
            .concat(),
        ),
        element(
            id::TRACK_ENTRY,
            &[
                element(id::TRACK_NUMBER, &[2]),
                element(id::TRACK_TYPE, &[2]),
                element(id::CODEC_ID, b"A_AAC"),
                element(id::CODEC_PRIVATE, &[0x11, 0x90]),
            ]
            .concat(),
        ),
    ]
    .concat();
    [
        element(id::EBML, b""),
        unsized_element(id::SEGMENT),
        element(id::INFO, &element(id::TIMESTAMP_SCALE, &[0x0F, 0x42, 0x40])),
        element(id::TRACKS, &tracks),
    ]
    .concat()
}

pub(crate) fn block(track: u8, ticks: i16, key: bool) -> Vec<u8> {
    let [high, low] = ticks.to_be_bytes();
    element(
        id::SIMPLE_BLOCK,
        &[0x80 | track, high, low, u8::from(key) << 7, 1, 2, 3],
    )
}

/// The content of a video cluster at 25 frames per second.
pub(crate) fn content(time_ms: u16) -> Vec<u8> {
    let mut content = element(id::TIMESTAMP, &time_ms.to_be_bytes());
    content.extend(block(2, -10, true));
    for frame in 0..25 {
        content.extend(block(1, frame * 40, frame == 0));
    }
    content
}
