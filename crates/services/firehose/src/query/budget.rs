//! Limits the time and memory of one jq evaluation. Each byte that is allocated or processed costs one unit, and freed
//! memory is not refunded.

use std::cell::Cell;

use jaq_core::Exn;
use jaq_json::{Num, Val};

use crate::json;

/// A record's budget is the base plus a multiple of its size, up to the maximum.
const BASE_BUDGET_BYTES: usize = 4 << 20;
const BUDGET_PER_INPUT_BYTE: usize = 1_024;
const BUDGET_BYTES_MAX: usize = 128 << 20;
/// Maximum nesting depth of a computed value, because printing, comparing and dropping it are recursive.
const DEPTH_MAX: usize = 2 * json::DEPTH_MAX;
/// The cost of one evaluation step, and the size of an empty string or array.
pub(super) const STEP_COST: usize = 64;

pub(super) struct Budget(Cell<usize>);

pub(super) struct Exhausted;

impl From<Exhausted> for Exn<'_, Val> {
    fn from(_: Exhausted) -> Self {
        // Halt the query: unlike an error, a halt cannot be caught by jq's `try`.
        Self::halt(1)
    }
}

impl Budget {
    pub(super) fn for_input(input: &Val) -> Self {
        let size = Self(Cell::new(BUDGET_BYTES_MAX / BUDGET_PER_INPUT_BYTE)).charge_value(input);
        Self(Cell::new(size.map_or(BUDGET_BYTES_MAX, |size| {
            BUDGET_BYTES_MAX.min(BASE_BUDGET_BYTES + size * BUDGET_PER_INPUT_BYTE)
        })))
    }

    pub(super) fn charge(&self, cost: usize) -> Result<(), Exhausted> {
        let left = self.0.take().checked_sub(cost).ok_or(Exhausted)?;
        self.0.set(left);
        Ok(())
    }

    /// Charges and returns the size of a value, which bounds both its memory and its JSON text. Shared parts count each time.
    pub(super) fn charge_value(&self, value: &Val) -> Result<usize, Exhausted> {
        let before = self.0.get();
        self.charge_nested(value, DEPTH_MAX)?;
        Ok(before - self.0.get())
    }

    /// Charges for an operation that may combine every part of one value with every part of the other.
    pub(super) fn charge_product(&self, left: &Val, right: &Val) -> Result<(), Exhausted> {
        let product = self
            .charge_value(left)?
            .saturating_mul(self.charge_value(right)?);
        self.charge(product / size_of::<Val>())
    }

    fn charge_nested(&self, value: &Val, levels: usize) -> Result<(), Exhausted> {
        let levels = levels.checked_sub(1).ok_or(Exhausted)?;
        match value {
            Val::TStr(text) | Val::BStr(text) => {
                let escaped = text
                    .iter()
                    .filter(|byte| matches!(byte, ..0x20 | b'"' | b'\\' | 0x7f));
                self.charge(STEP_COST + text.len() + 5 * escaped.count())
            }
            Val::Arr(items) => {
                self.charge(STEP_COST)?;
                items
                    .iter()
                    .try_for_each(|item| self.charge_nested(item, levels))
            }
            Val::Obj(members) => {
                self.charge(2 * STEP_COST)?;
                members.iter().try_for_each(|(key, value)| {
                    self.charge_nested(key, levels)?;
                    self.charge_nested(value, levels)
                })
            }
            Val::Num(Num::BigInt(number)) => self.charge(STEP_COST + number.bits() as usize),
            _ => self.charge(size_of::<Val>()),
        }
    }
}
