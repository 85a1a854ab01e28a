//! The small objects beside a journal by which members know of a move, and those that move along.

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use journal::stored::{self, OnMove, Place};
use journal::{JournalError, Objects};

/// Beside the old journal while a move is prepared: the target's address. Members take it from
/// here, and not from a peer's request, because only who may write the journal may choose it.
pub(super) const NEXT: &str = stored::MOVE_TARGET;
/// Beside the target until its copy is complete: the old journal, for people. No member starts on a
/// journal that has it.
pub(super) const PREVIOUS: &str = stored::MOVE_SOURCE;
/// Beside an old journal in a bucket: its own address. The incarnation of a bucket is its name,
/// which a copy at another endpoint has too.
pub(super) const ORIGIN: &str = stored::MOVE_ORIGIN;
/// The beginning of a name that ends with the store's cluster id.
const CLUSTER: &str = stored::CLUSTER_ID;

pub(super) fn cluster_name(cluster_id: u64) -> String {
    format!("{CLUSTER}{cluster_id:x}")
}

pub(super) fn cluster_id_among(names: &[String]) -> Option<u64> {
    names.iter().find_map(|name| u64::from_str_radix(name.strip_prefix(CLUSTER)?, 16).ok())
}

/// Has new members take this cluster id instead of the one that their flags derive, unless the
/// journal names one already.
pub(in crate::start) async fn name_cluster(
    objects: &dyn Objects,
    cluster_id: u64,
) -> Result<(), JournalError> {
    match cluster_id_among(&objects.names().await?) {
        Some(_) => Ok(()),
        None => write(objects, &cluster_name(cluster_id), Bytes::new()).await,
    }
}

pub(crate) async fn read(objects: &dyn Objects, name: &str) -> Result<Option<Bytes>, JournalError> {
    let Some(pieces) = objects.get(name).await? else { return Ok(None) };
    let pieces: Vec<Bytes> = pieces.try_collect().await?;
    Ok(Some(pieces.concat().into()))
}

pub(super) async fn read_text(
    objects: &dyn Objects,
    name: &str,
) -> Result<Option<String>, JournalError> {
    Ok(read(objects, name).await?.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
}

/// Makes `content` that of the object. One that has it already is never missing in between.
pub(crate) async fn write(
    objects: &dyn Objects,
    name: &str,
    content: Bytes,
) -> Result<(), JournalError> {
    match read(objects, name).await? {
        Some(found) if found == content => return Ok(()),
        Some(_) => objects.delete(name).await?,
        None => {}
    }
    objects.put(name, stream::iter([Ok(content)]).boxed()).await
}

/// Copies the objects of `places` that belong to the store, and not to one database.
pub(super) async fn carry(
    from: &dyn Objects,
    to: &dyn Objects,
    places: &[Place],
) -> Result<(), JournalError> {
    for name in stored::select(places, &from.names().await?, |it| it.on_move == OnMove::Carried) {
        if let Some(content) = read(from, &name).await? {
            write(to, &name, content).await?;
        }
    }
    Ok(())
}

/// The journal from which a move to this one has begun, unless that move has finished.
pub(crate) async fn unfinished_move(objects: &dyn Objects) -> Result<Option<String>, JournalError> {
    read_text(objects, PREVIOUS).await
}

/// Lets members start on the target of a move.
pub(super) async fn release(objects: &dyn Objects) -> Result<(), JournalError> {
    objects.delete(PREVIOUS).await
}
