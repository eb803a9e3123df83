//! The stored groups and schedules. The default group exists even without a row.

use levada_broker::{BlobStore, Broker, Document, RouteError, decode_row};
use levada_engine::proto::{Blob, ListBlobs};
use levada_host::auth::resource::Arn;
use levada_host::tags::Tags;
use levada_types::{AccountId, Region};
use levada_wire::AwsError;
use levada_worker::Timers;
use serde::{Deserialize, Serialize};

use crate::shapes::{CreateScheduleInput, ErrorKind};

pub(crate) const SERVICE: &str = "scheduler";
pub(crate) const DEFAULT_GROUP: &str = "default";
/// A timer's key is `GROUP/NAME`, its data a [`Schedule`], and its state a [`Progress`].
pub(crate) const TIMER_KIND: &str = "schedules";

/// Identifies a group.
#[derive(Clone, Copy)]
pub(crate) struct GroupKey<'a> {
    pub(crate) account: AccountId,
    pub(crate) region: &'a Region,
    pub(crate) name: &'a str,
}

impl<'a> GroupKey<'a> {
    pub(crate) fn from_arn(arn: &'a Arn<'a>) -> Option<Self> {
        Some(Self {
            account: arn.account,
            region: &arn.region,
            name: arn.resource.strip_prefix("schedule-group/")?,
        })
    }

    pub(crate) fn row_name(self) -> String {
        format!("{}:{}:{}", self.account, self.region, self.name)
    }

    fn arn_of(self, resource_type: &str) -> String {
        let Self {
            account,
            region,
            name,
        } = self;
        format!(
            "arn:{}:{SERVICE}:{region}:{account}:{resource_type}/{name}",
            region.partition()
        )
    }

    pub(crate) fn arn(self) -> String {
        self.arn_of("schedule-group")
    }

    pub(crate) fn schedule_arn(self, name: &str) -> String {
        format!("{}/{name}", self.arn_of("schedule"))
    }

    pub(crate) fn timer_key(self, name: &str) -> String {
        format!("{}/{name}", self.name)
    }

