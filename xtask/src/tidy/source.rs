//! Separates the code that ships from tests and comments, for the rules that read Rust source.

/// Whether the path is a source file of a crate, and not one of its tests.
pub(super) fn is_production_file(path: &str) -> bool {
    let module = path
        .split_once("/src/")
        .and_then(|(_, inside)| inside.strip_suffix(".rs"));
    module.is_some_and(|module| !module.split('/').any(|name| name.ends_with("tests")))
}

/// The text before the inline test module, without comments. Line numbers are unchanged.
pub(super) fn production_code(text: &str) -> String {
    let mut test_modules = text.match_indices("#[cfg(test)]\nmod ");
    let inline = test_modules.find(|(at, prefix)| {
        text[at + prefix.len()..]
            .trim_start_matches(is_identifier)
            .starts_with(" {")
    });
    let lines = inline.map_or(text, |(at, _)| &text[..at]).lines();
    let code = lines.map(|line| line.split("//").next().unwrap_or(line));
    code.collect::<Vec<_>>().join("\n")
}

/// Whether the character can be part of an identifier.
pub(super) fn is_identifier(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}
