//! Extracts error messages from Flink's stack traces.

use std::fmt;

use crate::limits::PROBLEM_CHARS_MAX;

/// An error that Flink reported.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Problem {
    /// The message of the innermost cause.
    pub message: String,
    /// The 1-based line and column in the statement, if the error has a position.
    pub position: Option<(u32, u32)>,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some((line, column)) = self.position {
            write!(f, "line {line}, column {column}: ")?;
        }
        f.write_str(&self.message)
    }
}

/// Exception classes that can be innermost but whose messages are too brief on their own.
const SHORT: [&str; 4] = [
    "java.net.",
    "java.nio.",
    "java.util.concurrent.TimeoutException",
    "java.lang.InterruptedException",
];

/// Markers at which a message is truncated. They precede lists of expected tokens, supported options, or a table's
/// options, which can contain keys.
const REST: [&str; 3] = [
    "Was expecting one of:",
    "Supported options:",
    "Table options are:",
];

impl Problem {
    /// Parses a Java stack trace.
    pub(crate) fn from_stack_trace(trace: &str) -> Self {
        let causes = causes(trace);
        let position = causes.iter().rev().find_map(|(_, words)| position(words));
        let mut inner_causes = causes.iter().rev().filter(|(_, words)| !words.is_empty());
        let message = match inner_causes.next() {
            None => causes.last().map(|(class, _)| (*class).to_owned()),
            Some((class, words)) if SHORT.iter().any(|short| class.starts_with(short)) => {
                // Combine the failed operation with its cause.
                let tried = inner_causes.next().map(|(_, outer)| outer.clone());
                Some(match tried {
                    Some(outer) if outer.contains(words.as_str()) => outer,
                    Some(outer) => format!("{}: {words}", outer.trim_end_matches('.')),
                    None => words.clone(),
                })
            }
            Some((_, words)) => Some(words.clone()),
        };
        let mut message = message.unwrap_or_default();
        // Flink's S3 plugin contains Hadoop 3.3, which calls a method that Java 23 disabled.
        if message.starts_with("getSubject is ") {
            message.push_str(". Flink's S3 plugin does not run on this version of Java. Set JAVA_HOME to Java 17");
        }
        if let Some((line, column)) = position {
            message = message.replacen(&format!(" at line {line}, column {column}"), "", 1);
        }
        Self {
            message: message.chars().take(PROBLEM_CHARS_MAX).collect(),
            position,
        }
    }
}

/// The class and message of each exception in a trace, outermost first.
fn causes(trace: &str) -> Vec<(&str, String)> {
    let mut causes: Vec<(&str, String)> = Vec::new();
    let mut is_rest = false;
    // A gateway's trace may embed the trace of the cluster.
    let mut is_other = false;
    for line in trace.lines() {
        let bare = line.trim_start();
        let is_frame = line.starts_with(['\t', ' '])
            && (bare.starts_with("at ") || (bare.starts_with("... ") && bare.ends_with(" more")));
        let is_end = bare.starts_with("End of exception on server side>");
        if bare.ends_with("<Exception on server side:") {
            is_other = true;
            continue;
        }
        if is_frame || is_end || bare.is_empty() || bare.starts_with("Suppressed: ") {
            continue;
        }
        let begins = line.strip_prefix("Caused by: ");
        let begins = begins.or(std::mem::take(&mut is_other).then_some(line));
        is_rest &= begins.is_none();
        is_rest |= REST.iter().any(|rest| bare.starts_with(rest));
        if is_rest {
            continue;
        }
        if begins.is_none()
            && let Some((_, words)) = causes.last_mut()
        {
            // The message continues on this line.
            words.push(' ');
            words.push_str(bare.trim_end());
            continue;
        }
        let line = begins.unwrap_or(line);
        causes.push(match line.split_once(": ") {
            Some((class, words)) if is_class(class) => (class, words.trim().to_owned()),
            _ if is_class(line) => (line, String::new()),
            _ => ("", line.trim().to_owned()),
        });
    }
    // An exception that wraps another one repeats it with its class.
    for (_, words) in &mut causes {
        while let Some((class, rest)) = words.split_once(": ")
            && is_class(class)
        {
            *words = rest.to_owned();
        }
    }
    causes
}

