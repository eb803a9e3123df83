//! Reads the queues of an ElasticMQ configuration, or of the file in which ElasticMQ keeps the queues that were created
//! at run time. Keys may have the spelling of version 1 or of version 2. As in ElasticMQ, durations are whole seconds,
//! and a number without a unit is milliseconds.

use levada_types::QueueName;
use serde_json::json;

use super::definitions::{ArnScope, Definitions, Queue, StringMap};
use super::hocon::{self, Found, Members, Problem, Value};
use super::settings::{SETTINGS, Setting, Unit};

/// Maximum size of a configuration file.
pub(super) const FILE_BYTES_MAX: u64 = 1024 * 1024;
/// The ARN prefix of a file's queues, until their real region and account are known.
const PLACEHOLDER_ARN_PREFIX: &str = "arn:aws:sqs:elasticmq:000000000000:";
/// The upper limit of `maxReceiveCount`.
const RECEIVE_COUNT_MAX: u64 = 1_000;
/// ElasticMQ's default configurations. Its documentation says to include them in every file; they define no queues.
const ELASTICMQ_DEFAULTS: [&str; 2] = [
    "classpath(\"application.conf\")",
    "classpath(\"application\")",
];

/// Collects the notes about a file, and the references that are resolved once all queues are known.
struct Reader {
    /// Each note with its line number.
    notes: Vec<(usize, String)>,
    dead_letter_targets: Vec<DeadLetterTarget>,
}

/// The dead-letter queue of a queue, as the file names it.
struct DeadLetterTarget {
    line: usize,
    queue: String,
    target: String,
    receives_max: u64,
}

