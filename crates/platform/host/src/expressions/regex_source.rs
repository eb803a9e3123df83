//! Prepares the source of a regular expression for compilation, and predicts the work of expanding its classes.

use std::convert::Infallible;

use regex_syntax::ast::{self, Ast, ClassSetBinaryOp, ClassSetItem, Flag, Flags};

/// The work of building or combining a class with hundreds of ranges.
const CLASS_COST: usize = 50_000;
/// The work of making a large class case-insensitive, which visits up to a million characters.
const FOLDING_COST: usize = 10_000_000;
/// A range with more characters makes a class large.
const SMALL_RANGE_MAX: u32 = 128;

/// On AWS, `\d`, `\w` and `\b` consider only ASCII characters. Their Unicode versions would also be far larger.
pub(super) fn with_ascii_classes(source: &str) -> String {
    let (mut result, mut characters) = (String::new(), source.chars());
    while let Some(character) = characters.next() {
        match (character == '\\').then(|| characters.next()).flatten() {
            Some('d') => result.push_str("[0-9]"),
            Some('D') => result.push_str("[^0-9]"),
            Some('w') => result.push_str("[[:word:]]"),
            Some('W') => result.push_str("[^[:word:]]"),
            Some(boundary @ ('b' | 'B' | '<' | '>')) => {
                result.push_str(&format!(r"(?-u:\{boundary})"))
            }
            escaped => {
                result.push(character);
                result.extend(escaped);
            }
        }
    }
    result
}

/// An upper bound of the work on large classes, which the compiler's size limit does not cover.
pub(super) fn class_cost(ast: &Ast) -> usize {
    let Ok(cost) = ast::visit(ast, Classes::default());
    cost
}

#[derive(Default)]
struct Classes {
    /// Whether the flag `i` has occurred.
    ignores_case: bool,
    /// Whether the current outermost brackets contain a large class so far.
    is_large: bool,
    cost: usize,
}

impl Classes {
    fn record_flags(&mut self, flags: Option<&Flags>) {
        self.ignores_case |=
            flags.and_then(|flags| flags.flag_state(Flag::CaseInsensitive)) == Some(true);
    }

    fn count_operation(&mut self) {
        if self.is_large {
            self.cost += if self.ignores_case {
                FOLDING_COST
            } else {
                CLASS_COST
            };
        }
    }
}

impl ast::Visitor for Classes {
    type Output = usize;
    type Err = Infallible;

    fn finish(self) -> Result<usize, Infallible> {
        Ok(self.cost)
    }

    fn visit_pre(&mut self, ast: &Ast) -> Result<(), Infallible> {
        self.is_large = matches!(ast, Ast::ClassUnicode(_));
        match ast {
            Ast::Flags(set) => self.record_flags(Some(&set.flags)),
            Ast::Group(group) => self.record_flags(group.flags()),
            _ => {}
        }
        Ok(())
    }

    fn visit_post(&mut self, ast: &Ast) -> Result<(), Infallible> {
        if matches!(ast, Ast::ClassUnicode(_) | Ast::ClassBracketed(_)) {
            self.count_operation();
        }
        Ok(())
    }

    fn visit_class_set_item_post(&mut self, item: &ClassSetItem) -> Result<(), Infallible> {
        self.is_large |= match item {
            ClassSetItem::Unicode(_) => true,
            ClassSetItem::Range(range) => {
                u32::from(range.end.c).abs_diff(range.start.c.into()) > SMALL_RANGE_MAX
            }
            ClassSetItem::Ascii(class) => class.negated,
            ClassSetItem::Perl(class) => class.negated,
            ClassSetItem::Bracketed(class) => class.negated,
            _ => false,
        };
        if matches!(item, ClassSetItem::Unicode(_) | ClassSetItem::Bracketed(_)) {
            self.count_operation();
        }
        Ok(())
    }

    fn visit_class_set_binary_op_post(&mut self, _: &ClassSetBinaryOp) -> Result<(), Infallible> {
        self.count_operation();
        Ok(())
    }
}
