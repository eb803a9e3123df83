//! Creates the definitions through AWS's API, so that they can be moved to any server and back.
//!
//! What exists already is changed only with `--update`. Attributes that are documents, such as policies and redrive
//! policies, are set last, when everything that they may name exists.

use levada_client::{Client, Error, QueryService};

use super::definitions::{Definitions, Queue, StringMap, is_document};
use super::outcome::{Difference, Outcome, Row, differences};
use super::server_reader::{self, parameters};

/// The prefix of a tag's key in a difference.
pub(super) const TAG: &str = "tag ";

pub(super) struct Importer<'a> {
    pub(super) server: &'a Client,
    /// Whether existing resources may be updated.
    pub(super) is_update: bool,
    pub(super) is_dry_run: bool,
    pub(super) rows: Vec<Row>,
}

/// `Attribute.1.Name=…&Attribute.1.Value=…`
pub(super) fn numbered(list: &str, names: [&str; 2], texts: &StringMap) -> Vec<(String, String)> {
    let numbered = texts.iter().enumerate().flat_map(|(index, (name, value))| {
        let at = |what: &str| format!("{list}.{}.{what}", index + 1);
        [(at(names[0]), name.clone()), (at(names[1]), value.clone())]
    });
    numbered.collect()
}

/// Attributes without documents, which may name things that do not exist yet.
pub(super) fn plain(attributes: &StringMap) -> StringMap {
    let mut plain = attributes.clone();
    plain.retain(|_, value| !is_document(value));
    plain
}

/// Tags that are missing or have another value. Other existing tags stay.
pub(super) fn tags_differ(desired: &StringMap, there: &StringMap) -> Vec<Difference> {
    let mut found = differences(desired, there, |_, _| false);
    for difference in &mut found {
        difference.what.insert_str(0, TAG);
    }
    found
}

/// The attributes and the tags that have to be set.
pub(super) fn split(differences: &[Difference]) -> (StringMap, StringMap) {
    let (mut attributes, mut tags) = (StringMap::new(), StringMap::new());
    for Difference { what, desired, .. } in differences {
        match what.strip_prefix(TAG) {
            Some(key) => tags.insert(key.to_owned(), desired.clone()),
            None => attributes.insert(what.clone(), desired.clone()),
        };
    }
    (attributes, tags)
}

impl Importer<'_> {
    pub(super) async fn import_all(&mut self, desired: &Definitions) -> Result<(), Error> {
        self.queues(&desired.queues).await?;
        if !desired.topics.is_empty() {
            self.topics(&desired.topics).await?;
        }
        for stream in &desired.streams {
            let done = self.stream(stream).await;
            self.record_outcome("stream", &stream.name, done)?;
        }
        Ok(())
    }

    /// Adds a row with an outcome. Returns an error only if no further call can succeed.
    pub(super) fn record_outcome(
        &mut self,
        kind: &'static str,
        name: &str,
        done: Result<(Outcome, Vec<Difference>), Error>,
    ) -> Result<(), Error> {
        let (outcome, differences) = match done {
            Err(error) if error.status().is_none() => return Err(error),
            Err(error) => (Outcome::Rejected(error.to_string()), Vec::new()),
            Ok(done) => done,
        };
        self.rows.push(Row {
            kind,
            name: name.to_owned(),
            outcome,
            differences,
        });
        Ok(())
    }

    /// The outcome for something that existed before.
    pub(super) fn outcome_of(&self, differences: &[Difference]) -> Outcome {
        match (differences.is_empty(), self.is_update) {
            (true, _) => Outcome::Same,
            (false, true) => Outcome::Changed,
            (false, false) => Outcome::Differs,
        }
    }

    /// Creates dead-letter queues first, so that they exist before the queues that use them.
    async fn queues(&mut self, queues: &[Queue]) -> Result<(), Error> {
        let policies: Vec<&String> = queues
            .iter()
            .filter_map(|queue| queue.attributes.get("RedrivePolicy"))
            .collect();
        let is_target = |queue: &Queue| {
            let end = format!(":{}\"", queue.name);
            policies.iter().any(|policy| policy.contains(&end))
        };
        let (mut ordered, others): (Vec<&Queue>, Vec<&Queue>) =
            queues.iter().partition(|queue| is_target(queue));
        ordered.extend(others);
        let mut known = Vec::new();
        for queue in ordered {
            match self.queue_if_missing(queue).await {
                Ok(is_new) => known.push((queue, is_new)),
                Err(error) => self.record_outcome("queue", &queue.name, Err(error))?,
            }
        }
        for (queue, is_new) in known {
            let done = if is_new && self.is_dry_run {
                Ok((Outcome::Created, Vec::new()))
            } else {
                self.queue(queue, is_new).await
            };
            self.record_outcome("queue", &queue.name, done)?;
        }
        Ok(())
    }

    /// Creates a queue if there is none of that name. Returns whether there was none.
    async fn queue_if_missing(&self, queue: &Queue) -> Result<bool, Error> {
        if server_reader::queue_url(self.server, &queue.name)
            .await?
            .is_some()
        {
            return Ok(false);
        }
        if !self.is_dry_run {
            let mut params = parameters(&[("QueueName", &queue.name)]);
            params.extend(numbered(
                "Attribute",
                ["Name", "Value"],
                &plain(&queue.attributes),
            ));
            params.extend(numbered("Tag", ["Key", "Value"], &queue.tags));
            self.server
                .query(QueryService::Sqs, "CreateQueue", &params)
                .await?;
        }
        Ok(true)
    }

    /// Compares an existing queue with its definition, and sets the attributes that differ.
    async fn queue(
        &self,
        desired: &Queue,
        is_new: bool,
    ) -> Result<(Outcome, Vec<Difference>), Error> {
        let Some(url) = server_reader::queue_url(self.server, &desired.name).await? else {
            // The queue was deleted concurrently.
            return Ok((
                Outcome::Rejected("the queue was deleted during the import".to_owned()),
                Vec::new(),
            ));
        };
        let there = server_reader::queue(self.server, &url).await?;
        let attributes = desired
            .arn_scope
            .all_moved(&desired.attributes, &there.arn_scope);
        // A server does not know the attributes that it leaves out, except the KMS key, which most queues don't have.
        let mut found = differences(&attributes, &there.attributes, |name, _| {
            name != "KmsMasterKeyId"
        });
        if is_new {
            found.retain(|difference| is_document(&difference.desired));
        } else {
            found.extend(tags_differ(&desired.tags, &there.tags));
        }
        if (is_new || self.is_update) && !self.is_dry_run {
            let (attributes, tags) = split(&found);
            let change = |action, list, names, texts: StringMap| {
                let mut params = parameters(&[("QueueUrl", &url)]);
                params.extend(numbered(list, names, &texts));
                async move {
                    if texts.is_empty() {
                        return Ok(());
                    }
                    self.server
                        .query(QueryService::Sqs, action, &params)
                        .await
                        .map(drop)
                }
            };
            change(
                "SetQueueAttributes",
                "Attribute",
                ["Name", "Value"],
                attributes,
            )
            .await?;
            change("TagQueue", "Tag", ["Key", "Value"], tags).await?;
        }
        if is_new {
            return Ok((Outcome::Created, Vec::new()));
        }
        Ok((self.outcome_of(&found), found))
    }
}
