//! Says what it risks if a restored store does not begin a new timeline.

use state::{LONG_REVISIONS, Revision};

use crate::plan::Revisions;

/// What happens to clients that have seen a revision which the restored store gives out again.
const RISK: &str = "caches such as those of Kubernetes then stay wrong without an error";

/// The warnings for a state of revision `before`. `archived` is the highest revision in the source,
/// if that is an archive.
#[must_use]
pub fn warnings(revisions: Revisions, before: Revision, archived: Option<Revision>) -> Vec<String> {
    let after = match (revisions, archived) {
        (Revisions::NewTimeline, _) => return Vec::new(),
        (Revisions::Kept, None) => {
            return vec![format!(
                "the revision stays {before}. If the store was written to after this copy was \
                 made, later revisions will be given out twice; {RISK}. In that case, restore with \
                 --new-timeline"
            )];
        }
        (Revisions::Kept, Some(_)) => before,
        (Revisions::RaisedBy(by), _) => Revision(before.0.saturating_add_unsigned(by)),
    };

    let danger = match archived {
        Some(highest) if after < highest => format!(
            "the archive has revisions up to {highest}, so those after {after} will be given out \
             twice"
        ),
        _ => format!(
            "if clients have seen a revision above {after}, as after an earlier restore, it will \
             be given out twice"
        ),
    };
    let safe = match archived {
        Some(_) => "Restore without --bump-revision to be safe",
        None => "Restore with --new-timeline instead to be safe",
    };

    let mut warnings = vec![format!("{danger}; {RISK}. {safe}")];
    if after >= LONG_REVISIONS {
        warnings.push(
            "clients in Lua round revisions of more than 14 digits, and those in JavaScript \
             revisions above 2^53"
                .to_owned(),
        );
    }
    warnings
}
