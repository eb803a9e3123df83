//! `AWS::Serverless::Function`: the function with its role, version, alias, URL and destinations.

use serde_json::{Value, json};

use super::events::{self, InvocationTarget};
use super::expansion::{Expansion, Source};
use super::fields::{Fields, arn_of, code_location, is_true, reference};
use super::references::{HASH_CHARS, hashed_id, rename};
use super::role::Role;

/// The properties that belong to the published version and its alias.
const VERSION_PROPERTIES: [&str; 6] = [
    "AutoPublishAlias",
    "AutoPublishAliasAllProperties",
    "AutoPublishCodeSha256",
    "ProvisionedConcurrencyConfig",
    "VersionDeletionPolicy",
    "VersionDescription",
];
/// Maximum length of an alias name. Source: Lambda's `CreateAlias`.
const ALIAS_LEN_MAX: usize = 128;

pub(super) fn expand(
    out: &mut Expansion<'_>,
    source: &Source,
    mut properties: Fields,
) -> Result<(), String> {
    let id = &source.id;
    // These properties have no effect: an alias switches to its new version immediately, and only the function and its
    // role get the tags.
    out.ignore(
        id,
        &mut properties,
        &["DeploymentPreference", "PropagateTags"],
    );
    let mut role = Role::new(out, id, &mut properties);
    let versioning = properties.split_off(&VERSION_PROPERTIES);
    let mut related = properties.split_off(&["Events", "EventInvokeConfig", "FunctionUrlConfig"]);
    let converted = convert(out, &mut properties, &mut role);
    out.report(id, converted);
    let needs_role = role.assign(out, &mut properties);
    out.add(
        id,
        "AWS::Lambda::Function",
        source.attributes.clone(),
        properties.clone(),
    );
    let alias = publish(out, source, &properties, versioning);
    let alias = out.report(id, alias).flatten();
    let invoked = match &alias {
        Some(alias) => InvocationTarget {
            source,
            name: reference(&alias.id),
            arn: reference(&alias.id),
        },
        None => InvocationTarget {
            source,
            name: reference(id),
            arn: arn_of(id),
        },
    };
    let results = [
        add_url(out, &invoked, related.take("FunctionUrlConfig")),
        add_invoke_config(
            out,
            source,
            alias,
            &mut role,
            related.take("EventInvokeConfig"),
        ),
        events::expand(out, &invoked, &mut role, related.take("Events")),
    ];
    for result in results {
        out.report(id, result);
    }
    if needs_role {
        role.add(out, source, properties.take("Tags"));
    }
    Ok(())
}

/// Converts the properties that have another name or form in `AWS::Lambda::Function`.
fn convert(out: &Expansion<'_>, properties: &mut Fields, role: &mut Role) -> Result<(), String> {
    let code = match (
        properties.optional("InlineCode"),
        properties.optional("ImageUri"),
        properties.take("CodeUri"),
    ) {
        (Some(text), ..) => json!({"ZipFile": text}),
        (_, Some(image), _) => json!({"ImageUri": image}),
        (.., uri) => code_location(out.resolve(uri))?,
    };
    properties.set("Code", code);
    let mut tags = properties.tags()?;
    tags.insert(0, json!({"Key": "lambda:createdBy", "Value": "SAM"}));
    properties.set("Tags", tags);
    if let Some(mode) = properties.optional("Tracing")
        && out.resolve(mode.clone()) != "Disabled"
    {
        properties.set("TracingConfig", json!({"Mode": mode}));
        role.attach("AWSXrayWriteOnlyAccess");
    }
    if properties.0.contains_key("VpcConfig") {
        role.attach("AWSLambdaVPCAccessExecutionRole");
    }
    let mut queue = properties.object("DeadLetterQueue")?;
    if !queue.0.is_empty() {
        let arn = queue.required("TargetArn")?;
        role.allow_destination("DeadLetterQueuePolicy", &queue.take("Type"), &arn)?;
        properties.set("DeadLetterConfig", json!({"TargetArn": arn}));
    }
    queue.finish()
}

struct Alias {
    id: String,
    name: String,
}

