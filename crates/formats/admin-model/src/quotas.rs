//! `quotas/list`, `quotas/show` and `quotas/set`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// A resource that can be limited per account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Quota {
    StoredBytes,
    RequestsPerSecond,
    BytesPerSecond,
    Connections,
    MetadataBytes,
}

impl Quota {
    pub const ALL: [Self; 5] = [
        Self::StoredBytes,
        Self::RequestsPerSecond,
        Self::BytesPerSecond,
        Self::Connections,
        Self::MetadataBytes,
    ];

    /// The JSON key and metric label.
    pub const fn name(self) -> &'static str {
        match self {
            Self::StoredBytes => "stored_bytes",
            Self::RequestsPerSecond => "requests_per_second",
            Self::BytesPerSecond => "bytes_per_second",
            Self::Connections => "connections",
            Self::MetadataBytes => "metadata_bytes",
        }
    }

    pub const fn is_in_bytes(self) -> bool {
        self.is_capacity() || matches!(self, Self::BytesPerSecond)
    }

    /// Whether the quota limits what is stored, as opposed to traffic.
    pub const fn is_capacity(self) -> bool {
        matches!(self, Self::StoredBytes | Self::MetadataBytes)
    }
}

/// One value for each quota.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PerQuota<T: Default> {
    pub stored_bytes: T,
    pub requests_per_second: T,
    pub bytes_per_second: T,
    pub connections: T,
    pub metadata_bytes: T,
}

impl<T: Default> PerQuota<T> {
    pub fn from_fn(value: impl FnMut(Quota) -> T) -> Self {
        let [
            stored_bytes,
            requests_per_second,
            bytes_per_second,
            connections,
            metadata_bytes,
        ] = Quota::ALL.map(value);
        Self {
            stored_bytes,
            requests_per_second,
            bytes_per_second,
            connections,
            metadata_bytes,
        }
    }
}

impl<T: Default> std::ops::Index<Quota> for PerQuota<T> {
    type Output = T;

    fn index(&self, quota: Quota) -> &T {
        [
            &self.stored_bytes,
            &self.requests_per_second,
            &self.bytes_per_second,
            &self.connections,
            &self.metadata_bytes,
        ][quota as usize]
    }
}

/// None means unlimited.
pub type Limits = PerQuota<Option<u64>>;

/// The response of all three operations. `default` is null in a response about one account. Stored bytes may be out of date if
/// `unmeasured_partitions` is not 0.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct QuotaList {
    pub default: Option<Limits>,
    pub accounts: Vec<AccountQuotas>,
    pub unmeasured_partitions: usize,
}

/// The effective quotas of an account.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct AccountQuotas {
    pub account: String,
    pub quotas: PerQuota<QuotaStatus>,
}

/// `usage` is cluster-wide; for traffic it is null if the account has no quota. `throttled` covers the last minute.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct QuotaStatus {
    pub limit: Option<u64>,
    pub overridden: bool,
    pub usage: Option<u64>,
    pub throttled: bool,
}

/// The request of `quotas/set`. `account` is 12 digits or `default`. A null limit is unset, and an omitted one is unchanged.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SetQuotas {
    pub account: String,
    pub limits: BTreeMap<Quota, Option<LimitInput>>,
}

/// A number, or text such as `10 GiB` or `unlimited`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(
    untagged,
    expecting = "a limit must be a positive integer, a string or null"
)]
pub enum LimitInput {
    Number(u64),
    Text(String),
}
