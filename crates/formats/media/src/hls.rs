//! HTTP Live Streaming (HLS) playlists.

use std::fmt::Write as _;

use crate::mp4::Codecs;

/// Builds the master playlist, which names the media playlist and the required codecs.
pub fn master_playlist(codecs: &Codecs, bits_per_second: u64, media_playlist: &str) -> String {
    let mut text = format!(
        "#EXTM3U\n#EXT-X-VERSION:7\n#EXT-X-INDEPENDENT-SEGMENTS\n#EXT-X-STREAM-INF:BANDWIDTH={bits_per_second},CODECS=\"{}\"",
        codecs.names()
    );
    if let Some((width, height)) = codecs.picture() {
        let _ = write!(text, ",RESOLUTION={width}x{height}");
    }
    let _ = writeln!(text, "\n{media_playlist}");
    text
}

/// A media segment in a playlist.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Segment {
    /// The segment's URI.
    pub uri: String,
    /// The URI of the segment's initialization segment.
    pub init_uri: String,
    /// The segment's duration.
    pub duration_ms: u64,
    /// Whether there is a timestamp discontinuity before the segment. A new initialization segment always implies one.
    pub is_discontinuous: bool,
    /// The wall-clock start time for `EXT-X-PROGRAM-DATE-TIME`, such as `2026-01-31T23:59:59.999Z`, if it is to be
    /// included.
    pub program_date_time: Option<String>,
}

/// A playlist of segments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MediaPlaylist {
    /// The media sequence number of the first segment. A segment's number does not change as the playlist advances.
    pub first_number: u64,
    /// The number of discontinuities before the first segment.
    pub discontinuities_before: u64,
    /// Whether no more segments will come.
    pub has_ended: bool,
    /// The segments, in playback order.
    pub segments: Vec<Segment>,
}

impl MediaPlaylist {
    /// Formats the playlist.
    pub fn text(&self) -> String {
        let longest_ms = self
            .segments
            .iter()
            .map(|segment| segment.duration_ms)
            .max();
        let mut text = format!(
            "#EXTM3U\n#EXT-X-VERSION:7\n#EXT-X-TARGETDURATION:{}\n#EXT-X-MEDIA-SEQUENCE:{}\n#EXT-X-INDEPENDENT-SEGMENTS\n",
            longest_ms.unwrap_or(0).div_ceil(1000).max(1),
            self.first_number,
        );
        if self.discontinuities_before > 0 {
            let _ = writeln!(
                text,
                "#EXT-X-DISCONTINUITY-SEQUENCE:{}",
                self.discontinuities_before
            );
        }
        if self.has_ended {
            text += "#EXT-X-PLAYLIST-TYPE:VOD\n";
        }
        let mut init_uri = None;
        for segment in &self.segments {
            let new_init = init_uri != Some(&segment.init_uri);
            // The first segment never has a discontinuity tag.
            if init_uri.is_some() && (new_init || segment.is_discontinuous) {
                text += "#EXT-X-DISCONTINUITY\n";
            }
            if new_init {
                let _ = writeln!(text, "#EXT-X-MAP:URI=\"{}\"", segment.init_uri);
                init_uri = Some(&segment.init_uri);
            }
            if let Some(program_date_time) = &segment.program_date_time {
                let _ = writeln!(text, "#EXT-X-PROGRAM-DATE-TIME:{program_date_time}");
            }
            let (seconds, ms) = (segment.duration_ms / 1000, segment.duration_ms % 1000);
            let _ = writeln!(text, "#EXTINF:{seconds}.{ms:03},\n{}", segment.uri);
        }
        if self.has_ended {
            text += "#EXT-X-ENDLIST\n";
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn playlist_marks_discontinuities_and_track_changes() {
        let segment = |number: u64, init: &str, is_discontinuous| Segment {
            uri: format!("{number}.mp4"),
            init_uri: init.to_owned(),
            duration_ms: 1000 + number,
            is_discontinuous,
            program_date_time: (number == 2).then(|| "2026-01-31T23:59:59.999Z".to_owned()),
        };
        let playlist = MediaPlaylist {
            first_number: 7,
            discontinuities_before: 3,
            has_ended: true,
            segments: vec![
                segment(1, "a", true),
                segment(2, "a", false),
                segment(3, "a", true),
                segment(4, "b", false),
            ],
        };
        let expected = "\
#EXTM3U
#EXT-X-VERSION:7
#EXT-X-TARGETDURATION:2
#EXT-X-MEDIA-SEQUENCE:7
#EXT-X-INDEPENDENT-SEGMENTS
#EXT-X-DISCONTINUITY-SEQUENCE:3
#EXT-X-PLAYLIST-TYPE:VOD
#EXT-X-MAP:URI=\"a\"
#EXTINF:1.001,
1.mp4
#EXT-X-PROGRAM-DATE-TIME:2026-01-31T23:59:59.999Z
#EXTINF:1.002,
2.mp4
#EXT-X-DISCONTINUITY
#EXTINF:1.003,
3.mp4
#EXT-X-DISCONTINUITY
#EXT-X-MAP:URI=\"b\"
#EXTINF:1.004,
4.mp4
#EXT-X-ENDLIST
";
        assert_eq!(playlist.text(), expected);
    }
}
