//! Prints what a new state does to the keys, by prefix, and to leases and users.

use recovery::{Changes, Difference, Rest};

/// The rows of the table. The rest is summed up in one more.
const MAX_ROWS: usize = 40;

/// A table with the largest changes of keys first, and a line on all else. Ends without a line
/// break.
pub(super) fn table(difference: &Difference) -> String {
    let mut lines = keys(difference);
    lines.extend(difference.rest.map(rest));
    lines.join("\n")
}

fn keys(difference: &Difference) -> Vec<String> {
    if difference.total.sum() == 0 {
        return vec!["  no key changes".to_owned()];
    }
    let mut rows: Vec<_> = difference.prefixes.iter().collect();
    rows.sort_by_key(|it| std::cmp::Reverse(it.changes.sum()));
    rows.truncate(MAX_ROWS);

    let mut lines = vec![format!("  {:>9} {:>9} {:>9}  prefix", "added", "changed", "removed")];
    let mut others = difference.total;
    for it in rows {
        // Keys are their users' text, and may have escape sequences.
        lines.push(row(it.changes, &it.prefix.escape_debug().to_string()));
        others.added -= it.changes.added;
        others.changed -= it.changes.changed;
        others.removed -= it.changes.removed;
    }
    if others.sum() > 0 {
        lines.push(row(others, "(other prefixes)"));
    }
    lines.push(row(difference.total, "(all keys)"));
    lines
}

fn row(Changes { added, changed, removed }: Changes, name: &str) -> String {
    format!("  {added:>9} {changed:>9} {removed:>9}  {name}")
}

fn rest(rest: Rest) -> String {
    let authentication = match (rest.authentication_before, rest.authentication_after) {
        (false, false) => "stays off",
        (true, true) => "stays on",
        (false, true) => "is turned on",
        (true, false) => "is TURNED OFF",
    };
    let [leases, users, roles] = [rest.leases, rest.users, rest.roles].map(counts);
    format!("  leases: {leases}; users: {users}; roles: {roles}; authentication {authentication}")
}

fn counts(Changes { added, changed, removed }: Changes) -> String {
    let counts = [(added, "added"), (changed, "changed"), (removed, "removed")];
    let counts = counts.iter().filter(|(count, _)| *count > 0);
    let text = Vec::from_iter(counts.map(|(count, what)| format!("{count} {what}"))).join(", ");
    if text.is_empty() { "no change".to_owned() } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rows_add_up_and_keys_cannot_steer_the_terminal() {
        let changes = |removed| Changes { removed, ..Changes::default() };
        let mut difference = Difference { total: changes(150), ..Difference::default() };
        let row = |prefix, count| recovery::PrefixChanges { prefix, changes: changes(count) };
        difference.prefixes.push(row("\x1b[2J/".to_owned(), 100));
        difference.prefixes.extend((0..50).map(|n| row(format!("a{n}"), 1)));

        let table = table(&difference);
        let lines: Vec<&str> = table.lines().collect();
        assert!(lines[1].ends_with(r"100  \u{1b}[2J/"), "{table}");
        assert!(lines[41].ends_with(" 11  (other prefixes)"), "{table}");
        assert!(lines[42].ends_with(" 150  (all keys)"), "{table}");
    }
}
