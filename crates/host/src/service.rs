//! Creates the service's record in a new catalogue, and refuses one that this program cannot use.

use std::time::Duration;

use account::{Change, Contents, Service, authority};
use tokio::time::sleep;

use crate::catalogue::{Catalogue, CatalogueError};

/// The pause after a write to the catalogue has failed.
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// Waits until the catalogue has the record, and writes it if no other host does. Returns true if
/// this host has. The error is the reason for which the host cannot run.
pub(crate) async fn establish(catalogue: &Catalogue) -> Result<bool, String> {
    drop(catalogue.subscribe().wait_for(|contents| contents.revision > 0).await);

    // A write that reports a failure may have taken effect, so the CA is made only once, and the
    // record shows whose it is.
    let authority = authority::of_service().map_err(|error| error.to_string())?;
    let own = Service::new(authority);
    let mut has_warned = false;
    loop {
        let contents = catalogue.contents();
        check(&contents)?;
        if let Some(service) = &contents.service {
            return Ok(**service == own);
        }

        // If two first hosts race, the loser plans again and finds the winner's record.
        let plan = |contents: &Contents| {
            let change = contents.service.is_none().then(|| Change::Service(own.clone()));
            Ok::<_, CatalogueError>((change.into_iter().collect(), ()))
        };
        if let Err(error) = catalogue.change(plan).await {
            if !std::mem::replace(&mut has_warned, true) {
                tracing::warn!(%error, "cannot create the service yet");
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}

/// Completes with the reason once another host has written a record that this one cannot use.
pub(crate) async fn outgrown(catalogue: &Catalogue) -> String {
    let mut changes = catalogue.subscribe();
    loop {
        let checked = check(&changes.borrow_and_update());
        if let Err(why) = checked {
            return why;
        }
        if changes.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}

fn check(contents: &Contents) -> Result<(), String> {
    if let Some(why) = contents.unreadable.get(Contents::SERVICE) {
        return Err(format!(
            "the service's record in the catalogue cannot be read ({why}); if a newer release has \
             written it, run that release"
        ));
    }
    match &contents.service {
        Some(service) if service.format > Service::FORMAT => Err(format!(
            "the catalogue has format {}, and this release knows only {}: run the release that the \
             other hosts have, or a newer one",
            service.format,
            Service::FORMAT
        )),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_newer_or_unreadable_record_is_refused() {
        let mut contents = Contents::default();
        assert_eq!(check(&contents), Ok(()));

        let authority = authority::of_service().unwrap();
        let newer = Service { format: Service::FORMAT + 1, ..Service::new(authority) };
        contents.apply(&Change::Service(newer));
        assert!(check(&contents).unwrap_err().contains("this release knows only"));

        contents.set(Contents::SERVICE, Some(b"{}"));
        assert!(check(&contents).unwrap_err().contains("cannot be read"));
    }
}