/// Whether this is the name of an exception's class.
fn is_class(text: &str) -> bool {
    text.contains('.')
        && text
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'$' | b'_'))
}

/// Finds the first `line N, column N` in a message.
fn position(words: &str) -> Option<(u32, u32)> {
    words.match_indices("line ").find_map(|(at, found)| {
        let (line, rest) = number(&words[at + found.len()..])?;
        let (column, _) = number(rest.strip_prefix(", column ")?)?;
        Some((line, column))
    })
}

fn number(text: &str) -> Option<(u32, &str)> {
    let end = text.find(|c: char| !c.is_ascii_digit());
    let (digits, rest) = text.split_at(end.unwrap_or(text.len()));
    Some((digits.parse().ok()?, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_name_error_has_position() {
        let trace = "<Exception on server side:\norg.apache.flink.table.gateway.api.utils.SqlGatewayException: \
            org.apache.flink.table.gateway.api.utils.SqlGatewayException: Failed to fetchResults.\n\tat a.B.c(D.java:1)\n\
            Caused by: org.apache.flink.table.api.ValidationException: SQL validation failed. From line 2, column 8 to line 2, column 12: \
            Column 'sum' not found in any table\n\t... 7 more\n\
            Caused by: org.apache.calcite.sql.validate.SqlValidatorException: Column 'sum' not found in any table\n\t... 36 more\n\n\
            End of exception on server side>";
        let problem = Problem::from_stack_trace(trace);
        assert_eq!(
            problem.to_string(),
            "line 2, column 8: Column 'sum' not found in any table"
        );
    }

    #[test]
    fn expected_token_list_is_omitted() {
        let trace = "org.apache.flink.table.api.SqlParserException: SQL parse failed. Encountered \"d\" at line 2, column 6.\n\
            Was expecting one of:\n    <EOF> \n    \"EXCEPT\" ...\n    \n\tat a.B.c(D.java:1)";
        assert_eq!(
            Problem::from_stack_trace(trace).to_string(),
            "line 2, column 6: SQL parse failed. Encountered \"d\"."
        );
    }

    #[test]
    fn table_options_are_omitted() {
        let trace = "org.apache.flink.table.api.ValidationException: Unable to create a source for reading table 'orders'.\n\n\
            Table options are:\n\n'aws.credentials.basic.accesskeyid'='k'\n\t... 32 more\nCaused by: java.net.ConnectException: refused";
        assert_eq!(
            Problem::from_stack_trace(trace).to_string(),
            "Unable to create a source for reading table 'orders': refused"
        );
    }

    #[test]
    fn cluster_error_is_extracted_from_gateway_trace() {
        let trace = "<Exception on server side:\norg.apache.flink.table.gateway.service.utils.SqlExecutionException: Failed.\n\
            Caused by: org.apache.flink.runtime.rest.util.RestClientException: [Internal server error., <Exception on server side:\n\
            org.apache.flink.runtime.client.DuplicateJobSubmissionException: Job has already been submitted.\n\tat a.B.c(D.java:1)\n\n\
            End of exception on server side>]\n\t... 9 more\n\nEnd of exception on server side>";
        let problem = Problem::from_stack_trace(trace);
        assert_eq!(problem.message, "Job has already been submitted.");
    }

    #[test]
    fn message_without_trace_is_unchanged() {
        for words in ["Job 12 not found", "", "a: b"] {
            assert_eq!(Problem::from_stack_trace(words).to_string(), words);
        }
        let bare =
            Problem::from_stack_trace("java.lang.NullPointerException\n\tat a.B.c(D.java:1)");
        assert_eq!(bare.to_string(), "java.lang.NullPointerException");
    }

    #[test]
    fn s3_plugin_failure_names_a_supported_java() {
        let trace = "java.lang.UnsupportedOperationException: getSubject is not supported";
        assert!(
            Problem::from_stack_trace(trace)
                .message
                .ends_with("Set JAVA_HOME to Java 17")
        );
    }
}
