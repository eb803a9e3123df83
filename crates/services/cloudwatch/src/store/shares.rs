//! Divides the capacity for series between accounts.
//!
//! Built-in and custom series have separate pools, so neither kind can displace the other. An account can hold at most twice as
//! much of a pool as is free. The first account therefore gets two thirds, and each further one two thirds of the rest.

use std::collections::BTreeMap;

use crate::builtin;
use crate::limits::{SERIES_BYTES_MAX, SERIES_MAX};
use crate::series::Series;

/// A number of series, and the memory for their names.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Usage {
    pub(super) count: usize,
    pub(super) bytes: usize,
}

#[derive(Debug, Default)]
struct Pool {
    total: Usage,
    accounts: BTreeMap<String, Usage>,
}

/// The pools of custom and of built-in series.
#[derive(Debug, Default)]
pub(super) struct SeriesQuotas([Pool; 2]);

fn pool_index(series: &Series) -> usize {
    builtin::is_reserved(&series.namespace).into()
}

impl SeriesQuotas {
    /// The names of all series.
    pub(super) fn total(&self) -> Usage {
        let [custom, built_in] = self.0.each_ref().map(|pool| pool.total);
        Usage {
            count: custom.count + built_in.count,
            bytes: custom.bytes + built_in.bytes,
        }
    }

    /// The usage of the account and pool of `series`.
    pub(super) fn usage(&self, series: &Series) -> Usage {
        let own = self.0[pool_index(series)].accounts.get(&series.account);
        own.copied().unwrap_or_default()
    }

    /// Whether the account of `series` can add `new` to the pool of `series`.
    pub(super) fn has_quota_for(&self, series: &Series, new: Usage) -> bool {
        let (own, total) = (self.usage(series), self.0[pool_index(series)].total);
        // A pool is one and a half times the limit of one account.
        let fits = |own, total, new, limit| (own + new) + 2 * (total + new) <= 3 * limit;
        fits(own.count, total.count, new.count, SERIES_MAX)
            && fits(own.bytes, total.bytes, new.bytes, SERIES_BYTES_MAX)
    }

    pub(super) fn add(&mut self, series: &Series) {
        let pool = &mut self.0[pool_index(series)];
        let own = pool.accounts.entry(series.account.clone()).or_default();
        for usage in [own, &mut pool.total] {
            usage.count += 1;
            usage.bytes += series.bytes();
        }
    }

    pub(super) fn remove(&mut self, series: &Series) {
        let pool = &mut self.0[pool_index(series)];
        let own = pool.accounts.entry(series.account.clone()).or_default();
        for usage in [&mut *own, &mut pool.total] {
            usage.count -= 1;
            usage.bytes -= series.bytes();
        }
        if own.count == 0 {
            pool.accounts.remove(&series.account);
        }
    }
}
