//! Keeps the host out of what an account's clients are told, and out of their reach.

use futures::StreamExt;
use grpc::{Code, Messages, Status};

/// The answer to a call that would change which members an account has, or their version.
const MEMBERS_ARE_THE_HOSTS: Status = Status::fixed(
    Code::FailedPrecondition,
    "meridian: the service runs the members of an account, so its clients cannot add, change or \
     downgrade them; ask the service's operator",
);
/// The errors of a rollback describe the host's archive, and its work takes the host's memory.
const ROLLBACK_IS_THE_HOSTS: Status = Status::fixed(
    Code::FailedPrecondition,
    "meridian: the service's operator rolls an account back, with `meridian account rollback`",
);

/// Who makes the calls that a [`Services`](crate::Services) answers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Audience {
    /// The clients of a single server, or the host itself.
    #[default]
    Owner,
    /// The clients of an account. They share the process, the disk and the database with others.
    Tenant,
}

impl Audience {
    /// True if the caller may learn about the process, its files, its database and its archive.
    #[must_use]
    pub fn sees_host(self) -> bool {
        self == Self::Owner
    }

    /// The status as the caller may see it. The code stays, because clients retry by it.
    #[must_use]
    pub fn tell(self, status: Status) -> Status {
        if self.sees_host() {
            return status;
        }
        let Some(message) = status.disclosure.substitute() else { return status };

        tracing::debug!(error = %status.message, "concealed an error from the client");
        Status::fixed(status.code, message)
    }

    /// As [`Audience::tell`], for the status that ends a stream.
    pub(super) fn tell_stream(self, opened: Result<Messages, Status>) -> Result<Messages, Status> {
        let responses = opened.map_err(|status| self.tell(status))?;
        if self.sees_host() {
            return Ok(responses);
        }
        Ok(Box::pin(responses.map(move |response| response.map_err(|status| self.tell(status)))))
    }

    /// Refuses a tenant. A member's peer URL is an address that the host would dial.
    pub(super) fn may_change_members(self) -> Result<(), Status> {
        if self.sees_host() { Ok(()) } else { Err(MEMBERS_ARE_THE_HOSTS) }
    }

    pub(super) fn may_roll_back(self) -> Result<(), Status> {
        if self.sees_host() { Ok(()) } else { Err(ROLLBACK_IS_THE_HOSTS) }
    }
}

#[cfg(test)]
mod tests {
    use engine::EngineError;

    use super::*;

    #[test]
    fn a_tenant_gets_the_code_of_an_error_and_none_of_the_hosts_places() {
        let outage = Status::from(EngineError::Unavailable("db.internal:5432 refused".to_owned()));
        let errors = [
            // The Lock and Election services give the engine's errors another code.
            Status { code: Code::Unknown, ..outage.clone() },
            outage,
            EngineError::Damaged("/srv/db.internal/7.values".to_owned()).into(),
            Status::new(Code::Internal, "cannot create a snapshot: /srv/db.internal".to_owned()),
        ];
        for error in errors {
            let told = Audience::Tenant.tell(error.clone());
            assert_eq!(told.code, error.code);
            assert!(!told.message.contains("db.internal"), "{told}");
            assert_eq!(Audience::Owner.tell(error.clone()), error);
        }

        let own_mistake = Status::new(Code::InvalidArgument, "the key \"a\" is wrong".to_owned());
        assert_eq!(Audience::Tenant.tell(own_mistake.clone()), own_mistake);
        let undecodable = crate::decode::<()>(vec![0xff].into()).unwrap_err();
        assert_eq!(Audience::Tenant.tell(undecodable.clone()), undecodable);
    }
}
