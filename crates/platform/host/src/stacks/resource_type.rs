//! The trait of resource types, and its type-erased form for the engine.

use std::collections::BTreeMap;
use std::future::ready;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::context::{StackContext, invalid};
use super::lenient;
use crate::failure::Failure;
use crate::service::Pending;

/// The length limit of the ID of a resource that has no name in its service.
const GENERATED_ID_LEN_MAX: usize = 128;

/// A resource type. The fields of the implementing struct are the supported properties; any other property is rejected.
///
/// To create a resource, the engine calls [`find`](Self::find), [`create`](Self::create) and [`configure`](Self::configure).
/// A type that is only a setting of another resource, such as a queue's policy, omits the first two.
pub trait ResourceType: DeserializeOwned + Send + Sync + 'static {
    /// The type's description.
    const SCHEMA: Schema;

    /// Reports unsupported values before anything is created. A string that depends on another resource is
    /// [`UNRESOLVED`](super::UNRESOLVED) at that time, and such a number is 0.
    fn check(&self, _findings: &mut Findings) {}

    /// The existing resource that [`Self::create`] would have created. A not-found error counts as `None`.
    ///
    /// This method runs with the permissions of the account, so it must not change anything.
    fn find(
        &self,
        _cx: &StackContext<'_>,
    ) -> impl Future<Output = Result<Option<Physical>, Failure>> + Send {
        ready(Ok(None))
    }

    /// Creates the resource with a single request. A client error must mean that nothing was created.
    fn create(
        &self,
        cx: &StackContext<'_>,
    ) -> impl Future<Output = Result<Physical, Failure>> + Send {
        ready(Ok(Physical::new(cx.name(None, GENERATED_ID_LEN_MAX))))
    }

    /// Applies the remaining properties of a new resource, or the differences from `old`.
    ///
    /// Must be idempotent. To roll back a partial update, the engine calls it with `self` and `old` swapped.
    fn configure(
        &self,
        _cx: &StackContext<'_>,
        _physical: &mut Physical,
        _old: Option<&Self>,
    ) -> impl Future<Output = Result<(), Failure>> + Send {
        ready(Ok(()))
    }

    /// The property that determines how long the resource retains data, with its actual value (null if it is unset).
    ///
    /// A rollback restores this value, because the one in the previous template may be shorter. Runs like [`Self::find`].
    fn retention(
        &self,
        _cx: &StackContext<'_>,
        _physical: &Physical,
    ) -> impl Future<Output = Result<Option<Retention>, Failure>> + Send {
        ready(Ok(None))
    }

    /// Deletes the resource, which may be partially configured. A not-found error counts as success.
    fn delete(
        &self,
        cx: &StackContext<'_>,
        physical: &Physical,
    ) -> impl Future<Output = Result<(), Failure>> + Send;
}

/// A property's name and value.
pub type Retention = (String, Value);

/// The static description of a resource type.
#[derive(Clone, Copy, Debug)]
pub struct Schema {
    /// For example `AWS::SQS::Queue`.
    pub name: &'static str,
    /// The property that specifies the resource's name. Changing it replaces the resource.
    pub name_property: Option<&'static str>,
    /// The [`TagList`](super::TagList) property to which the engine adds the stack's tags.
    pub tags_property: Option<&'static str>,
    /// For a type that overwrites the policy of queues or topics, the property that specifies them.
    pub policy_targets: Option<&'static str>,
    /// Other properties whose change replaces the resource, as `Name` or `Outer.Inner`. `*` means all properties.
    pub replacing: &'static [&'static str],
    /// Compares the old and new properties, and returns one that replaces the resource only for some changes.
    pub replacing_change: fn(&Value, &Value) -> Option<&'static str>,
    /// The default values of replacing properties. Writing one out is no change.
    pub defaults: &'static [(&'static str, &'static str)],
    /// Properties that are accepted and reported as ignored, as `Name` or `Outer.Inner`. Paths omit list indexes.
    pub ignored: &'static [&'static str],
    /// The attributes for `Fn::GetAtt`.
    pub attributes: &'static [&'static str],
    /// Whether `create` adds a numbered version and `find` returns the latest one. An existing version is then no conflict.
    pub is_versioned: bool,
    /// Whether its properties contain credentials. Stack events then omit them.
    pub has_secrets: bool,
}

impl Schema {
    /// A schema with only a name.
    pub const fn new(name: &'static str) -> Self {
        Self {
            name,
            name_property: None,
            tags_property: None,
            policy_targets: None,
            replacing: &[],
            replacing_change: |_, _| None,
            defaults: &[],
            ignored: &[],
            attributes: &[],
            is_versioned: false,
            has_secrets: false,
        }
    }
}

/// The identity of a resource that exists.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Physical {
    /// The physical ID, which `Ref` returns.
    pub id: String,
    /// The values for `Fn::GetAtt`. Attributes that the schema does not list are private to the type.
    pub attributes: BTreeMap<String, Value>,
}

impl Physical {
    /// A resource without attributes.
    pub fn new(id: impl Into<String>) -> Self {
        Self {
            id: id.into(),
            attributes: BTreeMap::new(),
        }
    }

