//! Generates `openapi.yaml` from the table of routes and the types that it names.
//!
//! `UPDATE=1 cargo test -p admin openapi_yaml` rewrites the file, which the program embeds.

use schemars::generate::SchemaSettings;
use schemars::transform::{RecursiveTransform, Transform};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Value, json};

use super::{NAME, ROUTES, Route, yaml};
use crate::error::ApiError;
use crate::schemas::Name;
use crate::transfer::OCTETS;

const COMMAND: &str = "UPDATE=1 cargo test -p admin openapi_yaml";

// The answers that several routes give.
pub(super) const PLAN: &str =
    "What was changed, or would be. The status 201 says that the account is new.";
pub(super) const ACCOUNT: &str = "The account as it is now.";
pub(super) const AUTHORITY: &str = "The CAs as they are now.";
pub(super) const BACKENDS: &str = "All backends as they are now.";
pub(super) const HOSTS: &str = "All hosts as they are now.";

/// Gives the schema of a type, and adds the named ones that it refers to to the generator.
type SchemaOf = fn(&mut SchemaGenerator) -> Schema;

/// What the description says of a route, beside its method, path and parameters.
#[derive(Default)]
pub(super) struct Operation {
    id: &'static str,
    summary: &'static str,
    details: Option<&'static str>,
    body: Option<SchemaOf>,
    needs_body: bool,
    takes_file: bool,
    /// `None` for a file.
    answer: Option<SchemaOf>,
    meaning_of_answer: &'static str,
    may_create: bool,
}

/// Generated clients name their methods after `id`, so it must not change.
pub(super) fn operation(id: &'static str, summary: &'static str) -> Operation {
    Operation { id, summary, ..Operation::default() }
}

impl Operation {
    pub(super) fn details(self, details: &'static str) -> Self {
        Self { details: Some(details), ..self }
    }

    pub(super) fn takes<T: JsonSchema>(self) -> Self {
        Self { needs_body: true, ..self.may_take::<T>() }
    }

    pub(super) fn may_take<T: JsonSchema>(self) -> Self {
        Self { body: Some(SchemaGenerator::subschema_for::<T>), ..self }
    }

    pub(super) fn gives<T: JsonSchema>(self, meaning: &'static str) -> Self {
        let answer: SchemaOf = SchemaGenerator::subschema_for::<T>;
        Self { answer: Some(answer), meaning_of_answer: meaning, ..self }
    }

    pub(super) fn takes_file(self) -> Self {
        Self { takes_file: true, ..self }
    }

    pub(super) fn gives_file(self, meaning: &'static str) -> Self {
        Self { meaning_of_answer: meaning, ..self }
    }

    /// The answer may also have the status 201.
    pub(super) fn may_create(self) -> Self {
        Self { may_create: true, ..self }
    }
}

fn description() -> Value {
    let mut generator = SchemaSettings::draft2020_12()
        .with(|settings| settings.definitions_path = "/components/schemas".into())
        .with_transform(RecursiveTransform(adapt))
        .for_serialize()
        .into_generator();

    let mut paths = json!({});
    for route in ROUTES {
        let item = &mut paths[route.path];
        if route.path.contains(NAME) {
            item["parameters"] = json!([path_parameter(route.path, &mut generator)]);
        }
        item[route.method.as_str().to_lowercase()] = describe(route, &mut generator);
    }
    let error = content(SchemaGenerator::subschema_for::<ApiError>, &mut generator);

    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Meridian admin API",
            "version": "that of the program",
            "description": "Manages the accounts and hosts of a service. Every host serves the \
                same API. POST and PUT need the header \"Content-Type: application/json\", also \
                without a body, unless they take a file. Requests from browsers are refused. \
                Later releases may add fields to answers.",
            "license": { "name": "Apache-2.0", "identifier": "Apache-2.0" },
        },
        "servers": [{ "url": "http://127.0.0.1:2383" }],
        // Without TLS the API is served only on loopback and on unix sockets.
        "security": [{}, { "clientCertificate": [] }],
        "paths": paths,
        "components": {
            "securitySchemes": {
                "clientCertificate": {
                    "type": "mutualTLS",
                    "description": "A certificate from a CA of the host's --admin-trusted-ca-file.",
                },
            },
            "responses": {
                "Error": { "description": "A refusal or a failure.", "content": error },
            },
            "schemas": generator.take_definitions(true),
        },
    })
}

