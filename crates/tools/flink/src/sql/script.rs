//! Splits a script into statements, because Flink's gateway accepts one at a time.

use crate::problem::Problem;

/// A statement and its position in the script, for locating errors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Statement<'a> {
    /// The statement, without the semicolon and without comments before it.
    pub text: &'a str,
    /// The line that it begins in, from 1.
    pub line: u32,
    /// The column that it begins in, from 1.
    pub column: u32,
}

impl Statement<'_> {
    /// Translates the position of an error in this statement to its position in the script.
    pub fn locate(&self, problem: Problem) -> Problem {
        let position = problem.position.map(|(line, column)| match line {
            1 => (self.line, column + self.column - 1),
            line => (line + self.line - 1, column),
        });
        Problem {
            position,
            ..problem
        }
    }
}

/// Splits a script at semicolons; the last one is optional. Semicolons in strings, quoted names, comments and
/// `STATEMENT SET BEGIN ... END` do not split.
pub fn statements(script: &str) -> Vec<Statement<'_>> {
    let mut found = Vec::new();
    let mut rest = Scanner::new(script);
    while let Some(statement) = rest.statement() {
        found.push(statement);
    }
    found
}

struct Scanner<'a> {
    script: &'a str,
    at: usize,
    /// The offset up to which lines and columns have been counted.
    counted: usize,
    line: u32,
    column: u32,
}

/// A token of a script.
enum Token<'a> {
    Gap,
    End,
    Word(&'a str),
    Other,
}

impl<'a> Scanner<'a> {
    fn new(script: &'a str) -> Self {
        Self {
            script,
            at: 0,
            counted: 0,
            line: 1,
            column: 1,
        }
    }

    fn statement(&mut self) -> Option<Statement<'a>> {
        let mut begin = None;
        let mut last = self.at;
        let mut words = [""; 3];
        // The number of unclosed blocks: a statement set, and each `CASE` in it.
        let mut open = 0_u32;
        while self.at < self.script.len() {
            let before = self.at;
            match self.token() {
                Token::Gap => continue,
                Token::End if open > 0 => {}
                Token::End => match begin {
                    Some(_) => break,
                    None => continue,
                },
                Token::Word(word) => {
                    words = [words[1], words[2], word];
                    let is = |known: &str| word.eq_ignore_ascii_case(known);
                    let set = ["STATEMENT", "SET", "BEGIN"];
                    let opens = words
                        .iter()
                        .zip(set)
                        .all(|(w, s)| w.eq_ignore_ascii_case(s));
                    if opens || (open > 0 && is("CASE")) {
                        open += 1;
                    } else if is("END") {
                        open = open.saturating_sub(1);
                    }
                }
                Token::Other => {}
            }
            begin.get_or_insert(before);
            last = self.at;
        }
        let begin = begin?;
        self.count_to(begin);
        Some(Statement {
            text: &self.script[begin..last],
            line: self.line,
            column: self.column,
        })
    }

    fn count_to(&mut self, at: usize) {
        for c in self.script[self.counted..at].chars() {
            if c == '\n' {
                self.line += 1;
                self.column = 1;
            } else {
                self.column += 1;
            }
        }
        self.counted = at;
    }

    fn token(&mut self) -> Token<'a> {
        let rest = &self.script[self.at..];
        let up_to = |end: Option<usize>| end.unwrap_or(rest.len());
        let is_word = |c: char| c.is_alphanumeric() || c == '_';
        let first = rest.chars().next().unwrap_or(';');
        let (length, token) = match first {
            ';' => (1, Token::End),
            '\'' | '`' => {
                let end = rest[1..].find(first).map(|end| end + 2);
                (up_to(end), Token::Other)
            }
            _ if rest.starts_with("--") => (up_to(rest.find('\n')), Token::Gap),
            _ if rest.starts_with("/*") => {
                let end = rest[2..].find("*/").map(|end| end + 4);
                (up_to(end), Token::Gap)
            }
            _ if is_word(first) => {
                let length = up_to(rest.find(|c| !is_word(c)));
                (length, Token::Word(&rest[..length]))
            }
            _ if first.is_whitespace() => (first.len_utf8(), Token::Gap),
            _ => (first.len_utf8(), Token::Other),
        };
        self.at += length;
        token
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(script: &str) -> Vec<&str> {
        statements(script).iter().map(|s| s.text).collect()
    }

    #[test]
    fn only_top_level_semicolons_split_statements() {
        let script =
            "-- a; b\nSET 'a' = ';''x';\n\n  /* ; */ SELECT `;` -- it's\n FROM t ; ;\n-- end";
        assert_eq!(
            texts(script),
            ["SET 'a' = ';''x'", "SELECT `;` -- it's\n FROM t"]
        );
        assert_eq!(texts(" ; -- nothing"), [""; 0]);
        assert_eq!(texts("SELECT 'open"), ["SELECT 'open"]);
    }

    #[test]
    fn a_statement_set_is_one_statement() {
        let set = "EXECUTE STATEMENT SET BEGIN INSERT INTO a SELECT CASE WHEN b THEN 1 END; INSERT INTO b SELECT 1; END";
        assert_eq!(texts(&format!("{set}; SELECT 1")), [set, "SELECT 1"]);
    }

    #[test]
    fn error_position_is_translated_to_script() {
        let script = "SET 'a' = 'b';\n\n  SELECT x\n FROM t";
        let query = statements(script)[1];
        let at = |line, column| Problem {
            message: "no".to_owned(),
            position: Some((line, column)),
        };
        assert_eq!((query.line, query.column), (3, 3));
        assert_eq!(query.locate(at(1, 8)), at(3, 10));
        assert_eq!(query.locate(at(2, 2)), at(4, 2));
    }
}
