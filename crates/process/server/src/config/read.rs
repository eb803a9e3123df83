//! Reads the configuration file in common text encodings, and reports the location of errors.

use std::path::Path;

use levada_types::text_file;

use super::ConfigError;
use super::file::File;

/// Tables whose lines are not quoted in errors, because more people can read the log than the configuration.
const WITH_SECRETS: [&str; 3] = ["[delivery.mail", "[delivery.sms", "[root"];

pub(super) fn read(path: &Path) -> Result<File, ConfigError> {
    let shown = path.display().to_string();
    let unreadable = |error: String| ConfigError::Unreadable {
        path: shown.clone(),
        error,
    };
    let bytes = std::fs::read(path).map_err(|e| unreadable(e.to_string()))?;
    let text = text_file::text_of(bytes).map_err(|e| unreadable(e.to_string()))?;
    toml::from_str(&text).map_err(|e| ConfigError::Mistake {
        path: shown.clone(),
        error: told(&e, &text),
    })
}

/// Formats a parse error with its line, unless the line may contain a secret.
fn told(error: &toml::de::Error, text: &str) -> String {
    let shown = error.to_string().trim_end().to_owned();
    let Some(before) = error.span().and_then(|span| text.get(..span.start)) else {
        return shown;
    };
    let line_start = before.rfind('\n').map_or(0, |at| at + 1);
    let line = text[line_start..].lines().next().unwrap_or_default();
    if !is_among_secrets(before, line) {
        // Word processors and web pages replace quotes and spaces with these characters.
        let strange = line.chars().find(|c| "\u{a0}“”„‘’".contains(*c));
        return strange.map_or(shown.clone(), |strange| {
            format!(
                "{shown}\nthe line contains the Unicode character {strange:?}; replace it with an ASCII quote or space"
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

fn is_among_secrets(before: &str, line: &str) -> bool {
    let mut lines = before.lines().rev().map(str::trim_start);
    let table = lines.find(|line| line.starts_with('['));
    let in_table =
        table.is_some_and(|table| WITH_SECRETS.iter().any(|with| table.starts_with(with)));
    let words = ["password", "headers", "token", "secret"];
    in_table || words.iter().any(|word| line.contains(word))
}
