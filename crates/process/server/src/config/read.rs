//! Reads the configuration file, and reports the location of errors.

use std::path::Path;

use levada_types::read_text;

use super::ConfigError;
use super::file::File;

/// Tables whose lines are not quoted in errors, because more people can read the log than the configuration.
const SECRET_TABLES: [&str; 3] = ["[delivery.mail", "[delivery.sms", "[root"];

pub(super) fn read(path: &Path) -> Result<File, ConfigError> {
    let formatted = path.display().to_string();
    let text = read_text(path).map_err(|error| ConfigError::Unreadable {
        path: formatted.clone(),
        error: error.to_string(),
    })?;
    toml::from_str(&text).map_err(|e| ConfigError::InvalidFile {
        path: formatted.clone(),
        error: format_error(&e, &text),
    })
}

/// Formats a parse error with its line, unless the line may contain a secret.
fn format_error(error: &toml::de::Error, text: &str) -> String {
    let formatted = error.to_string().trim_end().to_owned();
    let Some(before) = error.span().and_then(|span| text.get(..span.start)) else {
        return formatted;
    };
    let line_start = before.rfind('\n').map_or(0, |at| at + 1);
    let line = text[line_start..].lines().next().unwrap_or_default();
    if !may_contain_secret(before, line) {
        // Word processors and web pages replace quotes and spaces with these characters.
        let lookalike = line.chars().find(|c| "\u{a0}“”„‘’".contains(*c));
        return lookalike.map_or(formatted.clone(), |lookalike| {
            format!(
                "{formatted}\nthe line contains the Unicode character {lookalike:?}; replace it with an ASCII quote or space"
            )
        });
    }
    let message = error.message();
    // "invalid type: integer `1234`, expected a string": the value may be the secret.
    let is_of_value = message.starts_with("invalid type") || message.starts_with("invalid value");
    let expected = message.rfind("expected").filter(|_| is_of_value);
    format!(
        "line {} (not shown because it may contain a secret): {}",
        1 + before.matches('\n').count(),
        &message[expected.unwrap_or(0)..]
    )
}

fn may_contain_secret(before: &str, line: &str) -> bool {
    let mut lines = before.lines().rev().map(str::trim_start);
    let table = lines.find(|line| line.starts_with('['));
    let in_table =
        table.is_some_and(|table| SECRET_TABLES.iter().any(|with| table.starts_with(with)));
    let words = ["password", "headers", "token", "secret"];
    in_table || words.iter().any(|word| line.contains(word))
}
