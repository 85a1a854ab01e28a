//! Encodes and decodes what members tell each other about their places and distances.

use std::time::Duration;

use engine::replication::{Overview, Place, Reach, Report, Standing, Wants};
use journal::Slot;
use pb::wants::Entries;
use state::{Member, MemberId};
use wire::peer as pb;

pub(super) fn encode_reach(reach: Reach) -> pb::Reach {
    match reach {
        Reach::Leader { is_observer, wants } => {
            pb::Reach { calls_relay: false, is_observer, wants: Some(encode_wants(wants)) }
        }
        Reach::Relay => pb::Reach { calls_relay: true, ..pb::Reach::default() },
    }
}

pub(super) fn decode_reach(reach: pb::Reach) -> Reach {
    if reach.calls_relay {
        return Reach::Relay;
    }
    let wants = decode_wants(reach.wants.unwrap_or_default());
    Reach::Leader { is_observer: reach.is_observer, wants }
}

pub(super) fn encode_wants(wants: Wants) -> pb::Wants {
    let entries = match wants {
        Wants::NewEntries => None,
        Wants::EntriesAfter(slot) => Some(Entries::After(slot.0)),
        Wants::NoEntries => Some(Entries::None(pb::Nothing {})),
    };
    pb::Wants { entries }
}

pub(super) fn decode_wants(wants: pb::Wants) -> Wants {
    match wants.entries {
        None => Wants::NewEntries,
        Some(Entries::After(slot)) => Wants::EntriesAfter(Slot(slot)),
        Some(Entries::None(_)) => Wants::NoEntries,
    }
}

pub(super) fn encode_report(report: Report) -> pb::Report {
    pb::Report {
        standing: Some(encode_standing(report.standing)),
        newest_distance: report.newest_distance.map(micros),
        sent_at: micros(report.sent_at),
    }
}

pub(super) fn decode_report(report: pb::Report) -> Report {
    Report {
        standing: decode_standing(report.standing.unwrap_or_default()),
        newest_distance: report.newest_distance.map(Duration::from_micros),
        sent_at: Duration::from_micros(report.sent_at),
    }
}

pub(super) fn encode_overview(overview: Overview) -> pb::Overview {
    pb::Overview {
        members: overview.members.into_iter().map(encode_standing).collect(),
        applied: overview.applied.0,
        report_sent_at: overview.report_sent_at.map(micros),
    }
}

pub(super) fn decode_overview(overview: pb::Overview) -> Overview {
    Overview {
        members: overview.members.into_iter().map(decode_standing).collect(),
        applied: Slot(overview.applied),
        report_sent_at: overview.report_sent_at.map(Duration::from_micros),
    }
}

fn encode_standing(standing: Standing) -> pb::Standing {
    pb::Standing {
        member: standing.member.0,
        region: standing.place.region,
        is_observer: standing.place.is_observer,
        is_connected: standing.is_connected,
        journal_distance: standing.journal_distance.map(micros),
        leader_distance: standing.leader_distance.map(micros),
        lag: standing.lag.map(micros),
        relay: standing.relay.map(|member| member.0),
    }
}

fn decode_standing(standing: pb::Standing) -> Standing {
    // The leader repeats each member's region to all others, so it must not be of any size.
    let mut region = standing.region;
    region.truncate(region.floor_char_boundary(Member::MAX_TEXT));

    Standing {
        member: MemberId(standing.member),
        place: Place { region, is_observer: standing.is_observer },
        is_connected: standing.is_connected,
        journal_distance: standing.journal_distance.map(Duration::from_micros),
        leader_distance: standing.leader_distance.map(Duration::from_micros),
        lag: standing.lag.map(Duration::from_micros),
        relay: standing.relay.map(MemberId),
    }
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}
