//! The catalog row of a video stream. It is stored as JSON, and every field has a default.

use std::collections::BTreeMap;

use levada_broker::{Broker, Document, RouteError};
use levada_types::{AccountId, Region, boxed};
use serde::{Deserialize, Serialize};

use crate::shapes::DefaultStorageTier;

levada_types::scoped_name!(
    /// The catalog key of a video stream.
    StreamKey
);

impl StreamKey {
    /// Parses `arn:aws:kinesisvideo:REGION:ACCOUNT:stream/NAME/CREATED` into the key and the creation time.
    pub(crate) fn from_arn(arn: &str) -> Option<(Self, u64)> {
        let mut parts = arn.splitn(6, ':').skip(2);
        if parts.next()? != "kinesisvideo" {
            return None;
        }
        let (region, account) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
        let (name, created) = parts.next()?.strip_prefix("stream/")?.split_once('/')?;
        let key = Self {
            account,
            region,
            name: name.to_owned(),
        };
        Some((key, created.parse().ok()?))
    }

    pub(crate) fn arn(&self, created_ms: u64) -> String {
        let (account, region, name) = (self.account, &self.region, &self.name);
        let partition = region.partition();
        format!("arn:{partition}:kinesisvideo:{region}:{account}:stream/{name}/{created_ms}")
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct VideoStream {
    pub(crate) name: String,
    pub(crate) created_ms: u64,
    /// Starts at 1, and increases with each change.
    pub(crate) version: u64,
    pub(crate) device: Option<String>,
    pub(crate) media_type: Option<String>,
    #[serde(rename = "key")]
    pub(crate) kms_key_id: Option<String>,
    #[serde(deserialize_with = "levada_shapes::lenient")]
    pub(crate) tier: Option<DefaultStorageTier>,
    /// If 0, fragments are readable only briefly and are never acknowledged as persisted.
    pub(crate) retention_hours: u32,
    pub(crate) tags: BTreeMap<String, String>,
    /// The name of the backing stream.
    pub(crate) log: String,
}

impl Document for VideoStream {
    const KIND: &'static str = "video";
}

impl VideoStream {
    /// Reads the local catalog, which may lag.
    pub(crate) fn find(broker: &Broker, key: &StreamKey) -> Option<Self> {
        broker.catalog().document(&key.to_string())
    }

    /// Like [`Self::find`], but catches up with the leader before it reports a missing stream.
    #[boxed]
    pub(crate) async fn lookup(
        broker: &Broker,
        key: &StreamKey,
    ) -> Result<Option<Self>, RouteError> {
        if let Some(found) = Self::find(broker, key) {
            return Ok(Some(found));
        }
        broker.catch_up_catalog().await?;
        Ok(Self::find(broker, key))
    }

    /// An account's streams in a region, ordered by name.
    pub(crate) fn list(
        broker: &Broker,
        account: AccountId,
        region: &Region,
        after: Option<&str>,
    ) -> impl Iterator<Item = Self> + use<> {
        let rows = broker
            .catalog()
            .documents_after::<Self>(&format!("{account}/{region}/"), after);
        rows.map(|(_, row)| row)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_and_arns_round_trip() {
        let key = StreamKey {
            account: AccountId::DEFAULT,
            region: Region::us_east_1(),
            name: "front-door.1".to_owned(),
        };
        assert_eq!(StreamKey::read(&key.to_string()), Some(key.clone()));
        assert_eq!(StreamKey::from_arn(&key.arn(17)), Some((key, 17)));
        for invalid in [
            "arn",
            "arn:aws:kinesis:us-east-1:000000000000:stream/a/1",
            "arn:aws:kinesisvideo:us-east-1:000000000000:channel/a/1",
            "arn:aws:kinesisvideo:us-east-1:000000000000:stream/a",
        ] {
            assert_eq!(StreamKey::from_arn(invalid), None, "{invalid}");
        }
    }
}
