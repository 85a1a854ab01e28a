//! Types that stand for a field's own type in `openapi.yaml`, through `#[schemars(with)]`.
//!
//! They give a name or a narrower schema to plain texts and numbers, and keep `schemars` out of the
//! crate `account`. Generated clients depend on the names. A type with `inline` gets none.

#![allow(dead_code, reason = "only the schemas of these types are used")]

use schemars::JsonSchema;
use serde::Serialize;

/// The name of an account, which is a DNS label in lower case.
#[derive(JsonSchema)]
#[schemars(extend("pattern" = "^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$"))]
pub(crate) struct Name(String);

#[derive(JsonSchema)]
pub(crate) struct Texts(Vec<String>);

/// The round trip to the journal. Null if it is not known, as with a single host.
#[derive(JsonSchema)]
pub(crate) struct Distance(Option<f64>);

/// How much later than the leader a write is there. Null if it is not known.
#[derive(JsonSchema)]
pub(crate) struct Lag(Option<f64>);

#[derive(JsonSchema)]
#[schemars(inline, extend("enum" = ["NOSPACE", "CORRUPT"]))]
pub(crate) struct Alarm(String);

#[derive(JsonSchema)]
#[schemars(inline, extend("enum" = ["up", "drained", "suspected", "leaving", "down", "silent"]))]
pub(crate) struct HostState(String);

// With `remote`, this does not compile unless it has the variants of the original.
#[derive(Serialize, JsonSchema)]
#[serde(remote = "account::Presence", rename_all = "snake_case")]
#[schemars(inline)]
pub(crate) enum Presence {
    Up,
    Suspected,
    Leaving,
    Down,
}

/// An object whose fields are not described here.
#[derive(JsonSchema)]
#[schemars(inline)]
pub(crate) struct Opaque {}
