//! What a finding is about, as a value, and the text in which it travels.
//!
//! A [`Finding`] has only that text, which members, hosts and commands of other releases read too.
//! So its forms must stay as they are, and only this file takes them apart.

use std::fmt;

use wire::doctor::Finding;

/// What a finding of a member or of a command is about.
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
    /// Anything that no reader has to tell apart, such as a prefix or an endpoint, in its words.
    Other(String),
}

impl Subject {
    /// The subject of a finding that has arrived. Its text is always that of the finding.
    #[must_use]
    pub fn of(finding: &Finding) -> Self {
        let text = finding.subject.as_str();
        if text == "cluster" {
            Self::Cluster
        } else if text == "database" {
            Self::Database
        } else if let Some(name) = text.strip_prefix("member ") {
            Self::Member(name.to_owned())
        } else if text.starts_with("--")
            && let Some((flag, member)) = text.split_once(" of member ")
        {
            Self::File { flag: flag.to_owned(), member: member.to_owned() }
        } else if let Some(client) = text.strip_prefix("client ")
            && let Some((name, address)) = client.rsplit_once(" at ")
        {
            Self::Client { name: name.to_owned(), address: address.to_owned() }
        } else {
            Self::Other(text.to_owned())
        }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster => f.write_str("cluster"),
            Self::Database => f.write_str("database"),
            Self::Member(name) => write!(f, "member {name}"),
            Self::File { flag, member } => write!(f, "{flag} of member {member}"),
            Self::Client { name, address } => write!(f, "client {name} at {address}"),
            Self::Other(text) => f.write_str(text),
        }
    }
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
            assert_eq!(subject.to_string(), text);
            let finding = Finding { subject: text.into(), ..Finding::default() };
            assert_eq!(Subject::of(&finding), subject);
        }
    }
}
