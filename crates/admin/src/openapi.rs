//! Serves the description of the API as JSON. `routes/description.rs` generates its YAML.

use config::node::{Document, Node};
use serde_json::Value;

use crate::call::{Call, Reply};
use crate::error::ApiError;

const SOURCE: &str = include_str!("../openapi.yaml");

/// `GET /openapi.json`
pub(crate) async fn serve(_: Call) -> Result<Reply, ApiError> {
    let mut description = parse(SOURCE)?;
    description["info"]["version"] = env!("CARGO_PKG_VERSION").into();
    Ok(Reply::json(&description))
}

pub(crate) fn parse(yaml: &str) -> Result<Value, ApiError> {
    let document = Document::parse(yaml).map_err(ApiError::internal)?;
    Ok(to_json(document.root))
}

fn to_json(node: Node) -> Value {
    match node {
        Node::Null => Value::Null,
        Node::Bool(value) => value.into(),
        Node::Int(number) => i64::try_from(number).ok().into(),
        Node::Float(number) => number.into(),
        Node::Text(text) => text.into(),
        Node::List(items) => items.into_iter().map(to_json).collect(),
        Node::Map(entries) => entries.into_iter().map(|it| (it.key, to_json(it.value))).collect(),
    }
}
