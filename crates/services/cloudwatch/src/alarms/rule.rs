//! Parses and evaluates the rule of a composite alarm.
//!
//! ```text
//! rule   = all { "OR" all }
//! all    = term { "AND" term }
//! term   = { "NOT" } ( "(" rule ")" | "TRUE" | "FALSE" | state "(" alarm ")" | quorum )
//! quorum = "AT_LEAST" "(" number [ "%" ] "," [ "NOT" ] state "," "(" alarm { "," alarm } ")" ")"
//! ```
//!
//! Keywords are case-insensitive. An alarm is a name or an ARN, with or without quotes.

use std::collections::BTreeSet;

use crate::shapes::StateValue;

/// AWS's limit of distinct alarms in a rule.
const CHILDREN_MAX: usize = 100;
/// AWS's limit of alarms, constants and parentheses in a rule.
const ELEMENTS_MAX: usize = 500;
/// Maximum nesting depth of a rule, which bounds recursion. It allows one level for each child.
const DEPTH_MAX: usize = 128;

/// A parsed `AlarmRule`.
#[derive(Debug)]
pub struct Rule {
    root: Node,
    /// Alarm names, in the order of their first use.
    pub(crate) children: Vec<String>,
}

#[derive(Debug)]
enum Node {
    Constant(bool),
    /// Whether the child with this index is in a state.
    Is(usize, StateValue),
    Not(Box<Node>),
    /// True if at least this many operands are true. It also represents `AND` and `OR`.
    AtLeast(usize, Vec<Node>),
}

impl Rule {
    /// Parses a rule. An ARN that starts with `arn_prefix` is reduced to its alarm's name.
    ///
    /// # Errors
    /// The syntax is invalid, or the rule exceeds a limit.
    pub fn parse(text: &str, arn_prefix: &str) -> Result<Self, String> {
        let mut parser = Parser {
            rest: text.trim_start(),
            arn_prefix,
            children: Vec::new(),
            elements: 0,
        };
        let problem = match parser.rule(0) {
            Ok(root) if parser.rest.is_empty() => {
                let children = parser.children;
                return Ok(Self { root, children });
            }
            Ok(_) => "expected AND, OR or the end of the rule".to_owned(),
            Err(problem) => problem,
        };
        let position = text.chars().count() - parser.rest.chars().count() + 1;
        Err(format!(
            "Error in AlarmRule at character {position}: {problem}."
        ))
    }

    /// Whether the rule is true. `states` has one entry for each of [`Self::children`].
    pub(crate) fn evaluate(&self, states: &[StateValue]) -> bool {
        self.root.evaluate(states)
    }
}

impl Node {
    fn evaluate(&self, states: &[StateValue]) -> bool {
        match self {
            Self::Constant(value) => *value,
            Self::Is(child, state) => states.get(*child) == Some(state),
            Self::Not(operand) => !operand.evaluate(states),
            Self::AtLeast(count, nodes) => {
                nodes.iter().filter(|node| node.evaluate(states)).count() >= *count
            }
        }
    }

    fn negated_if(self, is_negated: bool) -> Self {
        if is_negated {
            Self::Not(Box::new(self))
        } else {
            self
        }
    }
}

struct Parser<'a> {
    rest: &'a str,
    arn_prefix: &'a str,
    children: Vec<String>,
    elements: usize,
}

