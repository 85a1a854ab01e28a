//! Describes the durability that an account's settings give.

use std::fmt;

use crate::account::{Account, Consistency};

/// The durability of acknowledged writes. `Display` explains it to the operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Guarantee {
    /// The number of regions.
    pub(crate) regions: usize,
    pub(crate) strong: bool,
    description: String,
}

impl Guarantee {
    pub(crate) fn of(account: &Account) -> Self {
        let write = &account.write_region;
        let regions = account.regions.len();
        let strong = account.consistency == Consistency::Strong;
        let description = match account.consistency {
            _ if regions == 1 => format!("one region, {write}: a region's loss stops it"),
            Consistency::Strong => format!(
                "strong consistency, written in {write}, read in any of {regions} regions: a \
                 region's loss loses nothing"
            ),
            Consistency::Bounded { versions, seconds } => format!(
                "bounded staleness, written and read in {write}: if that region is lost, so may be \
                 what was acknowledged within {seconds} s or {versions} versions before, in spite \
                 of {} other regions",
                regions - 1
            ),
        };
        Self { regions, strong, description }
    }

    /// Returns true if acknowledged writes survive the loss of one region.
    #[must_use]
    pub fn survives_a_region(&self) -> bool {
        self.strong && self.regions > 1
    }
}

impl fmt::Display for Guarantee {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.description)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guarantee_describes_the_loss_of_a_region() {
        let mut account = Account {
            consistency: Consistency::Strong,
            write_region: "West Europe".into(),
            regions: vec!["West Europe".into(), "North Europe".into()],
        };
        assert!(Guarantee::of(&account).survives_a_region());
        account.consistency = Consistency::Bounded { versions: 100_000, seconds: 300 };
        let bounded = Guarantee::of(&account);
        assert!(!bounded.survives_a_region());
        assert!(bounded.to_string().contains("within 300 s or 100000 versions"), "{bounded}");
        account.regions.pop();
        assert!(Guarantee::of(&account).to_string().contains("one region"));
    }
}
