//! The storage of Kinesis channels, which are delivery streams with a Kinesis source and an S3 destination.
//!
//! This module does no authorization: the Kinesis service does that before calling it.

use levada_broker::Broker;
use levada_host::Failure;
use levada_host::tags::Tags;
use levada_types::{AccountId, Region, boxed};

pub use crate::destination::CHANNEL_KEY_TEMPLATE;
use crate::destination::Destination;
pub use crate::model::destination::ChannelSettings;
use crate::model::destination::StoredDestination;
pub use crate::model::stream::KinesisSource;
use crate::model::{ChangeError, DeliveryStream, Progress, StreamKey};

/// A stored channel.
#[derive(Clone, Debug)]
pub struct Channel {
    /// The creation time, in milliseconds since the epoch.
    pub created_ms: u64,
    /// Tags by key.
    pub tags: Tags,
    /// The stream to read.
    pub source: KinesisSource,
    /// The name, the record format and the destination.
    pub settings: ChannelSettings,
}

impl Channel {
    fn from_row(row: DeliveryStream) -> Option<Self> {
        let StoredDestination::Channel(settings) = row.destination else {
            return None;
        };
        Some(Self {
            created_ms: row.created_ms,
            tags: row.tags,
            source: row.source?,
            settings: *settings,
        })
    }

    fn into_row(self, previous: DeliveryStream) -> DeliveryStream {
        let name = self.settings.channel_name.clone();
        let destination = StoredDestination::Channel(Box::new(self.settings));
        DeliveryStream {
            name,
            created_ms: self.created_ms,
            // A running worker reloads its settings when the version changes.
            version: previous.version + u64::from(destination != previous.destination),
            tags: self.tags,
            source: Some(self.source),
            destination,
            ..previous
        }
    }
}

impl ChannelSettings {
    /// Checks that records can be delivered with these settings.
    ///
    /// # Errors
    /// A bucket ARN, the key template or the error prefix is invalid.
    pub fn validate(&self) -> Result<(), String> {
        Destination::for_channel(self).map(drop)
    }
}

/// Maps a channel to its new value. `None` stands for a channel that does not exist.
pub type Edit<'a> = dyn Fn(Option<Channel>) -> Result<Option<Channel>, Failure> + Sync + 'a;

/// The channels of an account in a region. Reads use the local catalog, which may lag.
pub struct Channels {
    broker: Broker,
    account: AccountId,
    region: Region,
}

impl Channels {
    /// Selects an account and a region.
    pub fn new(broker: &Broker, account: AccountId, region: &Region) -> Self {
        Self {
            broker: broker.clone(),
            account,
            region: StreamKey::channel_region(region),
        }
    }

    fn key(&self, name: &str) -> StreamKey {
        StreamKey::new(self.account, &self.region, name)
    }

    /// Finds a channel by name.
    pub fn get(&self, name: &str) -> Option<Channel> {
        DeliveryStream::find(&self.broker, &self.key(name)).and_then(Channel::from_row)
    }

    /// All channels, ordered by name.
    pub fn list(&self) -> Vec<Channel> {
        let keys = StreamKey::list(&self.broker, self.account, &self.region, None);
        keys.filter_map(|key| self.get(&key.name)).collect()
    }

    /// The error of a channel's last delivery attempt, if that failed.
    pub fn last_error(&self, name: &str) -> Option<String> {
        let progress = Progress::find(&self.broker, &self.key(name));
        progress.last_error.map(|error| error.reason)
    }

    /// Creates, updates or deletes a channel, and returns its new value. `edit` runs again after a conflict.
    ///
    /// # Errors
    /// `edit` failed, or the catalog is unavailable or full.
    #[boxed]
    pub async fn change(&self, name: &str, edit: &Edit<'_>) -> Result<Option<Channel>, Failure> {
        let edit_row = |row: Option<DeliveryStream>| {
            let channel = edit(row.clone().and_then(Channel::from_row))?;
            Ok(channel.map(|channel| channel.into_row(row.unwrap_or_default())))
        };
        let row = DeliveryStream::change::<Failure>(&self.broker, &self.key(name), &edit_row).await;
        Ok(row
            .map_err(ChangeError::flatten)?
            .and_then(Channel::from_row))
    }
}
