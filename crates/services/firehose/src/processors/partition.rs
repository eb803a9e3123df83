//! Dynamic partitioning: groups records into objects by values in the records.
//!
//! A batch is sealed with placeholders in its key, such as `customer=!{partitionKeyFromQuery:customer}/`, so every attempt
//! derives the same keys.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::error_record::RecordError;
use crate::query::{Compiled, PartitionKeys, Query};
use crate::record::Record;
use crate::store::{KEY_BYTES_MAX, KeyForm};

pub(crate) const ERROR_TYPE: &str = "metadata-extraction-failed";
/// The namespaces of placeholders.
pub(crate) const FROM_QUERY: &str = "partitionKeyFromQuery";
pub(crate) const FROM_FUNCTION: &str = "partitionKeyFromLambda";
/// Maximum number of dynamic partitions in a batch. AWS has the same quota for active partitions.
const PARTITIONS_MAX: usize = 500;
/// One call of [`Partitioner::step`] returns after this many rejected records, so that their errors can be written.
const STEP_REJECTED_RECORDS_MAX: usize = 5_000;
/// Time limit for one call of [`Partitioner::step`], so that a slow query does not delay other delivery streams.
const STEP_TIME_MAX: Duration = Duration::from_millis(500);

/// Groups records by the key of their object, incrementally.
pub(crate) struct Partitioner {
    pub(crate) objects: BTreeMap<String, Vec<Record>>,
    remaining: std::vec::IntoIter<Record>,
    query: Option<Query>,
    template: String,
    form: KeyForm,
}

pub(crate) fn has_partition_keys(key: &str) -> bool {
    key.contains("!{partitionKeyFrom")
}

impl Partitioner {
    pub(crate) fn new(
        records: Vec<Record>,
        query: Option<Query>,
        template: String,
        form: KeyForm,
    ) -> Self {
        Self {
            objects: BTreeMap::new(),
            remaining: records.into_iter(),
            query,
            template,
            form,
        }
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.remaining.as_slice().is_empty()
    }

    /// Groups the next records, and returns those for which no key could be computed.
    pub(crate) fn step(&mut self) -> Result<Vec<(Record, RecordError)>, String> {
        match self.query.clone() {
            Some(query) => query.with_compiled(|query| self.group_next_records(Some(query))),
            None => Ok(self.group_next_records(None)),
        }
    }

    fn group_next_records(&mut self, query: Option<&Compiled>) -> Vec<(Record, RecordError)> {
        let (mut rejected, started) = (Vec::new(), Instant::now());
        while let Some(record) = self.remaining.next() {
            match self.object_key_of(query, &record) {
                Ok(key) => self.objects.entry(key).or_default().push(record),
                Err(failure) => rejected.push((record, failure)),
            }
            if rejected.len() >= STEP_REJECTED_RECORDS_MAX || started.elapsed() >= STEP_TIME_MAX {
                break;
            }
        }
        rejected
    }

    fn object_key_of(
        &self,
        query: Option<&Compiled>,
        record: &Record,
    ) -> Result<String, RecordError> {
        let key = query
            .map_or_else(|| Ok(PartitionKeys::new()), |query| query.run(record))
            .and_then(|from_query| fill_placeholders(&self.template, &from_query, &record.keys))
            .and_then(|key| check_length(self.form.apply(&key)))
            .map_err(|reason| {
                RecordError::new("DynamicPartitioning.MetadataExtractionFailed", &reason)
            })?;
        if self.objects.len() >= PARTITIONS_MAX && !self.objects.contains_key(&key) {
            let reason = format!("The limit of {PARTITIONS_MAX} active partitions was exceeded");
            return Err(RecordError::new(
                "DynamicPartitioning.ActivePartitionLimitExceeded",
                &reason,
            ));
        }
        Ok(key)
    }
}

/// Replaces the placeholders of a key.
fn fill_placeholders(
    key: &str,
    from_query: &PartitionKeys,
    from_function: &[(String, String)],
) -> Result<String, String> {
    let mut filled = String::new();
    let mut rest = key;
    while let Some((text, tail)) = rest.split_once("!{") {
        let (placeholder, after) = tail.split_once('}').unwrap_or((tail, ""));
        let (namespace, name) = placeholder.split_once(':').unwrap_or((placeholder, ""));
        let value = if namespace == FROM_QUERY {
            from_query.get(name)
        } else {
            from_function
                .iter()
                .rfind(|(key, _)| key == name)
                .map(|(_, value)| value)
        };
        let value = value.filter(|value| !value.is_empty());
        let value = value
            .ok_or_else(|| format!("partitionKeys values must not be null or empty: {name}"))?;
        filled.push_str(text);
        filled = check_length(filled + value)?;
        rest = after;
    }
    Ok(filled + rest)
}

fn check_length(filled: String) -> Result<String, String> {
    if filled.len() > KEY_BYTES_MAX {
        return Err(format!(
            "The object's key would have more than {KEY_BYTES_MAX} bytes"
        ));
    }
    Ok(filled)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn partition(
        records: &[Record],
        query: Query,
        key: &str,
    ) -> (Partitioner, Vec<(Record, RecordError)>) {
        let mut partitioner = Partitioner::new(
            records.to_vec(),
            Some(query),
            key.to_owned(),
            KeyForm::Minimal,
        );
        let mut rejected = Vec::new();
        while !partitioner.is_finished() {
            rejected.extend(partitioner.step().unwrap());
        }
        (partitioner, rejected)
    }

    #[test]
    fn records_with_same_partition_key_share_one_object() {
        let query = Query::parse("{customer: .c}").unwrap();
        let long = format!(r#"{{"c": "{}"}}"#, "x".repeat(2_000));
        let records = [
            r#"{"c": 1}"#,
            r#"{"c": "!{x}"}"#,
            "no json",
            r#"{"c": 1, "d": 2}"#,
            "{}",
            &long,
        ];
        let records = records.map(|one| Record::new(Bytes::copy_from_slice(one.as_bytes()), 1));
        let (partitioner, rejected) =
            partition(&records, query, "c=!{partitionKeyFromQuery:customer}/name");
        let counts: Vec<(&str, usize)> = partitioner
            .objects
            .iter()
            .map(|(key, records)| (&**key, records.len()))
            .collect();
        assert_eq!(counts, [("c=!{x}/name", 1), ("c=1/name", 2)]);
        assert_eq!(rejected.len(), 3);
    }

    #[test]
    fn partitions_beyond_the_limit_are_rejected() {
        let query = Query::parse("{n: .}").unwrap();
        let records: Vec<Record> = (0..=PARTITIONS_MAX)
            .map(|n| Record::new(n.to_string().into(), 1))
            .collect();
        let (partitioner, rejected) = partition(&records, query, "!{partitionKeyFromQuery:n}");
        assert_eq!(partitioner.objects.len(), PARTITIONS_MAX);
        assert!(rejected[0].1.code.contains("ActivePartitionLimitExceeded"));
    }
}
