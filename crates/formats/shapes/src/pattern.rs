//! A model's regular expression, compiled on first use.

use std::sync::OnceLock;

use regex::Regex;

/// A pattern that a whole string must match.
#[derive(Debug)]
pub struct Pattern {
    /// In Java's syntax, as errors quote it.
    pub text: &'static str,
    regex: &'static str,
    except: Option<&'static str>,
    compiled: OnceLock<Result<(Regex, Option<Regex>), regex::Error>>,
}

impl Pattern {
    /// Accepts strings that match `regex` and not `except`. The latter replaces lookaround, which has no linear-time
    /// implementation.
    pub const fn new(
        text: &'static str,
        regex: &'static str,
        except: Option<&'static str>,
    ) -> Self {
        Self {
            text,
            regex,
            except,
            compiled: OnceLock::new(),
        }
    }

    /// Why the pattern does not compile. A generated test checks every pattern.
    pub fn error(&self) -> Option<&regex::Error> {
        self.compiled().as_ref().err()
    }

    pub(crate) fn matches(&self, text: &str) -> bool {
        self.compiled().as_ref().is_ok_and(|(regex, except)| {
            regex.is_match(text) && !except.as_ref().is_some_and(|except| except.is_match(text))
        })
    }

    fn compiled(&self) -> &Result<(Regex, Option<Regex>), regex::Error> {
        #[expect(clippy::disallowed_methods, reason = "a pattern of AWS's model")]
        let compile = |source: &str| Regex::new(&format!("^(?s:{source})$"));
        self.compiled
            .get_or_init(|| Ok((compile(self.regex)?, self.except.map(compile).transpose()?)))
    }
}
