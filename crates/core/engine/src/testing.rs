//! Creates partitions for unit tests. `Partition::new` starts in format 1, which only the replay of an old log stays in.

use levada_types::rows::Row;
use levada_types::{PartitionId, Timestamp};

use crate::format::Format;
use crate::proto::{Command, Proposal, RaiseFormat, command};
use crate::{Effects, FORMAT, Partition};

/// The format of a new cluster.
pub(crate) fn current_format() -> Format {
    Format::from_number(FORMAT.into()).unwrap()
}

/// An empty partition in the current format.
pub(crate) fn new_partition(id: PartitionId) -> Partition {
    partition_in_format(id, FORMAT)
}

/// An empty partition in the given format.
pub(crate) fn partition_in_format(id: PartitionId, format: u32) -> Partition {
    let kind = Some(command::Kind::RaiseFormat(RaiseFormat { format }));
    let proposal = Proposal {
        commands: vec![Command { kind }],
        ..Proposal::default()
    };
    let mut partition = Partition::new(id);
    partition.apply(Timestamp::ZERO, proposal, &mut Effects::default());
    assert_eq!(partition.format(), format);
    partition
}

/// Checks that the partition's changes turn the rows from `before` into the current ones, and returns those.
pub(crate) fn check_changes(partition: &mut Partition, before: &[Row]) -> Vec<Row> {
    let rows = partition.snapshot();
    assert_eq!(
        partition.take_changes().apply(before),
        rows,
        "a change was not tracked"
    );
    rows
}
