//! The values of a message by path: its attributes, or the leaves of its body or of an event.
//!
//! In a body, a path is the field names from the root joined by dots, so `{"a": {"b": 1}}` and `{"a.b": 1}` have the
//! same path (recorded from AWS). Array elements have the path of their array. For arrays of objects, [`ArrayTree`]
//! records which element contains each value, because an alternative must not combine values from two elements of one
//! array.

use std::borrow::Cow;
use std::sync::Arc;

use serde_json::Value as Event;

use super::attribute::{FilterAttribute, Shape};
use super::scalar::{NumberFormat, Value};
use crate::json::{JsonError, Reader, Token};
use crate::work::Budget;

/// The work of reading one value and looking up its path.
const VALUE_COST: usize = 64;
/// The work for each byte of an attribute, which can be an array.
const ATTRIBUTE_BYTE_COST: usize = 16;

/// Finds the shared copy of a path, if a policy has a condition on the path.
pub(crate) type Known<'k> = dyn Fn(&str) -> Option<Arc<str>> + 'k;

/// A message's values by path.
#[derive(Debug)]
pub(crate) struct Message<'a> {
    /// The values, sorted by path.
    entries: Vec<(Arc<str>, Vec<Found<'a>>)>,
    /// Whether no value is inside an array of objects.
    flat: bool,
    tree: ArrayTree,
    pub(super) budget: &'a Budget,
}

/// A value, and the node of the [`ArrayTree`] that it is in.
#[derive(Debug)]
pub(super) struct Found<'a> {
    pub(super) value: Value<'a>,
    pub(super) node: u32,
}

