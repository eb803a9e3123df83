//! Prevents an inferred external object store from hiding the built-in buckets that the cluster stores.

use levada_broker::Broker;
use levada_cluster::Notice;

use crate::config::Config;

/// The setting or variable that selects an external store, unless `s3.built_in` is explicit.
pub(crate) fn inferred_source(config: &Config) -> Option<&'static str> {
    let source = config.external_store_source();
    source.filter(|_| config.s3.built_in.is_none())
}

/// Fails if `source` selects an external store although the local catalog has built-in buckets.
pub(crate) fn check(source: &str, broker: &Broker) -> Result<(), String> {
    match levada_s3::bucket_count(broker) {
        0 => Ok(()),
        count => Err(format!(
            "{source} selects an external object store, which would hide the cluster's {count} built-in buckets. \
             To serve them, set s3.built_in = true (LEVADA_S3_BUILT_IN); to use the external store instead, set it to false"
        )),
    }
}

/// The problem of a running node whose peers have created built-in buckets since it started.
pub(crate) fn notice(source: Option<&str>, broker: &Broker) -> Option<Notice> {
    let text = check(source?, broker).err()?;
    Some(Notice {
        is_problem: true,
        text,
    })
}
