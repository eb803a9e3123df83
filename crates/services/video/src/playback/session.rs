//! Stateless HLS sessions. A session is a signed token in the player's URLs, so any node can serve it.

use levada_host::signed_tokens::{Fields, Kind, TokenSigner};

use crate::model::StreamKey;
use crate::shapes::{HLSDiscontinuityMode, HLSPlaybackMode};
use crate::store::Clock;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Session {
    pub(crate) key: StreamKey,
    /// The stream's creation time, which distinguishes it from a later stream with the same name.
    pub(crate) created_ms: u64,
    pub(crate) started_ms: u64,
    pub(crate) expires_ms: u64,
    pub(crate) mode: HLSPlaybackMode,
    pub(crate) clock: Clock,
    /// The playable range by `clock`; both 0 in a live session.
    pub(crate) from_ms: u64,
    pub(crate) to_ms: u64,
    /// Fragments per playlist.
    pub(crate) fragments_max: usize,
    pub(crate) discontinuity_mode: HLSDiscontinuityMode,
    /// Whether playlists have `EXT-X-PROGRAM-DATE-TIME`.
    pub(crate) has_timestamps: bool,
}

impl Session {
    pub(crate) fn to_token(&self, signer: &TokenSigner) -> String {
        let mode = match self.mode {
            HLSPlaybackMode::Live => 0,
            HLSPlaybackMode::LiveReplay => 1,
            HLSPlaybackMode::OnDemand => 2,
        };
        let discontinuity_mode = match self.discontinuity_mode {
            HLSDiscontinuityMode::Always => 0,
            HLSDiscontinuityMode::Never => 1,
            HLSDiscontinuityMode::OnDiscontinuity => 2,
        };
        let uses_producer_clock = u64::from(self.clock == Clock::Producer);
        let flags = mode
            | discontinuity_mode << 2
            | uses_producer_clock << 4
            | u64::from(self.has_timestamps) << 5;
        let numbers = [
            self.created_ms,
            self.started_ms,
            self.expires_ms,
            self.from_ms,
            self.to_ms,
            self.fragments_max as u64,
            flags,
        ];
        let mut fields = numbers.map(u64::to_be_bytes).concat();
        fields.extend_from_slice(self.key.to_string().as_bytes());
        signer.sign(Kind::VideoSession, &fields)
    }

    /// Verifies and decodes a token. The caller checks its expiry.
    pub(crate) fn from_token(signer: &TokenSigner, token: &str) -> Option<Self> {
        let fields = signer.verify(Kind::VideoSession, token)?;
        let mut fields = Fields(&fields);
        let mut next = || fields.u64();
        let [
            created_ms,
            started_ms,
            expires_ms,
            from_ms,
            to_ms,
            fragments_max,
            flags,
        ] = [
            next()?,
            next()?,
            next()?,
            next()?,
            next()?,
            next()?,
            next()?,
        ];
        Some(Self {
            created_ms,
            started_ms,
            expires_ms,
            mode: match flags & 3 {
                0 => HLSPlaybackMode::Live,
                1 => HLSPlaybackMode::LiveReplay,
                _ => HLSPlaybackMode::OnDemand,
            },
            clock: if flags >> 4 & 1 == 1 {
                Clock::Producer
            } else {
                Clock::Server
            },
            from_ms,
            to_ms,
            fragments_max: usize::try_from(fragments_max).ok()?,
            discontinuity_mode: match flags >> 2 & 3 {
                0 => HLSDiscontinuityMode::Always,
                1 => HLSDiscontinuityMode::Never,
                _ => HLSDiscontinuityMode::OnDiscontinuity,
            },
            has_timestamps: flags >> 5 & 1 == 1,
            key: StreamKey::read(&fields.text()?)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use levada_types::{AccountId, Region};

    use super::*;

    #[test]
    fn token_is_valid_only_in_the_cluster_that_signed_it() {
        let session = Session {
            key: StreamKey {
                account: AccountId::DEFAULT,
                region: Region::us_east_1(),
                name: "front-door".to_owned(),
            },
            created_ms: 1,
            started_ms: 2,
            expires_ms: 3,
            mode: HLSPlaybackMode::LiveReplay,
            clock: Clock::Producer,
            from_ms: 4,
            to_ms: u64::MAX,
            fragments_max: 5,
            discontinuity_mode: HLSDiscontinuityMode::OnDiscontinuity,
            has_timestamps: true,
        };
        let other = Session {
            mode: HLSPlaybackMode::OnDemand,
            clock: Clock::Server,
            discontinuity_mode: HLSDiscontinuityMode::Never,
            has_timestamps: false,
            ..session.clone()
        };
        let signer = TokenSigner::from_cluster_id(1);
        for session in [session, other] {
            let token = session.to_token(&signer);
            assert_eq!(Session::from_token(&signer, &token), Some(session));
            assert_eq!(
                Session::from_token(&TokenSigner::from_cluster_id(2), &token),
                None
            );
        }
    }
}