impl<'a> Message<'a> {
    /// The attributes that a policy has conditions on.
    pub(super) fn from_attributes(
        attributes: &[FilterAttribute<'a>],
        known: &Known<'_>,
        budget: &'a Budget,
    ) -> Self {
        let mut found = Vec::new();
        for attribute in attributes {
            let shape = attribute.shape();
            if shape == Shape::Ignored || !budget.spend(attribute.value.len() * ATTRIBUTE_BYTE_COST)
            {
                continue;
            }
            let Some(path) = known(attribute.name) else {
                continue;
            };
            let mut put = |value| found.push((Arc::clone(&path), Found { value, node: ROOT }));
            match shape {
                Shape::Number => put(Value::number(attribute.value, NumberFormat::FILTER_POLICY)),
                Shape::Array => match elements(attribute.value) {
                    Ok(values) => values.into_iter().for_each(put),
                    // Publish rejects such an attribute. If a message has one anyway, compare it as text.
                    Err(_) => put(Value::Text(attribute.value.into())),
                },
                _ => put(Value::Text(attribute.value.into())),
            }
        }
        Self {
            entries: grouped(found),
            flat: true,
            tree: ArrayTree::default(),
            budget,
        }
    }

    /// The leaves of a body that a policy has conditions on; `None` if the body is not one JSON object.
    pub(super) fn from_body(body: &'a str, known: &Known<'_>, budget: &'a Budget) -> Option<Self> {
        Self::from_json(body, NumberFormat::FILTER_POLICY, known, budget)
    }

    /// Like [`Self::from_body`], for the JSON text of an event.
    pub(crate) fn from_event_text(
        event: &'a str,
        known: &Known<'_>,
        budget: &'a Budget,
    ) -> Option<Self> {
        Self::from_json(event, NumberFormat::EVENT_PATTERN, known, budget)
    }

    fn from_json(
        body: &'a str,
        numbers: NumberFormat,
        known: &Known<'_>,
        budget: &'a Budget,
    ) -> Option<Self> {
        let mut walk = Walk::new(known, budget);
        budget.spend(body.len());
        let mut reader = Reader::new(body);
        if reader.next().ok()? != Token::ObjectStart {
            return None;
        }
        walk.start_object();
        while !budget.is_exhausted() {
            match reader.next().ok()? {
                Token::End => break,
                token => walk.take(token, numbers),
            }
        }
        Some(walk.finish())
    }

    /// The leaves of an event that a pattern has conditions on, or `None` if the event is not an object.
    pub(crate) fn from_event(
        event: &'a Event,
        known: &Known<'_>,
        budget: &'a Budget,
    ) -> Option<Self> {
        let mut walk = Walk::new(known, budget);
        event.is_object().then(|| {
            walk.take_event(event);
            walk.finish()
        })
    }

    /// The values at a path; `None` if there is none. `null` is a value.
    pub(super) fn get(&self, path: &str) -> Option<&[Found<'a>]> {
        let index = self
            .entries
            .binary_search_by(|(known, _)| (**known).cmp(path))
            .ok()?;
        self.entries.get(index).map(|(_, found)| &**found)
    }

    /// Every path that has values, in order.
    pub(super) fn entries(&self) -> impl Iterator<Item = (&Arc<str>, &[Found<'a>])> {
        self.entries.iter().map(|(path, found)| (path, &**found))
    }

    pub(crate) fn has(&self, path: &str) -> bool {
        self.get(path).is_some()
    }

    pub(super) fn is_flat(&self) -> bool {
        self.flat
    }

    pub(super) fn tree(&self) -> &ArrayTree {
        &self.tree
    }
}

fn grouped<'a>(mut found: Vec<(Arc<str>, Found<'a>)>) -> Vec<(Arc<str>, Vec<Found<'a>>)> {
    found.sort_by(|(this, _), (that, _)| this.cmp(that));
    let mut entries: Vec<(Arc<str>, Vec<Found<'a>>)> = Vec::new();
    for (path, one) in found {
        match entries.last_mut() {
            Some((last, values)) if *last == path => values.push(one),
            _ => entries.push((path, vec![one])),
        }
    }
    entries
}

/// The values of an attribute that is an array. Objects and arrays in it are skipped: AWS advises against them.
fn elements(text: &str) -> Result<Vec<Value<'_>>, JsonError> {
    let mut reader = Reader::new(text);
    let mut values = Vec::new();
    let mut depth = 0_usize;
    loop {
        match reader.next()? {
            Token::End => return Ok(values),
            Token::ArrayStart | Token::ObjectStart => depth += 1,
            Token::ArrayEnd | Token::ObjectEnd => depth -= 1,
            token if depth <= 1 => values.extend(leaf(token, NumberFormat::FILTER_POLICY)),
            _ => {}
        }
    }
}

