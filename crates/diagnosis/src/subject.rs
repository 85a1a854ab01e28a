//! What a finding is about.
//!
//! A [`Finding`] carries its subject twice: as a kind and a name for programs, and as a text for
//! people. Earlier releases have only the text and take it apart, so its forms must stay.

use wire::doctor::{Finding, SubjectKind};

/// What a rule says its findings are about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subject {
    /// The store, or all of its members.
    Cluster,
    /// The database of the journal.
    Database,
    /// The member of this name. One that has never started has its id as its name.
    Member(String),
    /// A file that a member was given.
    File {
        /// The flag that names the file, with its dashes.
        flag: String,
        /// The name of the member.
        member: String,
    },
    /// A client that has presented a certificate.
    Client {
        /// The subject of the certificate.
        name: String,
        /// Where it has connected from.
        address: String,
    },
    /// The list of a service's hosts and accounts.
    Catalogue,
    /// Nothing in particular, such as the whole host or account that has the finding.
    Whole,
    /// Anything that no reader has to tell apart, such as a prefix or an endpoint, in its words.
    Other(String),
}

impl Subject {
    /// Makes this the subject of `finding`.
    pub fn assign_to(&self, finding: &mut Finding) {
        use SubjectKind as Kind;

        let (kind, name, text) = match self {
            Self::Cluster => (Kind::Cluster, "", "cluster".to_owned()),
            Self::Database => (Kind::Database, "", "database".to_owned()),
            Self::Member(name) => (Kind::Member, &**name, format!("member {name}")),
            Self::File { flag, member } => {
                (Kind::File, &**flag, format!("{flag} of member {member}"))
            }
            Self::Client { name, address } => {
                (Kind::Client, &**name, format!("client {name} at {address}"))
            }
            Self::Catalogue => (Kind::Other, "", "catalogue".to_owned()),
            Self::Whole => (Kind::Other, "", String::new()),
            Self::Other(text) => (Kind::Other, "", text.clone()),
        };
        finding.set_subject_kind(kind);
        name.clone_into(&mut finding.subject_name);
        finding.subject = text;
    }
}

/// The name of the member that a finding is about, if it is about one.
#[must_use]
pub fn member_of(finding: &Finding) -> Option<&str> {
    (finding.subject_kind() == SubjectKind::Member).then_some(&finding.subject_name)
}

/// Gives a finding of an earlier release the kind and the name of its subject. Call it where
/// findings arrive from another process.
pub fn complete_subject(finding: &mut Finding) {
    if finding.subject_kind() != SubjectKind::Unstated {
        return;
    }

    let text = finding.subject.as_str();
    let file = text.split_once(" of member ").filter(|_| text.starts_with("--"));
    let client = text.strip_prefix("client ").and_then(|rest| rest.rsplit_once(" at "));
    let (kind, name) = match (text, text.strip_prefix("member "), file, client) {
        ("cluster", ..) => (SubjectKind::Cluster, ""),
        ("database", ..) => (SubjectKind::Database, ""),
        (_, Some(name), ..) => (SubjectKind::Member, name),
        (_, _, Some((flag, _)), _) => (SubjectKind::File, flag),
        (.., Some((name, _))) => (SubjectKind::Client, name),
        _ => (SubjectKind::Other, ""),
    };
    finding.subject_name = name.to_owned();
    finding.set_subject_kind(kind);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subject_has_the_text_that_other_releases_write_and_read() {
        let file = Subject::File { flag: "--cert-file".into(), member: "m1".into() };
        let client = Subject::Client { name: "CN=a at b".into(), address: "10.0.0.1:5".into() };
        let other = |text: &'static str| (Subject::Other(text.into()), text);
        for (subject, text) in [
            (Subject::Cluster, "cluster"),
            (Subject::Database, "database"),
            (Subject::Member("m1".into()), "member m1"),
            (file, "--cert-file of member m1"),
            (client, "client CN=a at b at 10.0.0.1:5"),
            other("--cert of this command"),
            other("prefix 'keys of member m1'"),
            other(""),
        ] {
            let mut own = Finding::default();
            subject.assign_to(&mut own);
            let mut received = Finding { subject: text.into(), ..Finding::default() };
            complete_subject(&mut received);
            assert_eq!(own, received);
        }
    }

    #[test]
    fn a_subject_that_has_its_kind_is_not_read_from_its_text() {
        let mut finding = Finding::default();
        Subject::Other("member of a chess club".into()).assign_to(&mut finding);
        complete_subject(&mut finding);
        assert_eq!(member_of(&finding), None);
    }
}
