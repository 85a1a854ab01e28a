//! Chooses, from the answers of all endpoints, what the text and the JSON of a status show.

use diagnosis::{Attempt, Examination, Report, WentBackJson};
use wire::doctor::{Member, Progress, Standing, Summary};

/// The contents of a status.
pub(super) struct View<'a> {
    pub(super) report: &'a Report,
    pub(super) attempts: &'a [Attempt],
    /// The answer whose summary is shown. `None` if no endpoint has told anything.
    pub(super) source: Option<&'a Attempt>,
    /// Sorted by name. Empty if no member could be examined.
    pub(super) members: Vec<MemberRow<'a>>,
    /// The cluster has regions, observers or distances to show.
    pub(super) is_spread: bool,
    /// The flags with which a printed command reaches the same members.
    pub(super) connection: String,
}

/// One member of the cluster.
pub(super) struct MemberRow<'a> {
    pub(super) member: &'a Member,
    /// The member's own word for it, or "learner", "unreachable", "unstarted" or "unknown".
    pub(super) role: &'a str,
    pub(super) progress: Option<&'a Progress>,
    pub(super) standing: Option<&'a Standing>,
    pub(super) version: Option<&'a str>,
}

impl<'a> View<'a> {
    /// The store's last way back, with commands that reach it as this one did.
    pub(super) fn went_back(&self) -> Option<WentBackJson> {
        let went_back = self.summary()?.went_back.as_ref()?;
        let flags = if went_back.is_account { "" } else { &self.connection };
        Some(WentBackJson::from(went_back).with_flags(flags))
    }

    pub(super) fn of(examination: &'a Examination) -> Self {
        let Examination { attempts, report } = examination;

        // The leader knows most: only it appends, and writes the archive.
        let rank = |attempt: &&Attempt| {
            (attempt.diagnosis().is_none(), !attempt.is_ready(), !leads(attempt))
        };
        let has_told = |it: &&Attempt| it.diagnosis().is_some() || it.summary().is_some();
        let source = attempts.iter().filter(has_told).min_by_key(rank);

        let members = source.and_then(Attempt::diagnosis).into_iter().flat_map(|it| &it.members);
        let mut members: Vec<_> = members.map(|member| MemberRow::of(member, attempts)).collect();
        members.sort_by_key(|row| (row.member.name.is_empty(), &row.member.name));

        let diagnosis = source.and_then(Attempt::diagnosis);
        let is_spread = diagnosis.is_some_and(|it| diagnosis::is_spread(&it.members));
        Self { report, attempts, source, members, is_spread, connection: String::new() }
    }

    pub(super) fn summary(&self) -> Option<&'a Summary> {
        self.source?.summary()
    }
}

impl<'a> MemberRow<'a> {
    /// Completes what one member knows about `member` with what that has answered itself.
    fn of(member: &'a Member, attempts: &'a [Attempt]) -> Self {
        let answer = attempts.iter().find(|attempt| attempt.member_id() == Some(member.id));
        let diagnosis = answer.and_then(Attempt::diagnosis);
        let own = diagnosis.and_then(|it| it.members.iter().find(|own| own.id == member.id));
        let progress = member.progress.as_ref().or(own.and_then(|own| own.progress.as_ref()));
        let standing = member.standing.as_ref().or(own.and_then(|own| own.standing.as_ref()));

        let has_failed = |attempt: &Attempt| {
            attempt.result.is_err() && member.client_urls.contains(&attempt.endpoint)
        };
        let role = match (progress, answer) {
            _ if member.name.is_empty() => "unstarted",
            (Some(_), _) if member.learner => "learner",
            (Some(progress), _) => &progress.role,
            // An older release tells only whether it leads, and whether it is ready.
            (None, Some(answer)) if leads(answer) => "leader",
            (None, Some(answer)) if answer.is_ready() => "follower",
            (None, Some(_)) => "unknown",
            (None, None) if !member.unreachable.is_empty() => "unreachable",
            (None, None) if attempts.iter().any(has_failed) => "unreachable",
            (None, None) => "unknown",
        };

        let told = progress.map(|it| it.version.as_str()).filter(|version| !version.is_empty());
        let version = told.or(diagnosis.map(|it| it.version.as_str()));
        Self { member, role, progress, standing, version }
    }
}

fn leads(attempt: &Attempt) -> bool {
    attempt.summary().is_some_and(|summary| Some(summary.leader_id) == attempt.member_id())
}
