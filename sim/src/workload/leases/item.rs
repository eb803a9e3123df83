//! Encodes leases as table items, and writes as the commands that the DynamoDB API would produce.

use levada_engine::Partition;
use levada_engine::proto::{
    AttributePath, Combine, Comparator, Comparison, ConditionStep, ItemWrite, Operand, PathStep,
    QueryTable, Returned, SetAction, SetOperator, SetStep, Update, condition_step, item_write,
    operand, path_step, set_step,
};
use levada_types::attribute::{decode_item, encode_item};
use levada_types::{AttributeValue, Item, Number};

use super::INDEX;
use crate::lease_event::{Lease, Write};

pub(super) const KEY: &str = "leaseKey";
pub(super) const OWNER: &str = "leaseOwner";
const COUNTER: &str = "leaseCounter";
const CHECKPOINT: &str = "checkpoint";

/// The value of a field that cannot be decoded. No write requests it.
const INVALID: u64 = u64::MAX;

pub(super) fn owner_of(owner: u64) -> AttributeValue {
    AttributeValue::S(format!("worker-{owner}"))
}

fn key_of(number: u64) -> AttributeValue {
    AttributeValue::S(format!("shard-{number}"))
}

fn number_of(number: u64) -> AttributeValue {
    AttributeValue::N(Number::from(number))
}

/// The encoded primary key of a lease.
pub(super) fn key(number: u64) -> bytes::Bytes {
    encode_item(&[(KEY.to_owned(), key_of(number))].into())
}

/// Decodes a lease. Returns `None` for empty input.
pub(super) fn read(bytes: &[u8]) -> Option<Lease> {
    if bytes.is_empty() {
        return None;
    }
    let item = decode_item(bytes).unwrap_or_default();
    let text = |name: &str, head: &str| match item.get(name) {
        Some(AttributeValue::S(text)) => text.strip_prefix(head)?.parse().ok(),
        _ => None,
    };
    let number = |name: &str| match item.get(name) {
        Some(AttributeValue::N(number)) => number.to_string().parse().ok(),
        _ => None,
    };
    Some(Lease {
        number: text(KEY, "shard-").unwrap_or(INVALID),
        owner: text(OWNER, "worker-").unwrap_or(INVALID),
        counter: number(COUNTER).unwrap_or(INVALID),
        checkpoint: number(CHECKPOINT).unwrap_or(INVALID),
    })
}

/// Decodes the leases of a page, sorted by number.
pub(super) fn read_all(items: &[bytes::Bytes]) -> Vec<Lease> {
    let mut leases: Vec<Lease> = items.iter().filter_map(|item| read(item)).collect();
    leases.sort_unstable();
    leases
}

/// The leases in a partition's table and in its index. `None` if it has no table.
pub(crate) fn held_by(partition: &Partition) -> Option<(Vec<Lease>, Vec<Lease>)> {
    let table = partition.tables().next()?;
    let page = |index: &str| {
        let query = QueryTable {
            table: table.0,
            index: index.to_owned(),
            ..full_scan()
        };
        read_all(&partition.query_table(&query).items)
    };
    Some((page(""), page(INDEX)))
}

/// A scan without limits.
pub(super) fn full_scan() -> QueryTable {
    QueryTable {
        rows_max: u64::MAX,
        bytes_max: u64::MAX,
        ..QueryTable::default()
    }
}

/// Equivalent ways to express a write.
#[derive(Clone, Copy, Debug)]
pub(super) struct WriteStyle {
    /// Increments the counter instead of setting it.
    pub(super) increments: bool,
    /// Returns the previous item instead of the resulting one.
    pub(super) returns_old_item: bool,
}

/// Encodes a write. The caller sets the table.
pub(super) fn write_of(number: u64, write: Write, form: WriteStyle) -> ItemWrite {
    let (condition, action) = match write {
        Write::Create { owner } => {
            let lease = write.apply(number, None);
            let item: Item = [
                (KEY.to_owned(), key_of(number)),
                (OWNER.to_owned(), owner_of(owner)),
                (COUNTER.to_owned(), number_of(lease.counter)),
                (CHECKPOINT.to_owned(), number_of(lease.checkpoint)),
            ]
            .into();
            let absent = condition_step::Kind::Absent(path(KEY));
            (vec![absent], item_write::Action::Put(encode_item(&item)))
        }
        Write::Take {
            from,
            counter,
            owner,
        } => {
            let set = vec![set(OWNER, owner_of(owner)), next(counter, form.increments)];
            (held(from, counter), updated(set))
        }
        Write::Renew { owner, counter } => (
            held(owner, counter),
            updated(vec![next(counter, form.increments)]),
        ),
        Write::Checkpoint { owner, position } => {
            let set = vec![set(CHECKPOINT, number_of(position))];
            (vec![equals(OWNER, owner_of(owner))], updated(set))
        }
    };
    let returned = if form.returns_old_item {
        Returned::AllOld
    } else {
        Returned::AllNew
    };
    ItemWrite {
        key: key(number),
        condition: condition
            .into_iter()
            .map(|kind| ConditionStep { kind: Some(kind) })
            .collect(),
        action: Some(action),
        returned: returned as i32,
        item_on_failure: true,
        ..ItemWrite::default()
    }
}

fn path(name: &str) -> AttributePath {
    AttributePath {
        steps: vec![PathStep {
            kind: Some(path_step::Kind::Name(name.to_owned())),
        }],
    }
}

fn equals(name: &str, value: AttributeValue) -> condition_step::Kind {
    let operand = |kind| Some(Operand { kind: Some(kind) });
    condition_step::Kind::Compare(Comparison {
        comparator: Comparator::Eq as i32,
        left: operand(operand::Kind::Path(path(name))),
        right: operand(operand::Kind::Value(value.encode())),
    })
}

fn held(owner: u64, counter: u64) -> Vec<condition_step::Kind> {
    vec![
        equals(OWNER, owner_of(owner)),
        equals(COUNTER, number_of(counter)),
        condition_step::Kind::Combine(Combine::And as i32),
    ]
}

fn updated(set: Vec<SetAction>) -> item_write::Action {
    item_write::Action::Update(Update {
        set,
        ..Update::default()
    })
}

fn set(name: &str, value: AttributeValue) -> SetAction {
    set_by(name, vec![set_step::Kind::Value(value.encode())])
}

fn next(counter: u64, increments: bool) -> SetAction {
    if !increments {
        return set(COUNTER, number_of(counter + 1));
    }
    let steps = vec![
        set_step::Kind::Path(path(COUNTER)),
        set_step::Kind::Value(number_of(1).encode()),
        set_step::Kind::Operator(SetOperator::Plus as i32),
    ];
    set_by(COUNTER, steps)
}

fn set_by(name: &str, steps: Vec<set_step::Kind>) -> SetAction {
    SetAction {
        path: Some(path(name)),
        value: steps
            .into_iter()
            .map(|kind| SetStep { kind: Some(kind) })
            .collect(),
    }
}
