//! A message attribute as a filter sees it.

/// A borrowed message attribute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FilterAttribute<'a> {
    /// Its name.
    pub name: &'a str,
    /// `String`, `String.Array`, `Number`, `Number.Array` or `Binary`, with an optional custom suffix.
    pub data_type: &'a str,
    /// The value as text. It is ignored for a binary attribute.
    pub value: &'a str,
}

/// How a value is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shape {
    Text,
    Number,
    /// A JSON array of strings, numbers, `true`, `false` and `null`.
    Array,
    /// Treated as absent, because SNS ignores it ("Filter policy constraints").
    Ignored,
}

impl FilterAttribute<'_> {
    pub(super) fn shape(&self) -> Shape {
        let mut labels = self.data_type.split('.');
        match (labels.next(), labels.next()) {
            (Some("String" | "Number"), Some("Array")) => Shape::Array,
            (Some("Number"), _) => Shape::Number,
            (Some("Binary"), _) => Shape::Ignored,
            _ => Shape::Text,
        }
    }
}