fn describe(route: &Route, generator: &mut SchemaGenerator) -> Value {
    let operation = (route.operation)();
    let mut described = json!({ "operationId": operation.id, "summary": operation.summary });
    if let Some(details) = operation.details {
        described["description"] = details.into();
    }
    if !route.parameters.is_empty() {
        let parameters = route.parameters.iter().map(|name| query_parameter(name, generator));
        described["parameters"] = parameters.collect();
    }
    if let Some(body) = operation.body {
        described["requestBody"] =
            json!({ "required": operation.needs_body, "content": content(body, generator) });
    }

    let file = json!({ OCTETS: { "schema": { "type": "string", "format": "binary" } } });
    if operation.takes_file {
        described["requestBody"] = json!({ "required": true, "content": file });
    }

    let answer = operation.answer.map_or(file, |answer| content(answer, generator));
    let answer = json!({ "description": operation.meaning_of_answer, "content": answer });
    described["responses"] =
        json!({ "200": answer, "default": { "$ref": "#/components/responses/Error" } });
    if operation.may_create {
        described["responses"]["201"] = answer;
    }
    described
}

fn content(schema_of: SchemaOf, generator: &mut SchemaGenerator) -> Value {
    // The generator transforms only the schemas that have a name.
    let mut schema = schema_of(generator);
    RecursiveTransform(adapt).transform(&mut schema);
    json!({ "application/json": { "schema": schema } })
}

fn path_parameter(path: &str, generator: &mut SchemaGenerator) -> Value {
    let schema = if path.starts_with("/v1/accounts/") {
        generator.subschema_for::<Name>()
    } else {
        generator.subschema_for::<String>()
    };
    json!({ "name": "name", "in": "path", "required": true, "schema": schema })
}

fn query_parameter(name: &str, generator: &mut SchemaGenerator) -> Value {
    let switch = json!({ "type": "boolean", "default": false });
    let (schema, description) = match name {
        "dry_run" => (switch, "Check and plan, but change nothing."),
        "filling" => (switch, "The account takes no client until it is given a snapshot."),
        "erase" => (switch, "Begin to erase it now. That cannot be undone."),
        "own" => (switch, "Only the accounts that the caller may read, and what they depend on."),
        "repeated" => (
            switch,
            "The caller asks every few seconds, so what is known of the database may be older.",
        ),
        "id" => (
            json!({ "type": "string", "pattern": "^[0-9a-f]{16}$" }),
            "Change nothing and answer 404, unless the account exists and has this id.",
        ),
        "account" => (
            generator.subschema_for::<Name>().to_value(),
            "Only this account, and what concerns it.",
        ),
        _ => panic!("describe the parameter {name} here"),
    };
    json!({ "name": name, "in": "query", "description": description, "schema": schema })
}

/// Makes what `schemars` derives fit for readers and generators that know no Rust.
fn adapt(schema: &mut Schema) {
    if let Some(Value::String(text)) = schema.get_mut("description") {
        *text = text.replace('\n', " ").replace("`None`", "`null`");
        *text = text.replace("[`", "`").replace("`]", "`");
    }
    if let Some(Value::String(format)) = schema.get_mut("format")
        && format.starts_with("uint")
    {
        *format = "int64".into();
    }
    make_defaults_optional(schema);
    join_constants(schema);
}

/// A request may leave out a field that has a default, and a host of an earlier release may lack it
/// in an answer. With this, one schema serves for both directions.
fn make_defaults_optional(schema: &mut Schema) {
    let Some(Value::Array(mut required)) = schema.remove("required") else { return };
    let properties = &schema.as_value()["properties"];
    required.retain(|name| properties[name.as_str().expect("a name")].get("default").is_none());
    if !required.is_empty() {
        schema.insert("required".into(), required.into());
    }
}

/// Variants with doc comments are derived as a `oneOf` of constants, of which generators make a
/// type each. This makes one `enum` of them, and lists the comments in its description.
fn join_constants(schema: &mut Schema) {
    let Some(Value::Array(variants)) = schema.get("oneOf") else { return };
    let mut words = Vec::new();
    let mut text = schema.as_value()["description"].as_str().unwrap_or_default().to_owned() + "\n";
    for variant in variants {
        let Some(word) = variant["const"].as_str() else { return };
        let meaning = variant["description"].as_str().unwrap_or_default().replace('\n', " ");
        text += &format!("\n- `{word}`: {meaning}");
        words.push(word.to_owned());
    }

    schema.remove("oneOf");
    schema.insert("type".into(), "string".into());
    schema.insert("enum".into(), words.into());
    schema.insert("description".into(), text.trim_start().into());
}

#[test]
fn openapi_yaml_is_current() {
    let description = description();
    let text = format!(
        "# Served as /openapi.json. Generated from src/routes.rs and the types that it names, by\n\
         # `{COMMAND}`.\n{}\n",
        yaml::lines(&description).join("\n")
    );

    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/openapi.yaml");
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(path, &text).unwrap();
    }
    assert!(std::fs::read_to_string(path).unwrap() == text, "openapi.yaml is old: {COMMAND}");
    assert!(crate::openapi::parse(&text).unwrap() == description, "the YAML is read otherwise");
}
