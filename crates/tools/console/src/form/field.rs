//! The declaration of a form field, and the validation that needs no API call.

use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use crate::words;

/// The options of a select: value and label.
pub(crate) type Options = &'static [(&'static str, &'static str)];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// One line, without surrounding whitespace.
    Text,
    /// Any text. Line breaks become `\n`.
    Multiline,
    Json,
    Number {
        min: u64,
        max: u64,
        unit: &'static str,
    },
    /// `true` or `false`.
    Checkbox,
    Select(Options),
    /// A JSON array of [`Row`]. `noun` names one row, and `types` are the options of its type column.
    Rows {
        noun: &'static str,
        types: &'static [&'static str],
    },
    /// A file's content in Base64, which the page's script supplies.
    File {
        bytes_max: u64,
    },
    Hidden,
}

/// A message attribute, tag or environment variable.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) name: String,
    pub(crate) data_type: String,
    pub(crate) value: String,
}

/// A form field. A field that edits an AWS attribute has the attribute's name.
#[derive(Clone, Copy)]
pub(crate) struct Field {
    pub(crate) name: &'static str,
    pub(crate) label: &'static str,
    pub(crate) kind: Kind,
    pub(super) hint: &'static str,
    pub(super) initial: &'static str,
    pub(super) is_required: bool,
    pub(super) is_primary: bool,
    pub(super) keywords: &'static [&'static str],
    pub(super) condition: Option<(&'static str, &'static [&'static str])>,
}

impl Field {
    pub(crate) const fn new(name: &'static str, label: &'static str, kind: Kind) -> Self {
        let initial = match kind {
            Kind::Checkbox => "false",
            Kind::Select([(first, _), ..]) => *first,
            Kind::Rows { .. } => "[]",
            _ => "",
        };
        Self {
            name,
            label,
            kind,
            hint: "",
            initial,
            is_required: false,
            is_primary: false,
            keywords: &[],
            condition: None,
        }
    }

    pub(crate) const fn text(name: &'static str, label: &'static str) -> Self {
        Self::new(name, label, Kind::Text)
    }

    pub(crate) const fn json(name: &'static str, label: &'static str) -> Self {
        Self::new(name, label, Kind::Json)
    }

    pub(crate) const fn checkbox(name: &'static str, label: &'static str) -> Self {
        Self::new(name, label, Kind::Checkbox)
    }

    pub(crate) const fn select(name: &'static str, label: &'static str, options: Options) -> Self {
        Self::new(name, label, Kind::Select(options))
    }

    pub(crate) const fn number(
        name: &'static str,
        label: &'static str,
        min: u64,
        max: u64,
        unit: &'static str,
    ) -> Self {
        Self::new(name, label, Kind::Number { min, max, unit })
    }

    pub(crate) const fn hint(self, hint: &'static str) -> Self {
        Self { hint, ..self }
    }

    pub(crate) const fn initial(self, initial: &'static str) -> Self {
        Self { initial, ..self }
    }

    pub(crate) const fn required(self) -> Self {
        Self {
            is_required: true,
            ..self
        }
    }

    /// Makes the field required, and shows beside it the API's validation errors that match no other field.
    pub(crate) const fn primary(self) -> Self {
        Self {
            is_primary: true,
            ..self.required()
        }
    }

    /// The terms by which the API's error messages refer to this field, in addition to its name.
    pub(crate) const fn keywords(self, keywords: &'static [&'static str]) -> Self {
        Self { keywords, ..self }
    }

    /// Applies the field only if an earlier select has one of these values.
    pub(crate) const fn when(self, select: &'static str, values: &'static [&'static str]) -> Self {
        Self {
            condition: Some((select, values)),
            ..self
        }
    }

    /// Returns the error for an invalid value.
    pub(super) fn validate(&self, value: &str) -> Option<String> {
        match self.kind {
            Kind::Select(options) => options
                .iter()
                .all(|option| option.0 != value)
                .then(|| "Choose one of the options.".to_owned()),
            _ if value.is_empty() => self
                .is_required
                .then(|| "This field is required.".to_owned()),
            Kind::Json => serde_json::from_str::<IgnoredAny>(value)
                .err()
                .map(|error| format!("Invalid JSON: {error}.")),
            Kind::Number { min, max, .. }
                if !value
                    .parse::<u64>()
                    .is_ok_and(|number| (min..=max).contains(&number)) =>
            {
                Some(format!("Enter a whole number from {min} to {max}."))
            }
            Kind::Rows { noun, .. } => validate_rows(&decode_rows(value), noun),
            _ => None,
        }
    }

    /// The length of this field's longest keyword in a [`normalize`]d error message.
    pub(super) fn match_length(&self, message: &str) -> Option<usize> {
        let keywords = self
            .keywords
            .iter()
            .copied()
            .chain([self.name])
            .map(normalize);
        keywords
            .filter(|keyword| message.contains(keyword.as_str()))
            .map(|keyword| keyword.len())
            .max()
    }
}

/// Makes `FilterPolicy`, `filterPolicy` and "filter policy" equal.
pub(super) fn normalize(text: &str) -> String {
    text.chars()
        .filter(char::is_ascii_alphanumeric)
        .map(|c| c.to_ascii_lowercase())
        .collect()
}

/// Removes thousands separators from a number that is formatted as the console displays it. Other text is unchanged.
pub(super) fn without_separators(text: &str) -> String {
    let digits = text.replace(',', "");
    if digits
        .parse::<u64>()
        .is_ok_and(|number| words::count(number) == text)
    {
        digits
    } else {
        text.to_owned()
    }
}

pub(crate) fn encode_rows(rows: &[Row]) -> String {
    serde_json::to_string(rows).unwrap_or_default()
}

pub(crate) fn decode_rows(value: &str) -> Vec<Row> {
    serde_json::from_str(value).unwrap_or_default()
}

fn validate_rows(rows: &[Row], noun: &str) -> Option<String> {
    let mut names = std::collections::BTreeSet::new();
    let invalid = rows
        .iter()
        .find(|row| row.name.is_empty() || !names.insert(row.name.as_str()))?;
    Some(match invalid.name.as_str() {
        "" => format!("Enter a name for each {noun}."),
        name => format!(
            "The name “{}” is used more than once.",
            words::truncate_line(name, 100)
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_decimal_comma_is_not_a_thousands_separator() {
        assert_eq!(
            ["1,209,600", "1,5", "30"].map(without_separators),
            ["1209600", "1,5", "30"]
        );
    }

    #[test]
    fn numbers_must_be_whole_and_in_range() {
        let field = Field::number("n", "N", 1, 900, "seconds");
        for valid in ["", "1", "900"] {
            assert_eq!(field.validate(valid), None, "{valid}");
        }
        for invalid in [
            "0",
            "901",
            "-1",
            "1.5",
            "1,5",
            "ten",
            "99999999999999999999",
        ] {
            assert!(field.validate(invalid).is_some(), "{invalid}");
        }
        assert!(field.required().validate("").is_some());
    }

    #[test]
    fn rows_need_distinct_names() {
        let validate = |names: [&str; 2]| {
            validate_rows(
                &names.map(|name| Row {
                    name: name.to_owned(),
                    ..Row::default()
                }),
                "tag",
            )
        };
        assert_eq!(validate(["a", "b"]), None);
        assert!(validate(["a", "a"]).unwrap().contains("more than once"));
        assert!(validate(["a", ""]).unwrap().contains("Enter a name"));
    }

    #[test]
    fn the_more_specific_field_matches_better() {
        let message = normalize("Invalid parameter: filter policy scope");
        let length = |name| Field::text(name, "").match_length(&message);
        assert!(length("FilterPolicyScope") > length("FilterPolicy"));
        assert_eq!(length("Subject"), None);
    }
}