impl<'a> Parser<'a> {
    /// The next word, number or other character.
    fn peek(&self) -> &'a str {
        let end = self
            .rest
            .find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let end = end.unwrap_or(self.rest.len()).max(1);
        &self.rest[..self.rest.ceil_char_boundary(end)]
    }

    fn advance(&mut self, bytes: usize) {
        self.rest = self.rest[bytes..].trim_start();
    }

    fn accept(&mut self, token: &str) -> bool {
        let is_next = self.peek().eq_ignore_ascii_case(token);
        if is_next {
            self.advance(token.len());
        }
        is_next
    }

    fn expect(&mut self, token: &str) -> Result<(), String> {
        if self.accept(token) {
            Ok(())
        } else {
            Err(format!("expected '{token}'"))
        }
    }

    fn count_element(&mut self) -> Result<(), String> {
        self.elements += 1;
        if self.elements > ELEMENTS_MAX {
            return Err(format!("a rule can have at most {ELEMENTS_MAX} elements"));
        }
        Ok(())
    }

    fn rule(&mut self, depth: usize) -> Result<Node, String> {
        if depth > DEPTH_MAX {
            return Err(format!("a rule can be nested at most {DEPTH_MAX} levels"));
        }
        let mut alternatives = Vec::new();
        while alternatives.is_empty() || self.accept("OR") {
            let mut terms = Vec::new();
            while terms.is_empty() || self.accept("AND") {
                terms.push(self.term(depth)?);
            }
            alternatives.push(Node::AtLeast(terms.len(), terms));
        }
        Ok(Node::AtLeast(1, alternatives))
    }

    fn term(&mut self, depth: usize) -> Result<Node, String> {
        self.count_element()?;
        let mut is_negated = false;
        while self.accept("NOT") {
            is_negated = !is_negated;
        }
        let node = if self.accept("(") {
            let inner = self.rule(depth + 1)?;
            self.expect(")")?;
            inner
        } else if self.accept("TRUE") {
            Node::Constant(true)
        } else if self.accept("FALSE") {
            Node::Constant(false)
        } else if self.accept("AT_LEAST") {
            self.quorum()?
        } else {
            let state = self.state()?;
            self.expect("(")?;
            let child = self.alarm(&[')'])?;
            self.expect(")")?;
            Node::Is(child, state)
        };
        Ok(node.negated_if(is_negated))
    }

    fn quorum(&mut self) -> Result<Node, String> {
        self.expect("(")?;
        let number: u16 = self.peek().parse().map_err(|_| "expected a count")?;
        self.advance(self.peek().len());
        let is_percentage = self.accept("%");
        self.expect(",")?;
        let (is_negated, state) = (self.accept("NOT"), self.state()?);
        self.expect(",")?;
        self.expect("(")?;
        let mut children = BTreeSet::new();
        while children.is_empty() || self.accept(",") {
            self.count_element()?;
            children.insert(self.alarm(&[',', ')'])?);
        }
        self.expect(")")?;
        self.expect(")")?;
        let (mut count, total) = (usize::from(number), children.len());
        if is_percentage {
            count = (count * total).div_ceil(100);
        }
        if !(1..=total).contains(&count) {
            return Err(format!(
                "the AT_LEAST threshold must be from 1 to {total} alarms"
            ));
        }
        let test = |child| Node::Is(child, state).negated_if(is_negated);
        Ok(Node::AtLeast(
            count,
            children.into_iter().map(test).collect(),
        ))
    }

    fn state(&mut self) -> Result<StateValue, String> {
        let mut states = StateValue::ALL.iter().copied();
        let state = states.find(|state| self.accept(state.name()));
        Ok(state.ok_or("expected ALARM, OK or INSUFFICIENT_DATA")?)
    }

    /// Parses a reference and returns the child's index. Without quotes, it ends before one of `delimiters`.
    fn alarm(&mut self, delimiters: &[char]) -> Result<usize, String> {
        let reference = if self.rest.starts_with('"') {
            self.quoted()?
        } else {
            let text = self.rest.split(delimiters).next().unwrap_or_default();
            self.advance(text.len());
            text.trim_end().to_owned()
        };
        let name = reference
            .strip_prefix(self.arn_prefix)
            .unwrap_or(&reference);
        if name.is_empty() {
            return Err("expected an alarm name or ARN".to_owned());
        }
        if let Some(index) = self.children.iter().position(|child| child == name) {
            return Ok(index);
        }
        if self.children.len() == CHILDREN_MAX {
            return Err(format!("a rule can have at most {CHILDREN_MAX} alarms"));
        }
        self.children.push(name.to_owned());
        Ok(self.children.len() - 1)
    }

    /// A backslash escapes a quote or another backslash.
    fn quoted(&mut self) -> Result<String, String> {
        let (mut text, mut chars) = (String::new(), self.rest[1..].chars());
        loop {
            match chars.next().ok_or("unterminated string")? {
                '"' => break,
                '\\' if chars.as_str().starts_with(['"', '\\']) => text.extend(chars.next()),
                other => text.push(other),
            }
        }
        self.rest = chars.as_str().trim_start();
        Ok(text)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::select;
    use proptest::test_runner::RngSeed;

    use super::*;

    /// Evaluates a rule whose alarms are named after their states.
    fn evaluate(text: &str) -> Result<bool, String> {
        let rule = Rule::parse(text, "arn:")?;
        let state = |name: &String| StateValue::from_name(name).unwrap_or_default();
        Ok(rule.evaluate(&Vec::from_iter(rule.children.iter().map(state))))
    }

    #[test]
    fn names_may_be_quoted_escaped_or_arns() {
        let text = r#"ok( a b ) or OK("arn:a b") OR OK("x) \"é\" \d")"#;
        let rule = Rule::parse(text, "arn:").unwrap();
        assert_eq!(rule.children, ["a b", r#"x) "é" \d"#]);
    }

    #[test]
    fn at_least_rounds_a_percentage_of_alarms_up() {
        for (test, expected) in [
            ("2,OK", true),
            ("3,OK", false),
            ("66%,OK", true),
            ("67%,OK", false),
            ("2,NOT OK", false),
        ] {
            let text = format!("AT_LEAST({test}, (a, \"b\", ALARM))");
            assert_eq!(evaluate(&text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn rule_is_accepted_at_each_size_limit_and_rejected_above_it() {
        let check = |limit: usize, rule: fn(usize) -> String| {
            assert_eq!(evaluate(&rule(limit)), Ok(true));
            let error = evaluate(&rule(limit + 1)).unwrap_err();
            assert!(error.contains(&format!("at most {limit}")), "{error}");
        };
        check(DEPTH_MAX, |n| "(".repeat(n) + "TRUE" + &")".repeat(n));
        check(ELEMENTS_MAX, |n| vec!["TRUE"; n].join(" AND "));
        check(CHILDREN_MAX, |n| {
            Vec::from_iter((0..n).map(|n| format!("OK(a{n})"))).join(" OR ")
        });
    }

    /// A rule with its expected value.
    fn any_rule() -> impl Strategy<Value = (String, bool)> {
        let names = || select(StateValue::NAMES);
        let leaf = prop_oneof![
            any::<bool>().prop_map(|value| (value.to_string(), value)),
            (names(), names()).prop_map(|(a, b)| (format!("{a}({b})"), a == b)),
            (names(), names()).prop_map(|(a, b)| (format!("{a} (\"arn:{b}\")"), a == b)),
        ];
        leaf.prop_recursive(4, 60, 3, |inner| {
            (0..3, prop::array::uniform3(inner)).prop_map(|(form, [(a, x), (b, y), (c, z)])| {
                match form {
                    0 => (format!("({a} OR {b} AND {c})"), x || y && z),
                    1 => (format!("(NOT {a} AND {b}\nOR {c})"), !x && y || z),
                    _ => (format!("NOT {a}"), !x),
                }
            })
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn rules_follow_boolean_precedence((text, expected) in any_rule()) {
            prop_assert_eq!(evaluate(&text), Ok(expected));
        }

        #[test]
        fn truncated_rules_are_rejected((text, _) in any_rule(), cut: prop::sample::Index, junk in "[é\"\\\\(,%]{0,3}") {
            let truncated = format!("{}{junk}", &text[..cut.index(text.len())]);
            prop_assert!(evaluate(&truncated).is_err());
        }
    }
}
