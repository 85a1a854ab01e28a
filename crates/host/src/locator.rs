//! Tells the members of this host what the catalogue says of their backends.

use std::sync::Arc;

use account::{AccountId, Contents};
use server::hosted::{Locator, Relocating};
use tokio::sync::watch;

pub(crate) struct ByCatalogue(pub(crate) watch::Receiver<Arc<Contents>>);

impl Locator for ByCatalogue {
    fn backends_of(&self, account: u64) -> Option<Vec<String>> {
        Some(self.0.borrow().account_by_id(AccountId(account))?.place.all().cloned().collect())
    }

    fn relocation(&self) -> Option<Relocating> {
        let relocation = self.0.borrow().relocation()?.clone();
        Some(Relocating { from: relocation.from, to: relocation.to })
    }
}

#[cfg(test)]
mod tests {
    use account::place;

    #[test]
    fn the_catalogue_and_the_settings_have_the_same_names_for_backends() {
        assert_eq!(place::DEFAULT, config::backends::DEFAULT_BACKEND);
        assert_eq!(place::NEXT, server::hosted::NEXT_BACKEND);
    }
}
