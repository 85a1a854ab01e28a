//! Gives the field of an enum, which prost keeps as a number, the name of its value in JSON.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A number that `E` does not know counts as its default, as it does for prost's getters.
pub(crate) fn serialize<E, S>(number: &i32, serializer: S) -> Result<S::Ok, S::Error>
where
    E: TryFrom<i32> + Default + Serialize,
    S: Serializer,
{
    E::try_from(*number).unwrap_or_default().serialize(serializer)
}

pub(crate) fn deserialize<'de, E, D>(deserializer: D) -> Result<i32, D::Error>
where
    E: Into<i32> + Deserialize<'de>,
    D: Deserializer<'de>,
{
    E::deserialize(deserializer).map(E::into)
}