    /// Adds an attribute.
    pub fn with(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.set(name, value);
        self
    }

    /// Sets an attribute.
    pub fn set(&mut self, name: &str, value: impl Into<Value>) {
        self.attributes.insert(name.to_owned(), value.into());
    }

    /// A string attribute; empty if it is not set.
    pub fn attribute(&self, name: &str) -> &str {
        self.attributes
            .get(name)
            .and_then(Value::as_str)
            .unwrap_or_default()
    }
}

/// The result of checking properties.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// Reasons why the resource cannot be deployed.
    pub errors: Vec<String>,
    /// The paths of properties that have no effect.
    pub ignored: Vec<String>,
}

/// A registered resource type.
#[derive(Clone, Copy, Debug)]
pub struct Provider {
    /// The type's description.
    pub schema: Schema,
    read: fn(&Value, &mut Findings) -> Option<Box<dyn Handler>>,
}

impl Provider {
    /// Registers a type.
    pub const fn new<T: ResourceType>() -> Self {
        Self {
            schema: T::SCHEMA,
            read: |properties, findings| Some(Box::new(read::<T>(properties, findings)?)),
        }
    }

    /// Checks properties that may contain [`UNRESOLVED`](super::UNRESOLVED).
    pub fn check(&self, properties: &Value) -> Findings {
        let mut findings = Findings::default();
        (self.read)(properties, &mut findings);
        findings
    }

    /// Parses resolved properties.
    ///
    /// # Errors
    /// A property is unsupported, missing or invalid.
    pub fn parse(&self, properties: &Value) -> Result<Box<dyn Handler>, Failure> {
        let mut findings = Findings::default();
        (self.read)(properties, &mut findings).ok_or_else(|| invalid(findings.errors.join("; ")))
    }
}

fn read<T: ResourceType>(properties: &Value, findings: &mut Findings) -> Option<T> {
    let mut properties = properties.clone();
    for path in T::SCHEMA.ignored {
        if remove(&mut properties, path) {
            findings.ignored.push((*path).to_owned());
        }
    }
    let resource: T = lenient::read(&properties, &mut findings.errors)?;
    resource.check(findings);
    findings.errors.is_empty().then_some(resource)
}

/// Removes a dotted path from every element of the lists along it. Returns whether anything was removed.
fn remove(value: &mut Value, path: &str) -> bool {
    match (value, path.split_once('.')) {
        (Value::Array(items), _) => items
            .iter_mut()
            .fold(false, |found, item| found | remove(item, path)),
        (Value::Object(members), None) => members.remove(path).is_some(),
        (Value::Object(members), Some((name, rest))) => members
            .get_mut(name)
            .is_some_and(|member| remove(member, rest)),
        _ => false,
    }
}

/// The object-safe form of [`ResourceType`].
pub trait Handler: Send + Sync {
    /// See [`ResourceType::find`].
    fn find<'a>(&'a self, cx: &'a StackContext<'a>) -> Pending<'a, Option<Physical>>;
    /// See [`ResourceType::create`].
    fn create<'a>(&'a self, cx: &'a StackContext<'a>) -> Pending<'a, Physical>;
    /// See [`ResourceType::configure`].
    fn configure<'a>(
        &'a self,
        cx: &'a StackContext<'a>,
        physical: Physical,
        old: Option<&'a Value>,
    ) -> Pending<'a, Physical>;
    /// See [`ResourceType::retention`].
    fn retention<'a>(
        &'a self,
        _cx: &'a StackContext<'a>,
        _physical: &'a Physical,
    ) -> Pending<'a, Option<Retention>> {
        Box::pin(ready(Ok(None)))
    }
    /// See [`ResourceType::delete`].
    fn delete<'a>(&'a self, cx: &'a StackContext<'a>, physical: &'a Physical) -> Pending<'a, ()>;
}

impl<T: ResourceType> Handler for T {
    fn retention<'a>(
        &'a self,
        cx: &'a StackContext<'a>,
        physical: &'a Physical,
    ) -> Pending<'a, Option<Retention>> {
        Box::pin(ResourceType::retention(self, cx, physical))
    }

    fn find<'a>(&'a self, cx: &'a StackContext<'a>) -> Pending<'a, Option<Physical>> {
        Box::pin(ResourceType::find(self, cx))
    }

    fn create<'a>(&'a self, cx: &'a StackContext<'a>) -> Pending<'a, Physical> {
        Box::pin(ResourceType::create(self, cx))
    }

    fn configure<'a>(
        &'a self,
        cx: &'a StackContext<'a>,
        mut physical: Physical,
        old: Option<&'a Value>,
    ) -> Pending<'a, Physical> {
        Box::pin(async move {
            let mut findings = Findings::default();
            let old = old.map(|old| {
                read::<T>(old, &mut findings).ok_or_else(|| invalid(findings.errors.join("; ")))
            });
            let old = old.transpose()?;
            ResourceType::configure(self, cx, &mut physical, old.as_ref()).await?;
            Ok(physical)
        })
    }

    fn delete<'a>(&'a self, cx: &'a StackContext<'a>, physical: &'a Physical) -> Pending<'a, ()> {
        Box::pin(ResourceType::delete(self, cx, physical))
    }
}