    /// The timers of all groups in the account and region.
    pub(crate) const fn timers(self, broker: &'a Broker) -> Timers<'a> {
        Timers {
            broker,
            kind: TIMER_KIND,
            account: self.account,
            region: self.region,
        }
    }

    pub(crate) fn stored_or_default(self, stored: Option<Group>) -> Option<Group> {
        stored.or_else(|| {
            (self.name == DEFAULT_GROUP).then(|| Group {
                name: DEFAULT_GROUP.to_owned(),
                ..Group::default()
            })
        })
    }

    /// The group in the local catalog.
    pub(crate) fn find(self, broker: &Broker) -> Result<Option<Group>, RouteError> {
        Ok(self.stored_or_default(broker.catalog().try_document(&self.row_name())?))
    }

    pub(crate) fn is_active(self, broker: &Broker) -> Result<bool, RouteError> {
        Ok(self.find(broker)?.is_some_and(|group| !group.is_deleting))
    }

    pub(crate) fn not_found(self) -> AwsError {
        ErrorKind::ResourceNotFound.error(format!("Schedule group {} does not exist.", self.name))
    }

    /// Up to `max` of the group's timers whose names start with `prefix` and whose keys follow `after`, in order.
    pub(crate) async fn list(
        self,
        broker: &Broker,
        prefix: &str,
        after: &str,
        max: usize,
    ) -> Result<Vec<(BlobStore, Blob)>, RouteError> {
        let request = ListBlobs {
            prefix: self.timer_key(prefix),
            from: format!("{after}\0"),
            count_max: max as u64,
            ..ListBlobs::default()
        };
        let mut found = Vec::new();
        for store in self.timers(broker).stores() {
            found.extend(
                broker
                    .blobs()
                    .list(&store, request.clone())
                    .await?
                    .blobs
                    .into_iter()
                    .map(|blob| (store.clone(), blob)),
            );
        }
        found.sort_by(|a, b| a.1.key.cmp(&b.1.key));
        found.truncate(max);
        Ok(found)
    }
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Group {
    pub(crate) name: String,
    pub(crate) created_ms: u64,
    pub(crate) client_token: Option<String>,
    pub(crate) tags: Tags,
    /// Whether the group is being deleted. It stays set until all of the group's schedules are gone.
    pub(crate) is_deleting: bool,
}

impl Document for Group {
    const KIND: &'static str = "scheduler/group";
}

impl Group {
    /// The groups of an account and region, in order of name.
    pub(crate) fn all(broker: &Broker, account: AccountId, region: &Region) -> Vec<Self> {
        let key = |name| GroupKey {
            account,
            region,
            name,
        };
        let stored = broker
            .catalog()
            .documents::<Self>(&key("").row_name())
            .into_iter()
            .map(|(_, group)| group);
        let mut groups: Vec<_> = stored
            .chain(key(DEFAULT_GROUP).stored_or_default(None))
            .collect();
        groups.sort_by(|a, b| a.name.cmp(&b.name));
        groups.dedup_by(|a, b| a.name == b.name);
        groups
    }
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Schedule {
    pub(crate) settings: CreateScheduleInput,
    pub(crate) created_ms: u64,
    pub(crate) modified_ms: u64,
    /// The time from which a rate counts.
    pub(crate) start_ms: u64,
}

impl Schedule {
    /// `None` if the schedule has been replaced or deleted since `blob` was read.
    pub(crate) async fn read(
        broker: &Broker,
        store: &BlobStore,
        blob: &Blob,
    ) -> Result<Option<Self>, RouteError> {
        let data = broker
            .blobs()
            .read_chunk(store, blob.chunks.first().copied().unwrap_or_default())
            .await?;
        data.map(|data| decode_row("schedule", &blob.key, &data))
            .transpose()
    }
}

/// An instant with its local time, from which any time zone rules can continue a cron expression.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(crate) struct Cursor {
    #[prost(uint64, tag = "1")]
    pub(crate) at_ms: u64,
    /// The local time minus the instant.
    #[prost(sint64, tag = "2")]
    pub(crate) offset_secs: i64,
    /// False if the schedule was created or enabled at this instant.
    #[prost(bool, tag = "3")]
    pub(crate) has_fired: bool,
}

/// The next or current invocation of a schedule. Never reuse a field number.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Progress {
    /// Identifies the occurrence under any time zone rules: the time that release 2025b of the rules gives it. 0 once the
    /// schedule has completed.
    #[prost(uint64, tag = "1")]
    pub(crate) occurrence_ms: u64,
    /// The scheduled time minus `occurrence_ms`.
    #[prost(sint64, tag = "7")]
    pub(crate) shift_ms: i64,
    /// The time zone rules of the scheduled time. 0 if Levada 0.3.0 stored it.
    #[prost(uint32, tag = "8")]
    pub(crate) rules: u32,
    /// The point from which the occurrence was computed. After the first attempt, it is the occurrence itself.
    #[prost(message, optional, tag = "9")]
    pub(crate) cursor: Option<Cursor>,
    #[prost(uint32, tag = "2")]
    pub(crate) failures: u32,
    /// For a failed invocation, the time from which its age is measured.
    #[prost(uint64, tag = "3")]
    pub(crate) since_ms: u64,
    /// The due time of an attempt that a failure has postponed.
    #[prost(uint64, tag = "4")]
    pub(crate) postponed_to_ms: u64,
    /// The entries of a batch request that were delivered.
    #[prost(uint32, tag = "5")]
    pub(crate) delivered: u32,
    /// The trace header of the request that scheduled this invocation, if the invocation inherits it.
    #[prost(string, tag = "6")]
    pub(crate) trace: String,
    /// The most recent attempt, which can belong to an earlier invocation.
    #[prost(message, optional, tag = "10")]
    pub(crate) last_attempt: Option<crate::failures::LastAttempt>,
}