/// Implements `AutoPublishAlias`.
fn publish(
    out: &mut Expansion<'_>,
    source: &Source,
    function: &Fields,
    mut settings: Fields,
) -> Result<Option<Alias>, String> {
    let id = &source.id;
    let name = match out.resolve(settings.take("AutoPublishAlias")) {
        Value::String(name) if (1..=ALIAS_LEN_MAX).contains(&name.len()) => name,
        Value::Null => {
            out.ignore(id, &mut settings, &VERSION_PROPERTIES);
            return Ok(None);
        }
        _ => {
            return Err(
                "AutoPublishAlias must be an alias name or a Ref to a parameter".to_owned(),
            );
        }
    };
    let prefix = format!("{id}Version");
    let version_id =
        if let Value::String(hash) = out.resolve(settings.take("AutoPublishCodeSha256")) {
            format!("{prefix}{hash:.HASH_CHARS$}")
        } else if is_true(&out.resolve(settings.take("AutoPublishAliasAllProperties"))) {
            let mut content = out.resolve_all(function.clone().into());
            rename(&mut content, &out.aliases);
            hashed_id(&prefix, &content)
        } else {
            let mut content = function.clone().split_off(&["MemorySize", "SnapStart"]);
            for part in [
                out.resolve_all(function.get("Code")),
                function.get("Environment"),
            ] {
                content
                    .0
                    .extend(part.as_object().cloned().unwrap_or_default());
            }
            hashed_id(&prefix, &content.into())
        };
    let mut attributes = source.inherited_attributes().with(
        "DeletionPolicy",
        out.resolve(settings.take("VersionDeletionPolicy")),
    );
    attributes
        .0
        .entry("DeletionPolicy")
        .or_insert_with(|| "Retain".into());
    let version = Fields::default()
        .with("FunctionName", reference(id))
        .with("Description", settings.take("VersionDescription"));
    out.add(&version_id, "AWS::Lambda::Version", attributes, version);
    let alias_id = format!("{id}Alias{}", name.replace('-', "D").replace('_', "U"));
    let alias = settings
        .split_off(&["ProvisionedConcurrencyConfig"])
        .with("Name", name.as_str())
        .with("FunctionName", reference(id))
        .with(
            "FunctionVersion",
            json!({"Fn::GetAtt": [version_id, "Version"]}),
        );
    out.add(
        &alias_id,
        "AWS::Lambda::Alias",
        source.inherited_attributes(),
        alias,
    );
    out.aliases.insert(format!("{id}.Version"), version_id);
    out.aliases.insert(format!("{id}.Alias"), alias_id.clone());
    Ok(Some(Alias { id: alias_id, name }))
}

fn add_url(
    out: &mut Expansion<'_>,
    invoked: &InvocationTarget<'_>,
    config: Value,
) -> Result<(), String> {
    if config.is_null() {
        return Ok(());
    }
    let (source, config) = (invoked.source, Fields::new(config, "FunctionUrlConfig")?);
    if out.resolve(config.get("AuthType")) == "NONE" {
        for (suffix, action, condition, value) in [
            (
                "UrlPublicPermissions",
                "lambda:InvokeFunctionUrl",
                "FunctionUrlAuthType",
                json!("NONE"),
            ),
            (
                "URLInvokeAllowPublicAccess",
                "lambda:InvokeFunction",
                "InvokedViaFunctionUrl",
                json!(true),
            ),
        ] {
            let permission = json!({"Action": action, "FunctionName": invoked.name, "Principal": "*", condition: value});
            out.add(
                &format!("{}{suffix}", source.id),
                "AWS::Lambda::Permission",
                source.inherited_attributes(),
                permission,
            );
        }
    }
    out.add(
        &format!("{}Url", source.id),
        "AWS::Lambda::Url",
        source.inherited_attributes(),
        config.with("TargetFunctionArn", invoked.name.clone()),
    );
    Ok(())
}

fn add_invoke_config(
    out: &mut Expansion<'_>,
    source: &Source,
    alias: Option<Alias>,
    role: &mut Role,
    config: Value,
) -> Result<(), String> {
    if config.is_null() {
        return Ok(());
    }
    let (id, mut config) = (
        format!("{}EventInvokeConfig", source.id),
        Fields::new(config, "EventInvokeConfig")?,
    );
    let mut destinations = config.object("DestinationConfig")?;
    for (outcome, destination) in destinations.split_off(&["OnSuccess", "OnFailure"]).0 {
        let mut destination = Fields::new(destination, &outcome)?;
        let (prefix, kind) = (format!("{id}{outcome}"), destination.take("Type"));
        let arn = match destination.optional("Destination") {
            Some(arn) => arn,
            None => add_destination(out, source, &prefix, &kind)?,
        };
        role.allow_destination(
            &format!("{prefix}{}Policy", kind.as_str().unwrap_or_default()),
            &kind,
            &arn,
        )?;
        destinations.set(&outcome, destination.with("Destination", arn));
    }
    config.set("DestinationConfig", destinations);
    config.set("FunctionName", reference(&source.id));
    config.set(
        "Qualifier",
        alias.as_ref().map_or("$LATEST", |alias| &alias.name),
    );
    out.add(
        &id,
        "AWS::Lambda::EventInvokeConfig",
        source
            .inherited_attributes()
            .with("DependsOn", alias.map(|alias| alias.id)),
        config,
    );
    Ok(())
}

/// Creates the queue or topic of a destination without an ARN, and returns its ARN.
fn add_destination(
    out: &mut Expansion<'_>,
    source: &Source,
    prefix: &str,
    kind: &Value,
) -> Result<Value, String> {
    let (service, noun) = match kind.as_str() {
        Some(service @ "SQS") => (service, "Queue"),
        Some(service @ "SNS") => (service, "Topic"),
        _ => return Err("Destination is required unless its Type is SQS or SNS".to_owned()),
    };
    let id = format!("{prefix}{noun}");
    out.add(
        &id,
        &format!("AWS::{service}::{noun}"),
        source.inherited_attributes(),
        Fields::default(),
    );
    out.aliases
        .insert(format!("{}.Destination{noun}", source.id), id.clone());
    Ok(if service == "SQS" {
        arn_of(&id)
    } else {
        reference(&id)
    })
}
