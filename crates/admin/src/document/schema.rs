//! The schema of an account's document in `openapi.yaml`.
//!
//! It is not derived, because the API reads a document with `read` and not with serde. The limits
//! and the defaults are the reader's own. The controller's tests compare its resource with this
//! schema, and follow no references.

use std::borrow::Cow;

use account::Document;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde_json::{Value, json};

use super::read::{
    CLIENT_FIELDS, FIELDS, MAX_CERTIFICATES, MAX_CLIENT_NAMES, MAX_COPIES, MAX_QUOTA, MAX_RATE,
    MAX_REGIONS, MIN_MEMORY, MIN_QUOTA,
};
use super::units::size_text;
use super::written::Written;
use crate::schemas::Name;

impl JsonSchema for Written {
    fn schema_name() -> Cow<'static, str> {
        "Document".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let default = Self::from(&Document::new("any".parse().expect("a name")));
        let quota = format!("A size from {} to {}.", size_text(MIN_QUOTA), size_text(MAX_QUOTA));
        let memory = format!("From {}. By default a quarter of a host.", size_text(MIN_MEMORY));

        json_schema!({
            "description": "What an operator declares. In an answer, every field is filled in, \
                except clients.of, clients.passwords, memory, backend, gather_writes, archive_lag, \
                protected and limited_ca if they are not set, and clients.unrestricted.",
            "type": "object",
            "additionalProperties": false,
            "required": ["name"],
            "properties": {
                "name": generator.subschema_for::<Name>(),
                "clients": clients(),
                "quota": { "type": "string", "default": default.quota, "description": quota },
                "memory": { "type": ["string", "null"], "description": memory },
                "throughput": throughput(&default),
                "copies": {
                    "description": "In each region.",
                    "type": "integer",
                    "minimum": 1,
                    "maximum": MAX_COPIES,
                    "default": default.copies,
                },
                "regions": texts(
                    MAX_REGIONS,
                    "It runs in each of these. With none, on any hosts near the journal.",
                ),
                "backend": {
                    "description": "The backend in which it is to be. Without one, it stays where \
                        it is, and a new account goes where there is room.",
                    "type": ["string", "null"],
                },
                "gather_writes": {
                    "description": "From 0 to 1s. By default the hosts' --gather-writes.",
                    "type": ["string", "null"],
                },
                "archive_lag": {
                    "description": "From 1s to 30s. By default the hosts' --archive-lag.",
                    "type": ["string", "null"],
                },
                "retention": retention(&default),
                "protected": {
                    "description": "The account cannot be deleted.",
                    "type": "boolean",
                    "default": default.protected,
                },
                "limited_ca": {
                    "description": "A CA that this document adds counts as declared by a limited \
                        administrator.",
                    "type": "boolean",
                },
            },
        })
    }
}

fn clients() -> Value {
    let properties = json!({
        "certificates": texts(MAX_CERTIFICATES, "Single client certificates in PEM."),
        "ca": { "type": ["string", "null"], "description": "One or more CAs in PEM." },
        "names": texts(
            MAX_CLIENT_NAMES,
            "The common names that certificates from the CA may have. Without the field, any. An \
             empty list, or the removal of the field, is refused if it would newly admit any.",
        ),
        "unrestricted": {
            "description":
                "Confirms that every certificate of the CA is admitted. It is not stored.",
            "type": "boolean",
        },
        "of": {
            "description": "Another account, which must exist, whose clients may use this one too.",
            "type": ["string", "null"],
        },
        "passwords": {
            "description": "A client needs no certificate if it connects to the account's host \
                name and logs in as one of its users.",
            "type": "boolean",
        },
    });
    section("The clients that are trusted beside those with issued credentials.", &properties)
}

fn throughput(default: &Written) -> Value {
    let floor = default.throughput.floor;
    let properties = json!({
        "floor": { "type": "integer", "minimum": 0, "maximum": MAX_RATE, "default": floor },
        "ceiling": { "type": ["integer", "null"], "minimum": 1, "maximum": MAX_RATE },
    });
    section("In small requests a second.", &properties)
}

fn retention(default: &Written) -> Value {
    let properties = json!({
        "history": {
            "description": "With 0 only clients compact.",
            "type": "string",
            "default": default.retention.history,
        },
        "backup": {
            "description": "Null is the hosts' --archive-retention.",
            "type": ["string", "null"],
        },
        "deleted": { "type": "string", "default": default.retention.deleted },
    });
    section("Durations with the units s, m, h and d.", &properties)
}

fn section(description: &str, properties: &Value) -> Value {
    json!({
        "description": description,
        "type": "object",
        "additionalProperties": false,
        "properties": properties,
    })
}

fn texts(most: usize, description: &str) -> Value {
    json!({
        "description": description,
        "type": "array",
        "maxItems": most,
        "items": { "type": "string" },
    })
}

#[test]
fn the_schema_has_the_fields_that_the_reader_takes() {
    use std::collections::BTreeSet;

    fn fields(schema: &Value) -> BTreeSet<&str> {
        schema["properties"].as_object().unwrap().keys().map(String::as_str).collect()
    }

    let schema = Written::json_schema(&mut SchemaGenerator::default()).to_value();
    assert_eq!(fields(&schema), BTreeSet::from(FIELDS));

    // The API reads no files.
    let mut of_clients = fields(&schema["properties"]["clients"]);
    of_clients.extend(["certificate_files", "ca_file"]);
    assert_eq!(of_clients, BTreeSet::from(CLIENT_FIELDS));
}
