//! Reads and writes the short texts that hosts leave for each other in a backend.

use futures::{StreamExt, stream};
use journal::{JournalError, Objects};

use crate::start::StartError;
use crate::start::moves::{read_object, write_object};

pub(super) async fn read(objects: &dyn Objects, name: &str) -> Result<Option<String>, StartError> {
    Ok(read_object(objects, name).await?.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
}

/// Gives an object this content. Returns what it has, which differs if another host has come first.
pub(super) async fn write(
    objects: &dyn Objects,
    name: &str,
    text: String,
) -> Result<String, StartError> {
    let written = write_object(objects, name, text.clone().into()).await;
    outcome(objects, name, text, written).await
}

/// As [`write()`], but never replaces a content.
pub(super) async fn create(
    objects: &dyn Objects,
    name: &str,
    text: String,
) -> Result<String, StartError> {
    let written = objects.put(name, stream::iter([Ok(text.clone().into())]).boxed()).await;
    outcome(objects, name, text, written).await
}

async fn outcome(
    objects: &dyn Objects,
    name: &str,
    text: String,
    written: Result<(), JournalError>,
) -> Result<String, StartError> {
    match written {
        Ok(()) => Ok(text),
        Err(error @ JournalError::Occupied(_)) => {
            read(objects, name).await?.ok_or_else(|| error.into())
        }
        Err(error) => Err(error.into()),
    }
}