fn leaf(token: Token<'_>, numbers: NumberFormat) -> Option<Value<'_>> {
    match token {
        Token::Text(text) => Some(Value::Text(text)),
        Token::Number(text) => Some(Value::number(text, numbers)),
        Token::True => Some(Value::True),
        Token::False => Some(Value::False),
        Token::Null => Some(Value::Null),
        _ => None,
    }
}

/// The root of an [`ArrayTree`]: values that are in no array of objects.
pub(super) const ROOT: u32 = 0;

/// The arrays of a body and those of their elements that are objects or arrays, as a tree. A node has a greater number
/// than its parent.
#[derive(Debug)]
pub(super) struct ArrayTree {
    nodes: Vec<Node>,
}

#[derive(Clone, Copy, Debug)]
struct Node {
    parent: u32,
    array: bool,
}

impl Default for ArrayTree {
    fn default() -> Self {
        Self {
            nodes: vec![Node {
                parent: ROOT,
                array: false,
            }],
        }
    }
}

impl ArrayTree {
    fn push(&mut self, parent: u32, array: bool) -> u32 {
        let node = u32::try_from(self.nodes.len()).unwrap_or(ROOT);
        self.nodes.push(Node { parent, array });
        node
    }

    /// A node's parent, and whether the node is an array. An alternative may use only one element of an array.
    pub(super) fn parent(&self, node: u32) -> (u32, bool) {
        self.nodes
            .get(node as usize)
            .map_or((ROOT, false), |found| (found.parent, found.array))
    }
}

/// An object or array that is being read.
struct Frame {
    array: bool,
    /// Bytes of its own path.
    path_len: usize,
    /// Its node in the tree.
    node: u32,
    /// For an array: the enclosing node, to which its scalar elements belong.
    owner: u32,
}

struct Walk<'w, 'a> {
    known: &'w Known<'w>,
    budget: &'a Budget,
    path: String,
    tree: ArrayTree,
    found: Vec<(Arc<str>, Found<'a>)>,
    frames: Vec<Frame>,
}

impl<'w, 'a> Walk<'w, 'a> {
    fn new(known: &'w Known<'w>, budget: &'a Budget) -> Self {
        Self {
            known,
            budget,
            path: String::new(),
            tree: ArrayTree::default(),
            found: Vec::new(),
            frames: Vec::new(),
        }
    }

    fn finish(self) -> Message<'a> {
        Message {
            flat: self.found.iter().all(|(_, one)| one.node == ROOT),
            entries: grouped(self.found),
            tree: self.tree,
            budget: self.budget,
        }
    }

    fn take(&mut self, token: Token<'a>, numbers: NumberFormat) {
        match token {
            Token::Field(name) => self.enter(&name),
            Token::ObjectStart => self.start_object(),
            Token::ArrayStart => self.start_array(),
            Token::ObjectEnd | Token::ArrayEnd => self.end(),
            token => self.put(|| leaf(token, numbers)),
        }
    }

    /// Visits a parsed value recursively. The parser has limited its depth.
    fn take_event(&mut self, event: &'a Event) {
        match event {
            Event::Object(fields) => {
                self.start_object();
                for (name, value) in fields {
                    self.enter(name);
                    self.take_event(value);
                }
                self.end();
            }
            Event::Array(elements) => {
                self.start_array();
                for element in elements {
                    self.take_event(element);
                }
                self.end();
            }
            Event::String(text) => self.put(|| Some(Value::Text(Cow::Borrowed(text)))),
            Event::Number(number) => {
                self.put(|| {
                    Some(Value::number(
                        number.to_string(),
                        NumberFormat::EVENT_PATTERN,
                    ))
                });
            }
            Event::Bool(true) => self.put(|| Some(Value::True)),
            Event::Bool(false) => self.put(|| Some(Value::False)),
            Event::Null => self.put(|| Some(Value::Null)),
        }
    }

    /// Goes to the field of this name, in the innermost object.
    fn enter(&mut self, name: &str) {
        let top = self.frames.len() == 1;
        let length = self.frames.last().map_or(0, |frame| frame.path_len);
        self.path.truncate(length);
        if !top {
            self.path.push('.');
        }
        self.path.push_str(name);
    }

    fn start_object(&mut self) {
        let node = self.start_container();
        self.frames.push(Frame {
            array: false,
            path_len: self.path.len(),
            node,
            owner: node,
        });
    }

    fn start_array(&mut self) {
        let owner = self.start_container();
        let node = self.tree.push(owner, true);
        self.frames.push(Frame {
            array: true,
            path_len: self.path.len(),
            node,
            owner,
        });
    }

    fn end(&mut self) {
        if let Some(frame) = self.frames.pop() {
            self.path.truncate(frame.path_len);
        }
    }

    /// Adds a value at the current path, if a policy has a condition on that path.
    fn put(&mut self, value: impl FnOnce() -> Option<Value<'a>>) {
        if self.budget.spend(VALUE_COST + self.path.len())
            && let Some(path) = (self.known)(&self.path)
            && let Some(value) = value()
        {
            let node = self.frames.last().map_or(ROOT, |frame| frame.owner);
            self.found.push((path, Found { value, node }));
        }
    }

    /// Returns the node for an object or array that starts here. An array element gets a new node.
    fn start_container(&mut self) -> u32 {
        match self.frames.last() {
            Some(frame) if frame.array => {
                let array = frame.node;
                self.tree.push(array, false)
            }
            Some(frame) => frame.node,
            None => ROOT,
        }
    }
}
