//! `--admin-grants`: what each administrator of a service may do.

const FORM: &str = "write NAME=read, NAME=manage or NAME=write, and to limit that to some \
                    accounts add :ACCOUNT or :PREFIX*";

/// One right of the administrators whose certificates have a common name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// That common name.
    pub name: String,
    /// The most that they may do.
    pub access: Access,
    /// Where they may do it.
    pub reach: Reach,
}

/// What a request does. Each includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Access {
    /// It looks at settings and states, and gets neither data nor credentials.
    Read,
    /// The request issues or revokes an account's credentials, or takes or rolls back its data. It
    /// changes no document, and nothing else that the operator has decided.
    Manage,
    /// Anything else.
    Write,
}

/// The accounts that a grant covers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reach {
    /// All of them, and the hosts.
    Service,
    /// The one with this name.
    Account(String),
    /// Those whose names begin with this.
    Prefix(String),
}

impl Grant {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let wrong = || format!("--admin-grants {text:?}: {FORM}");
        let (name, right) = text.rsplit_once('=').ok_or_else(wrong)?;
        let (access, accounts) =
            right.split_once(':').map_or((right, None), |it| (it.0, Some(it.1)));
        let access = match access {
            "read" => Access::Read,
            "manage" => Access::Manage,
            "write" => Access::Write,
            _ => return Err(wrong()),
        };

        let is_name =
            |text: &str| text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
        let reach = match accounts.map(|text| (text, text.strip_suffix('*'))) {
            None => Reach::Service,
            Some((_, Some(prefix))) if is_name(prefix) => Reach::Prefix(prefix.to_owned()),
            Some((name, None)) if is_name(name) && !name.is_empty() => {
                Reach::Account(name.to_owned())
            }
            Some(_) => return Err(wrong()),
        };
        if name.is_empty() {
            return Err(wrong());
        }
        Ok(Self { name: name.to_owned(), access, reach })
    }

    /// True if it permits `access` to this account, or with `None` to the service as a whole.
    #[must_use]
    pub fn permits(&self, access: Access, account: Option<&str>) -> bool {
        let covers = match (&self.reach, account) {
            (Reach::Service, _) => true,
            (Reach::Account(name), Some(account)) => account == name,
            (Reach::Prefix(prefix), Some(account)) => account.starts_with(prefix),
            (_, None) => false,
        };
        covers && access <= self.access
    }
}

#[cfg(test)]
mod tests {
    use super::Access::{Manage, Read, Write};
    use super::*;

    #[test]
    fn a_grant_permits_no_more_than_it_says() {
        for (text, access, account, expected) in [
            ("ops=write", Write, None, true),
            ("ops=read", Read, Some("shop"), true),
            ("ops=read", Write, Some("shop"), false),
            ("ops=read", Manage, Some("shop"), false),
            ("team=manage:shop", Manage, Some("shop"), true),
            ("team=manage:shop", Write, Some("shop"), false),
            ("a=b=write:shop", Write, Some("shop"), true),
            ("ops=write:shop", Read, Some("shop-2"), false),
            ("ops=write:shop-*", Read, Some("shop-2"), true),
            ("ops=write:*", Read, None, false),
        ] {
            assert_eq!(Grant::parse(text).unwrap().permits(access, account), expected, "{text}");
        }
        for text in ["", "ops", "=read", "ops=all", "ops=write:", "ops=read:Shop", "ops=read:*a"] {
            assert!(Grant::parse(text).is_err(), "{text}");
        }
    }
}
