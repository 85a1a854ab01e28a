//! The table of members in a status. That of a cluster with regions has their distances.

use diagnosis::latency;

use super::view::{MemberRow, View};
use crate::commands::layout::{BAD, Cell, DOUBTFUL, GOOD, HEADING, PLAIN, Sheet};

pub(super) fn table(view: &View<'_>, sheet: &mut Sheet) {
    if view.is_spread {
        by_region(&view.members, sheet);
    } else {
        by_name(&view.members, sheet);
    }
}

fn by_name(members: &[MemberRow<'_>], sheet: &mut Sheet) {
    let headings = ["MEMBER", "ROLE", "LAG", "VERSION", "CLIENT URL"];
    let mut rows = vec![headings.map(|heading| Cell::new(heading, HEADING))];
    for row in members {
        rows.push([
            name(row),
            role(row),
            Cell::new(&lag_in_entries(row), PLAIN),
            text(row.version),
            text(row.member.client_urls.first().map(String::as_str)),
        ]);
    }
    sheet.table(&rows);
}

/// The leader's region comes first, and members without one last.
fn by_region(members: &[MemberRow<'_>], sheet: &mut Sheet) {
    let home = members.iter().find(|row| row.role == "leader").map(|row| &row.member.region);
    let mut sorted: Vec<_> = members.iter().collect();
    sorted.sort_by_key(|row| {
        let region = &row.member.region;
        (Some(region) != home, region.is_empty(), region)
    });

    let headings =
        ["REGION", "MEMBER", "ROLE", "TO JOURNAL", "TO LEADER", "LAG", "RELAY", "VERSION"];
    let mut rows = vec![headings.map(|heading| Cell::new(heading, HEADING))];
    for row in sorted {
        let standing = row.standing.copied().unwrap_or_default();
        let is_relay =
            |other: &&MemberRow<'_>| standing.connected && other.member.id == standing.relay_id;
        let relay = members.iter().find(is_relay);
        let to_leader = match row.standing {
            _ if row.role == "leader" => text(None),
            Some(standing) if !standing.connected => Cell::new("cut off", BAD),
            _ => distance(standing.leader_distance_seconds),
        };
        let lag = match standing.lag_seconds {
            _ if row.role == "leader" => "0".to_owned(),
            Some(seconds) => latency(seconds),
            // Without a leader, members can be compared only with one another.
            None if !members.iter().any(|other| other.role == "leader") => "-".to_owned(),
            None => lag_in_entries(row),
        };
        rows.push([
            text(Some(&row.member.region)),
            name(row),
            role(row),
            distance(standing.journal_distance_seconds),
            to_leader,
            Cell::new(&lag, PLAIN),
            relay.map_or_else(|| text(None), name),
            text(row.version),
        ]);
    }
    sheet.table(&rows);
}

fn name(row: &MemberRow<'_>) -> Cell {
    match row.member.name.as_str() {
        "" => Cell::new(&format!("{:x}", row.member.id), PLAIN),
        name => Cell::new(name, PLAIN),
    }
}

fn role(row: &MemberRow<'_>) -> Cell {
    match row.role {
        "leader" => Cell::new(row.role, GOOD),
        "follower" | "detached" if row.member.observer => Cell::new("observer", PLAIN),
        "follower" | "learner" | "unknown" => Cell::new(row.role, PLAIN),
        "unreachable" => Cell::new(row.role, BAD),
        _ => Cell::new(row.role, DOUBTFUL),
    }
}

fn lag_in_entries(row: &MemberRow<'_>) -> String {
    match row.progress.map(|progress| progress.lag_entries) {
        None => "-".to_owned(),
        Some(0) => "0".to_owned(),
        Some(1) => "1 entry".to_owned(),
        Some(entries) => format!("{entries} entries"),
    }
}

fn distance(seconds: Option<f64>) -> Cell {
    text(seconds.map(latency).as_deref())
}

/// A dash stands for nothing.
fn text(text: Option<&str>) -> Cell {
    Cell::new(text.filter(|text| !text.is_empty()).unwrap_or("-"), PLAIN)
}
