//! Copies members between similar structures, such as a configuration, its update and its description.

use crate::typed::{Structure, ToValue, build};
use crate::value::{Value, position};

/// A source member, its name in the target (`None` to skip it), and the renames inside it.
pub struct Rename(
    pub &'static str,
    pub Option<&'static str>,
    pub &'static [Rename],
);

/// A conversion declared in `model.toml`. The generator checks that it loses no member.
pub trait Convert<T: Structure + ToValue>: ToValue {
    /// The members that differ between the two structures.
    const RENAMES: &'static [Rename];

    /// Builds the target from the members that are set.
    fn convert(&self) -> T {
        build(renamed(self.to_value(), Self::RENAMES))
    }

    /// Overlays the members that are set on `target`, as [`merge`] does.
    fn merge_into(&self, target: &mut T) {
        *target = build(overlay(
            target.to_value(),
            renamed(self.to_value(), Self::RENAMES),
        ));
    }
}

/// Overlays the members that are set in `update`. Nested structures are merged; lists and maps are replaced.
pub fn merge<T: Structure + ToValue>(target: &mut T, update: &T) {
    *target = build(overlay(target.to_value(), update.to_value()));
}

fn overlay(base: Value, update: Value) -> Value {
    match (base, update) {
        (Value::Structure(mut members), Value::Structure(updates)) => {
            for (name, update) in updates {
                let old = position(&members, &name).map(|at| members.swap_remove(at).1);
                members.push((name, overlay(old.unwrap_or_default(), update)));
            }
            Value::Structure(members)
        }
        (_, update) => update,
    }
}

fn renamed(mut value: Value, renames: &[Rename]) -> Value {
    rename(&mut value, renames);
    value
}

fn rename(value: &mut Value, renames: &[Rename]) {
    match value {
        Value::List(items) => items.iter_mut().for_each(|item| rename(item, renames)),
        Value::Map(entries) => entries
            .iter_mut()
            .for_each(|(_, item)| rename(item, renames)),
        Value::Structure(members) => members.retain_mut(|(name, member)| {
            match renames.iter().find(|Rename(source, ..)| source == name) {
                Some(Rename(_, None, _)) => return false,
                Some(Rename(_, Some(target), inner)) => {
                    *name = (*target).into();
                    rename(member, inner);
                }
                None => {}
            }
            true
        }),
        _ => {}
    }
}
