//! The gateway's OpenAPI document, generated from the routes and descriptors that it serves.

use std::sync::LazyLock;

use bytes::Bytes;
use serde_json::{Map, Value, json};
use services::ETCD_VERSION;

use super::routes::{ROUTES, Route};
use super::schema::{Field, FieldType, Message, SCHEMA};

/// The name of the error schema.
const STATUS: &str = "Status";

/// Returns the OpenAPI document as JSON.
#[must_use]
pub fn document() -> Bytes {
    static DOCUMENT: LazyLock<Bytes> = LazyLock::new(|| format!("{:#}\n", root()).into());
    DOCUMENT.clone()
}

fn root() -> Value {
    json!({
        "openapi": "3.0.3",
        "info": {
            "title": "The etcd API as JSON, as Meridian serves it",
            "version": ETCD_VERSION,
            "description": "Every call is a POST. 64-bit integers are strings (numbers are \
                accepted), bytes are base64, default values are omitted, and unknown fields are \
                ignored. With authentication enabled, send the token from /v3/auth/authenticate \
                in the Authorization header.",
        },
        "paths": ROUTES.iter().map(|route| (route.path, path(route))).collect::<Value>(),
        "components": {
            "schemas": schemas(),
            "securitySchemes": {
                "token": {"type": "apiKey", "in": "header", "name": "Authorization"},
            },
        },
        "security": [{}, {"token": []}],
    })
}

fn path(route: &Route) -> Value {
    let name = route.method.name();
    let mut post = json!({
        "tags": [name.service.rsplit('.').next()],
        "summary": format!("{}/{}", name.service, name.method),
        // Operation ids must be unique, and some methods have several paths.
        "operationId": route.path["/v3/".len()..].replace('/', "_"),
        "requestBody": {"required": true, "content": content(&reference(route.request))},
    });
    let mut response = reference(route.reply);
    let error = reference(STATUS);
    if name.kind != grpc::MethodKind::Unary {
        let mut text = "Each response line has a `result`, or a final `error`.".to_owned();
        if name.kind == grpc::MethodKind::Bidirectional {
            text += " The request body may hold several messages.";
        }
        post["description"] = text.into();
        response = json!({"type": "object", "properties": {"result": response, "error": error}});
    }
    post["responses"] = json!({
        "200": {"description": "Success.", "content": content(&response)},
        "default": {"description": "An error, mapped from gRPC.", "content": content(&error)},
    });
    json!({"post": post})
}

fn content(schema: &Value) -> Value {
    json!({"application/json": {"schema": schema}})
}

fn reference(name: &str) -> Value {
    json!({"$ref": format!("#/components/schemas/{name}")})
}

/// Returns the schemas of all messages reachable from a route.
fn schemas() -> Map<String, Value> {
    let code = json!({"type": "integer", "description": "The gRPC status code."});
    let status =
        json!({"type": "object", "properties": {"code": code, "message": {"type": "string"}}});
    let mut schemas = Map::from_iter([(STATUS.to_owned(), status)]);
    let names = ROUTES.iter().flat_map(|route| [route.request, route.reply]);
    let mut pending: Vec<_> =
        names.filter_map(|name| SCHEMA.find(name)).map(FieldType::Message).collect();
    while let Some(kind) = pending.pop() {
        let FieldType::Message(index) = kind else { continue };
        let message = &SCHEMA.messages[index];
        if schemas.insert(message.name.clone(), message_schema(message)).is_none() {
            pending.extend(message.fields.iter().map(|field| field.kind));
        }
    }
    schemas
}

fn message_schema(message: &Message) -> Value {
    let mut schema = json!({"type": "object"});
    if !message.description.is_empty() {
        schema["description"] = json!(message.description);
    }
    for field in &message.fields {
        schema["properties"][&field.name] = field_schema(field);
    }
    schema
}

fn field_schema(field: &Field) -> Value {
    let item = match field.kind {
        FieldType::Bool => json!({"type": "boolean"}),
        FieldType::Int32 | FieldType::Uint32 => {
            json!({"type": "integer", "format": field.kind.name()})
        }
        FieldType::Int64 | FieldType::Uint64 => {
            json!({"type": "string", "format": field.kind.name()})
        }
        FieldType::Text => json!({"type": "string"}),
        FieldType::Bytes => json!({"type": "string", "format": "byte"}),
        FieldType::Enum(index) => {
            let names: Vec<_> = SCHEMA.enums[index].values.iter().map(|(name, _)| name).collect();
            json!({"type": "string", "enum": names})
        }
        FieldType::Message(index) => reference(&SCHEMA.messages[index].name),
    };
    if field.repeated { json!({"type": "array", "items": item}) } else { item }
}
