//! Video streams.

use serde::{Deserialize, Serialize};

use crate::common::Origin;

/// `video/list`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct VideoList {
    #[serde(flatten)]
    pub origin: Origin,
    #[serde(rename = "video")]
    pub streams: Vec<VideoStream>,
    pub after: Option<String>,
}

/// A video stream. `recording` is None if its partition did not respond.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct VideoStream {
    pub name: String,
    pub retention_hours: u32,
    #[serde(flatten)]
    pub recording: Option<Recording>,
}

/// The stored fragments. `from_ms` and `to_ms` are in producer time, `last_received_ms` in cluster time.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Recording {
    pub fragments: usize,
    pub from_ms: Option<u64>,
    pub to_ms: Option<u64>,
    #[serde(rename = "heard_ms")]
    pub last_received_ms: Option<u64>,
    #[serde(default)]
    pub is_live: bool,
    pub bits_per_s: Option<u64>,
}

/// `video/show`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct VideoDetails {
    pub at_ms: u64,
    #[serde(flatten)]
    pub stream: VideoStream,
}

impl VideoStream {
    /// The start and end of the recording, in producer time.
    pub fn span_ms(&self) -> Option<(u64, u64)> {
        let recording = self.recording.as_ref()?;
        recording.from_ms.zip(recording.to_ms)
    }

    /// Whether a producer is sending in real time.
    pub fn is_live(&self) -> bool {
        self.recording
            .as_ref()
            .is_some_and(|recording| recording.is_live)
    }
}
