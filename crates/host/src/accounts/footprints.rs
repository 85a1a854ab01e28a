//! Changes the footprint of an account while a load waits.

use std::time::Duration;

use account::{AccountId, Change, Contents, Footprint};
use tokio::time::timeout;

use crate::catalogue::CatalogueError;
use crate::context::Context;

/// A load goes on without its change if the catalogue takes longer, because a host whose database
/// is full must still serve.
const EDIT_TIMEOUT: Duration = Duration::from_secs(2);

/// Changes the footprint, if the catalogue answers in time.
pub(super) async fn edit(context: &Context, id: AccountId, edit: impl Fn(&mut Footprint)) {
    let plan = |contents: &Contents| {
        let before = contents.footprint(id);
        let mut footprint = before.clone();
        edit(&mut footprint);
        let change = (footprint != before).then_some(Change::Footprint(id, Some(footprint)));
        Ok::<_, CatalogueError>((change.into_iter().collect(), ()))
    };
    drop(timeout(EDIT_TIMEOUT, context.catalogue.change(plan)).await);
}