/// Reads a file's text.
pub(super) fn read(
    text: &str,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Result<Definitions, String> {
    // Old editors on the Mac end lines by a carriage return alone.
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    read_text(&text, variable).map_err(|problem| problem.to_string())
}

fn read_text(
    text: &str,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Result<Definitions, Problem> {
    let document = hocon::read(text, variable)?;
    for (line, what) in document.includes {
        if !ELASTICMQ_DEFAULTS.contains(&what.as_str()) {
            return reject(
                line,
                format!(
                    "include {what} is not supported; replace the line with the included file's \
                     content, or remove it and import that file separately"
                ),
            );
        }
    }
    let mut reader = Reader {
        notes: Vec::new(),
        dead_letter_targets: Vec::new(),
    };
    let mut queues = Vec::new();
    for (key, found) in &document.root {
        match (key.as_str(), &found.value) {
            ("queues", Value::Object(members)) => {
                for (name, found) in members {
                    queues.push(reader.queue(name, found)?);
                }
            }
            ("queues", Value::Null) => {}
            ("queues", _) => {
                return reject(
                    found.line,
                    "`queues` must be an object, such as queues { orders {} }",
                );
            }
            _ => reader.server_setting(key, found),
        }
    }
    if !document.root.contains_key("queues") {
        return reject(
            1,
            "no queues { ... } section found; check that the file is an ElasticMQ configuration",
        );
    }
    reader.set_redrive_policies(&mut queues);
    reader.notes.sort();
    Ok(Definitions {
        queues,
        notes: reader.notes.into_iter().map(|(_, note)| note).collect(),
        ..Definitions::default()
    })
}

fn reject<T>(line: usize, why: impl Into<String>) -> Result<T, Problem> {
    let why = why.into();
    Err(Problem { line, why })
}

impl Reader {
    fn add_note(&mut self, line: usize, said: &str) {
        self.notes.push((line, format!("line {line}: {said}")));
    }

    /// Sets the redrive policies, once the names of all queues are known: the file may name a FIFO queue without
    /// `.fifo`.
    fn set_redrive_policies(&mut self, queues: &mut [Queue]) {
        let names: Vec<String> = queues.iter().map(|queue| queue.name.clone()).collect();
        for DeadLetterTarget {
            line,
            queue,
            mut target,
            receives_max,
        } in std::mem::take(&mut self.dead_letter_targets)
        {
            let fifo = format!("{target}.fifo");
            if !names.contains(&target) && names.contains(&fifo) {
                target = fifo;
            } else if !names.contains(&target) {
                self.add_note(
                    line,
                    &format!(
                        "{target}, the dead-letter queue of {queue}, is not defined in this file; \
                     add {target} {{}} unless the queue already exists"
                    ),
                );
            }
            let policy = json!({ "deadLetterTargetArn": format!("{PLACEHOLDER_ARN_PREFIX}{target}"), "maxReceiveCount": receives_max });
            for named in queues.iter_mut().filter(|named| named.name == queue) {
                named
                    .attributes
                    .insert("RedrivePolicy".to_owned(), policy.to_string());
            }
        }
    }

    /// Adds a note for a server setting, which is not imported.
    fn server_setting(&mut self, key: &str, found: &Found) {
        let said = match key {
            "auto-create-queues" => {
                "Levada does not create queues on first use; list the queues that you need under \
                 `queues`"
            }
            "queues-storage" => {
                "to include the queues that were created at runtime, also import the file that \
                 this setting points to"
            }
            "messages-storage" | "message-persistence" => {
                "stored messages are not migrated, and Levada always stores messages on disk"
            }
            "aws" => "select the region and account with --region and --access-key",
            _ => "the setting applies only to the ElasticMQ server",
        };
        self.add_note(found.line, &format!("{key} is not imported: {said}"));
    }

    fn queue(&mut self, name: &str, found: &Found) -> Result<Queue, Problem> {
        let line = found.line;
        let members = match &found.value {
            Value::Object(members) => members,
            _ => {
                return reject(
                    line,
                    format!("queue {name} must be an object, such as {name} {{}}"),
                );
            }
        };
        let mut left = members.clone();
        left.retain(|_, found| found.value != Value::Null);
        let mut attributes = StringMap::new();
        for setting in &SETTINGS {
            if let Some(value) = self.number(name, &mut left, setting)? {
                attributes.insert(setting.attribute.to_owned(), value);
            }
        }
        let is_fifo =
            flag(name, &mut left, ["fifo", "fifo"])? == Some(true) || name.ends_with(".fifo");
        let is_by_content = flag(
            name,
            &mut left,
            ["contentBasedDeduplication", "content-based-deduplication"],
        )?;
        let mut full_name = name.to_owned();
        if is_fifo {
            if !name.ends_with(".fifo") {
                full_name.push_str(".fifo");
            }
            attributes.insert("FifoQueue".to_owned(), "true".to_owned());
            if let Some(is_by_content) = is_by_content {
                attributes.insert(
                    "ContentBasedDeduplication".to_owned(),
                    is_by_content.to_string(),
                );
            }
        } else if is_by_content == Some(true) {
            self.add_note(
                line,
                &format!(
                    "contentBasedDeduplication of {name} is not imported: it applies only to FIFO \
                 queues"
                ),
            );
        }
        if full_name.parse::<QueueName>().is_err() {
            return reject(
                line,
                format!(
                    "{full_name:?} is not a valid queue name: use up to 80 letters, digits, - \
                     and _"
                ),
            );
        }
        if let Some(found) = either(&mut left, ["deadLettersQueue", "dead-letters-queue"]) {
            self.dead_letter_targets
                .push(parse_dead_letter_target(&full_name, &found)?);
        }
        let tags = left
            .remove("tags")
            .map(|found| tags(name, &found))
            .transpose()?;
        self.without_counterpart(name, left);
        Ok(Queue {
            name: full_name,
            arn_scope: ArnScope::of(PLACEHOLDER_ARN_PREFIX),
            attributes,
            tags: tags.unwrap_or_default(),
        })
    }

    /// Adds notes for the queue settings that have no counterpart in Levada.
    fn without_counterpart(&mut self, name: &str, left: Members) {
        for (key, found) in left {
            let said = match key.as_str() {
                "copyTo" | "copy-to" => {
                    "queues cannot copy messages; subscribe both queues to an SNS topic with raw \
                     message delivery, and publish to the topic"
                }
                "moveTo" | "move-to" => {
                    "queues cannot forward messages; send directly to the destination queue"
                }
                _ => {
                    "unknown ElasticMQ queue setting; check its spelling, and quote queue names \
                     that contain a dot"
                }
            };
            self.add_note(
                found.line,
                &format!("{key} of {name} is not imported: {said}"),
            );
        }
    }

    /// A duration in seconds or a size in bytes.
    fn number(
        &mut self,
        queue: &str,
        members: &mut Members,
        setting: &Setting,
    ) -> Result<Option<String>, Problem> {
        let Some(found) = either(members, setting.names) else {
            return Ok(None);
        };
        let (name, unit, line) = (setting.names[0], setting.unit, found.line);
        let text = text(&found).unwrap_or_default();
        let Some(amount) = unit.amount(text) else {
            let example = unit.example();
            return reject(
                line,
                format!("{name} of {queue} is {text:?}; expected a value such as {example}"),
            );
        };
        let whole = amount.trunc();
        if unit == Unit::Time && whole != amount {
            self.add_note(
                line,
                &format!(
                    "{name} of {queue} is {text}, which is {whole} whole seconds; as in \
                     ElasticMQ, a number without a unit means milliseconds, and fractions of a \
                     second are dropped"
                ),
            );
        }
        let (least, most) = (setting.least, setting.most);
        if whole < least as f64 || whole > most as f64 {
            let unit = unit.name();
            return reject(
                line,
                format!("{name} of {queue} is {text}, but must be from {least} to {most} {unit}"),
            );
        }
        Ok(Some(whole.to_string()))
    }
}

/// Removes a value by either of its names. As in ElasticMQ, the older name has precedence.
fn either(members: &mut Members, names: [&str; 2]) -> Option<Found> {
    let found = names.map(|name| members.remove(name));
    found.into_iter().flatten().next()
}

fn text(found: &Found) -> Option<&str> {
    match &found.value {
        Value::Text(text) => Some(text.trim()),
        _ => None,
    }
}

fn flag(queue: &str, members: &mut Members, names: [&str; 2]) -> Result<Option<bool>, Problem> {
    let Some(found) = either(members, names) else {
        return Ok(None);
    };
    match text(&found) {
        Some("true" | "yes" | "on") => Ok(Some(true)),
        Some("false" | "no" | "off") => Ok(Some(false)),
        None if names[0] == "fifo" => reject(
            found.line,
            format!(
                "{queue}.fifo is parsed as a nested key; put a queue name with a dot in quotes: \
                 \"{queue}.fifo\""
            ),
        ),
        _ => reject(
            found.line,
            format!("{} of {queue} must be true or false", names[0]),
        ),
    }
}

fn parse_dead_letter_target(queue: &str, found: &Found) -> Result<DeadLetterTarget, Problem> {
    let Value::Object(members) = &found.value else {
        return reject(
            found.line,
            format!(
                "deadLettersQueue of {queue} must be an object, such as {{ name = dead, \
                 maxReceiveCount = 3 }}"
            ),
        );
    };
    let mut members = members.clone();
    let Some(name) = members.remove("name") else {
        return reject(
            found.line,
            format!("deadLettersQueue of {queue} has no name"),
        );
    };
    let name = text(&name).unwrap_or_default().to_owned();
    let Some(count) = either(&mut members, ["maxReceiveCount", "max-receive-count"]) else {
        return reject(
            found.line,
            format!("deadLettersQueue of {queue} has no maxReceiveCount"),
        );
    };
    let number = text(&count).and_then(|text| text.parse::<u64>().ok());
    let Some(number) = number.filter(|number| (1..=RECEIVE_COUNT_MAX).contains(number)) else {
        return reject(
            count.line,
            format!("maxReceiveCount of {queue} must be a number from 1 to {RECEIVE_COUNT_MAX}"),
        );
    };
    if let Some((key, found)) = members.first_key_value() {
        return reject(
            found.line,
            format!("deadLettersQueue of {queue} has the unknown setting {key}"),
        );
    }
    Ok(DeadLetterTarget {
        line: found.line,
        queue: queue.to_owned(),
        target: name,
        receives_max: number,
    })
}

/// Reads tags. A key with dots but without quotes is an object within an object in HOCON; here it is one key.
fn tags(queue: &str, found: &Found) -> Result<StringMap, Problem> {
    fn add(prefix: &str, members: &Members, tags: &mut StringMap) -> Result<(), usize> {
        for (key, found) in members {
            let key = format!("{prefix}{key}");
            match &found.value {
                Value::Text(text) => drop(tags.insert(key, text.clone())),
                Value::Object(members) => add(&format!("{key}."), members, tags)?,
                Value::Null => {}
                Value::List(_) => return Err(found.line),
            }
        }
        Ok(())
    }
    let mut tags = StringMap::new();
    let added = match &found.value {
        Value::Object(members) => add("", members, &mut tags),
        _ => Err(found.line),
    };
    match added {
        Ok(()) => Ok(tags),
        Err(line) => reject(
            line,
            format!(
                "tags of {queue} must be an object with string values, such as {{ team = shop }}"
            ),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(text: &str) -> Result<Definitions, String> {
        read(text, &|_| None)
    }

    fn attributes(queue: &Queue) -> Vec<(&str, &str)> {
        let attributes = queue.attributes.iter();
        attributes
            .map(|(name, value)| (name.as_str(), value.as_str()))
            .collect()
    }

    #[test]
    fn queue_settings_of_both_versions_are_parsed() {
        let found = of(
            "include classpath(\"application.conf\")\nqueues {\n a { defaultVisibilityTimeout = 1 minute, receiveMessageWait = \"2 s\" }\n \
             b { default-visibility-timeout = 60s, receive-message-wait = 2000, maximum-message-size = 256K, message-retention-period = 1.5 days }\n}",
        )
        .unwrap();
        let both = [
            ("ReceiveMessageWaitTimeSeconds", "2"),
            ("VisibilityTimeout", "60"),
        ];
        assert_eq!(attributes(&found.queues[0]), both);
        assert_eq!(
            attributes(&found.queues[1]),
            [
                ("MaximumMessageSize", "262144"),
                ("MessageRetentionPeriod", "129600"),
                both[0],
                both[1]
            ]
        );
        assert!(found.notes.is_empty(), "{:?}", found.notes);
    }

    #[test]
    fn fifo_queue_gets_fifo_dead_letter_queue() {
        let found = of("queues { a { fifo = true, deadLettersQueue { name = b, maxReceiveCount = 3 } }, b { fifo = yes } }").unwrap();
        assert_eq!(found.queues[0].name, "a.fifo");
        assert_eq!(
            found.queues[0].attributes["RedrivePolicy"],
            r#"{"deadLetterTargetArn":"arn:aws:sqs:elasticmq:000000000000:b.fifo","maxReceiveCount":3}"#
        );
    }

    #[test]
    fn unsupported_settings_are_reported() {
        let found = of("rest-sqs.bind-port = 1\nqueues {\n a {\n copyTo = b\n delay = 1500 ms\n colour = red\n tags { a.b = 1 }\n deadLettersQueue { name = x, maxReceiveCount = 1 } } }").unwrap();
        let begins = [
            "line 5: delay of a is 1500 ms, which is 1",
            "line 6: colour of a",
            "line 4: copyTo of a",
            "line 1: rest-sqs",
            "line 8: x, the dead-letter queue of a",
        ];
        for begin in begins {
            assert!(
                found.notes.iter().any(|note| note.starts_with(begin)),
                "{begin}: {:?}",
                found.notes
            );
        }
        assert_eq!(found.notes.len(), begins.len());
        assert_eq!(found.queues[0].tags["a.b"], "1");
    }

    #[test]
    fn errors_include_line_number() {
        for (text, said) in [
            (
                "queues {\n a { delay = soon } }",
                "line 2: delay of a is \"soon\"",
            ),
            (
                "queues {\n a { delay = 1 hour } }",
                "line 2: delay of a is 1 hour, but must be from 0 to 900",
            ),
            (
                "queues { \"a b\" {} }",
                "line 1: \"a b\" is not a valid queue name",
            ),
            ("queues { a { fifo = maybe } }", "line 1: fifo of a"),
            (
                "queues { a {\n deadLettersQueue { name = b } } }",
                "line 2: deadLettersQueue of a has no maxReceiveCount",
            ),
            ("queues { a = 1 }", "line 1: queue a must be an object"),
            (
                "\ninclude \"more.conf\"",
                "line 2: include \"more.conf\" is not supported",
            ),
            ("a = 1", "line 1: no queues"),
        ] {
            let error = of(text).unwrap_err();
            assert!(error.starts_with(said), "{error}");
        }
    }
}
