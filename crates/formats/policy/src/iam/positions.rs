//! Locates statements in a policy's text, so that the policy simulator can report which ones matched.

/// A position between two characters. Lines and columns start at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TextPosition {
    /// The line.
    pub line: u32,
    /// The column, in characters.
    pub column: u32,
}

/// The start and end of each statement in a valid policy. As on AWS, a statement starts directly after the preceding
/// bracket, comma or colon.
pub fn statement_positions(document: &str) -> Vec<(TextPosition, TextPosition)> {
    let mut positions = Vec::new();
    let mut position = TextPosition { line: 1, column: 1 };
    let mut opened: Vec<char> = Vec::new();
    let (mut is_text, mut is_escaped) = (false, false);
    let mut behind_last = position;
    let mut current = None;
    for character in document.chars() {
        match character {
            '\n' => (position.line, position.column) = (position.line + 1, 1),
            _ => position.column += 1,
        }
        if is_text {
            is_text = is_escaped || character != '"';
            is_escaped = character == '\\' && !is_escaped;
            continue;
        }
        match character {
            '"' => is_text = true,
            '{' | '[' => {
                // A statement is an object directly inside the policy object, or inside a list there.
                if character == '{' && matches!(opened[..], ['{'] | ['{', '[']) {
                    current = Some((behind_last, opened.len()));
                }
                opened.push(character);
                behind_last = position;
            }
            '}' | ']' => {
                opened.pop();
                if let Some((start, _)) = current.take_if(|(_, depth)| *depth == opened.len()) {
                    positions.push((start, position));
                }
            }
            ',' | ':' => behind_last = position,
            _ => {}
        }
    }
    positions
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(document: &str) -> Vec<[u32; 4]> {
        let numbers = |(start, end): (TextPosition, TextPosition)| {
            [start.line, start.column, end.line, end.column]
        };
        statement_positions(document)
            .into_iter()
            .map(numbers)
            .collect()
    }

    #[test]
    fn statement_positions_match_the_source_text() {
        let one = r#"{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "a:}{", "Resource": "\"}"}]}"#;
        assert_eq!(of(one), [[1, 41, 1, 97]]);
        let lines = "{\n    \"Version\": \"2012-10-17\",\n    \"Statement\": [\n        {\n            \"Condition\": {\"Bool\": {}}\n        },{}\n    ]\n}";
        assert_eq!(of(lines), [[3, 19, 6, 10], [6, 11, 6, 13]]);
        assert_eq!(of(r#"{"Statement":{"a":[{}]}}"#), [[1, 14, 1, 24]]);
        assert_eq!(of("}]"), Vec::<[u32; 4]>::new());
    }
}
