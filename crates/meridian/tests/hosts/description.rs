//! Holds answers of the admin API to its OpenAPI description.
//!
//! It knows the keywords that the description uses. It is stricter than JSON Schema in one point:
//! an answer must not have a field that is not described.

use serde_json::{Value, json};

/// Panics unless `description` allows this answer. `path` may have a query.
pub(super) fn check(description: &Value, method: &str, path: &str, status: u16, body: &Value) {
    let path = path.split('?').next().unwrap();
    let mut paths = description["paths"].as_object().unwrap().iter();
    let item = paths.find(|(template, _)| fits(template, path)).map(|(_, item)| item);

    let responses = &item.unwrap_or(&Value::Null)[method.to_lowercase()]["responses"];
    let response = match status {
        404 | 405 if responses.is_null() => &description["components"]["responses"]["Error"],
        400.. if responses[status.to_string()].is_null() => &responses["default"],
        _ => &responses[status.to_string()],
    };
    let place = format!("{method} {path}: {status}");
    let content = &resolve(description, response)["content"];
    assert!(content.is_object(), "{place} is not described");

    // The pages for Prometheus and for probes are text.
    if let Some(json) = content.get("application/json").filter(|_| !body.is_string()) {
        check_value(description, &json["schema"], body, &place);
    } else {
        assert!(content.as_object().unwrap().keys().any(|it| it != "application/json"), "{place}");
    }
}

fn fits(template: &str, path: &str) -> bool {
    let mut pairs = template.split('/').zip(path.split('/'));
    template.split('/').count() == path.split('/').count()
        && pairs.all(|(wanted, found)| wanted == found || wanted.starts_with('{'))
}

fn resolve<'a>(description: &'a Value, value: &'a Value) -> &'a Value {
    match value["$ref"].as_str() {
        Some(reference) => description.pointer(&reference[1..]).expect(reference),
        None => value,
    }
}

fn check_value(description: &Value, schema: &Value, value: &Value, place: &str) {
    let schemas = applicable(description, schema, value, place);
    let keyword = |name: &str| schemas.iter().find_map(|schema| schema.get(name));

    for item in value.as_array().into_iter().flatten() {
        let of_items = keyword("items").unwrap_or_else(|| panic!("{place}[] is not described"));
        check_value(description, of_items, item, &format!("{place}[]"));
    }

    let Some(fields) = value.as_object() else { return };
    let of_others = keyword("additionalProperties");
    if keyword("properties").is_none() && of_others.is_none() {
        // The description leaves the fields of this object open.
        return;
    }
    for (name, field) in fields {
        let named = schemas.iter().find_map(|schema| schema["properties"].get(name));
        let of_field = named.or(of_others).unwrap_or(&Value::Null);
        assert!(of_field.is_object(), "{place}.{name} is not described");
        check_value(description, of_field, field, &format!("{place}.{name}"));
    }
}

/// `schema`, and those of its alternatives that `value` has taken. The fields of a flattened enum
/// are in an alternative, and the other fields of the same object are beside it.
fn applicable<'a>(
    description: &'a Value,
    schema: &'a Value,
    value: &Value,
    place: &str,
) -> Vec<&'a Value> {
    let schema = resolve(description, schema);
    if let Some(mismatch) = mismatch(schema, value) {
        panic!("{place}: {value} {mismatch}");
    }

    let mut schemas = vec![schema];
    for choices in ["oneOf", "anyOf"].iter().filter_map(|keyword| schema[*keyword].as_array()) {
        let taken = choices.iter().find(|it| mismatch(resolve(description, it), value).is_none());
        let taken = taken.unwrap_or_else(|| panic!("{place}: {value} is none of {choices:?}"));
        schemas.extend(applicable(description, taken, value, place));
    }
    schemas
}

/// Why `value` does not fit `schema`. Of what is inside it, only the tag of an enum counts.
fn mismatch(schema: &Value, value: &Value) -> Option<String> {
    let has_type = |name: &Value| match name.as_str().unwrap_or_default() {
        "null" => value.is_null(),
        "boolean" => value.is_boolean(),
        "integer" => value.is_i64() || value.is_u64(),
        "number" => value.is_number(),
        "string" => value.is_string(),
        "array" => value.is_array(),
        "object" => value.is_object(),
        _ => panic!("no known type in {schema}"),
    };
    let is_of_type = match &schema["type"] {
        Value::Null if schema["oneOf"].is_array() || schema["anyOf"].is_array() => true,
        Value::Array(names) => names.iter().any(has_type),
        name => has_type(name),
    };
    if !is_of_type {
        return Some(format!("is no {}", schema["type"]));
    }
    if schema["enum"].as_array().is_some_and(|allowed| !allowed.contains(value)) {
        return Some(format!("is not among {}", schema["enum"]));
    }
    if schema.get("const").is_some_and(|constant| constant != value) {
        return Some(format!("is not {}", schema["const"]));
    }

    let fields = value.as_object()?;
    for name in schema["required"].as_array().into_iter().flatten() {
        let name = name.as_str().unwrap();
        let Some(field) = fields.get(name) else { return Some(format!("lacks {name}")) };
        if schema["properties"][name].get("const").is_some_and(|tag| tag != field) {
            return Some(format!("has another {name}"));
        }
    }
    None
}

#[test]
#[should_panic(expected = "GET /a/b: 200.extra is not described")]
fn a_field_that_is_not_described_is_noticed() {
    let schema = json!({ "type": "object", "properties": { "known": { "type": "integer" } } });
    let response = json!({ "content": { "application/json": { "schema": schema } } });
    let description =
        json!({ "paths": { "/a/{name}": { "get": { "responses": { "200": response } } } } });
    check(&description, "GET", "/a/b", 200, &json!({ "known": 1, "extra": 2 }));
}

#[test]
#[should_panic(expected = "answer.size is not described")]
fn a_field_of_another_alternative_is_noticed() {
    let variant = |tag: &str, field: &str| {
        let properties =
            json!({ "kind": { "type": "string", "const": tag }, field: { "type": "integer" } });
        json!({ "type": "object", "properties": properties, "required": ["kind"] })
    };
    let schema = json!({
        "type": "object",
        "properties": { "name": { "type": ["string", "null"] } },
        "oneOf": [variant("file", "size"), variant("folder", "entries")],
    });

    let folder = json!({ "name": null, "kind": "folder", "entries": 1 });
    check_value(&Value::Null, &schema, &folder, "valid");
    check_value(&Value::Null, &schema, &json!({ "kind": "folder", "size": 1 }), "answer");
}
