//! The table of routes, from which requests are served and `openapi.yaml` is generated.

use config::grants::Access;
use futures::future::BoxFuture;
use http::Method;
use percent_encoding::percent_decode_str;

use crate::call::{Call, Reply};
use crate::error::{ApiError, Code};
use crate::rights::{Rights, Scope};
use crate::{
    apply, authority, backends, credentials, deletion, findings, history, hosts, openapi,
    residents, service_record, suspension, views,
};

/// Stands in a route's path for one segment.
const NAME: &str = "{name}";

/// A method and a path, with their handler.
pub(crate) struct Route {
    method: Method,
    path: &'static str,
    scope: Scope,
    /// The query parameters that it takes.
    parameters: &'static [&'static str],
    pub(crate) handler: fn(Call) -> BoxFuture<'static, Result<Reply, ApiError>>,
    /// Only the test that generates the description needs this, so the program does not have it.
    #[cfg(test)]
    operation: fn() -> description::Operation,
}

macro_rules! route {
    ($method:ident $path:literal, $scope:ident, $handler:path, $parameters:expr,
     $operation:expr) => {
        Route {
            method: Method::$method,
            path: $path,
            scope: Scope::$scope,
            parameters: &$parameters,
            handler: |call| Box::pin($handler(call)),
            #[cfg(test)]
            operation: || $operation,
        }
    };
}

static ROUTES: &[Route] = &[
    route!(GET "/openapi.json", Each, openapi::serve, [],
        operation("describeApi", "This description")
            .gives::<Opaque>("An OpenAPI document.")),
    route!(POST "/v1/apply", Each, apply::apply, ["dry_run"],
        operation("apply", "Create or change many accounts")
            .details("All documents are checked before any is written. Accounts that are not in \
                the list stay as they are. After a failure, the same request does the rest.")
            .takes::<Vec<Written>>()
            .gives::<model::Plan>(PLAN)),
    route!(GET "/v1/accounts", Each, views::list, [],
        operation("listAccounts", "All accounts, with their state and use")
            .details("It loads no account.")
            .gives::<model::AccountList>("The accounts.")),
    route!(POST "/v1/accounts", Each, apply::create, ["dry_run", "filling"],
        operation("createAccount", "Create an account, unless its name is taken")
            .takes::<Written>()
            .gives::<model::Plan>(PLAN)
            .may_create()),
    route!(GET "/v1/accounts/{name}", Account, views::show, [],
        operation("showAccount", "One account, with its state and use")
            .details("It does not load the account.")
            .gives::<model::AccountView>(ACCOUNT)),
    route!(GET "/v1/accounts/{name}/record", Account, service_record::show, [],
        operation("showServiceRecord",
            "An account's availability, latency and use by day and month")
            .details("It does not load the account. What other hosts have seen of it in the last \
                five minutes may be missing.")
            .gives::<service_record::ServiceRecord>("The record.")),
    route!(GET "/v1/accounts/{name}/backups", Account, history::backups::show, [],
        operation("showBackups", "The periods to which an account can go back, and its rollbacks")
            .details("It does not load the account, but each request lists its archive.")
            .gives::<history::backups::Backups>("What the archive has.")),
    route!(PUT "/v1/accounts/{name}", Each, apply::put, ["dry_run", "id"],
        operation("putAccount", "Create an account, or replace its document")
            .details("Idempotent. A field that the document leaves out gets its default.")
            .takes::<Written>()
            .gives::<model::Plan>(PLAN)
            .may_create()),
    route!(PATCH "/v1/accounts/{name}", Each, apply::patch, ["dry_run"],
        operation("patchAccount", "Change some fields of an account's document")
            .details("The body is merged into the document as in RFC 7386: a list is replaced \
                whole, and null stands for the default.")
            .takes::<Opaque>()
            .gives::<model::Plan>("What was changed, or would be.")),
    route!(DELETE "/v1/accounts/{name}", Account, deletion::delete, ["erase", "id"],
        operation("deleteAccount", "Stop serving an account, and erase it after its retention")
            .details("Idempotent. The account is gone once GET answers 404. A protected one gets \
                409.")
            .gives::<model::AccountView>(ACCOUNT)),
    route!(POST "/v1/accounts/{name}/undelete", Account, deletion::undelete, [],
        operation("undeleteAccount", "Bring a deleted account back")
            .gives::<model::AccountView>(ACCOUNT)),
    route!(POST "/v1/accounts/{name}/suspend", Managed, suspension::suspend, [],
        operation("suspendAccount", "Close an account to all clients, and keep it as it is")
            .details("Idempotent. It is no part of the document, so applying that does not end it.")
            .gives::<model::AccountView>(ACCOUNT)),
    route!(POST "/v1/accounts/{name}/resume", Managed, suspension::resume, [],
        operation("resumeAccount", "Let a suspended account take clients again")
            .gives::<model::AccountView>(ACCOUNT)),
    route!(POST "/v1/accounts/{name}/credentials", Managed, credentials::issue, ["id"],
        operation("issueCredentials", "Issue a client certificate with a new key")
            .may_take::<model::CredentialsRequest>()
            .gives::<model::Credentials>("The credentials. The service keeps no copy of the key.")),
    route!(POST "/v1/accounts/{name}/revoke", Managed, credentials::revoke, [],
        operation("revokeCredentials", "Stop trusting one certificate, or many that were issued")
            .takes::<model::Revocation>()
            .gives::<model::AccountView>(ACCOUNT)),
    route!(POST "/v1/accounts/{name}/rollback", Managed, history::rollback, ["dry_run"],
        operation("rollBackAccount", "Take an account back to an earlier state from its archive")
            .details("Answers when the work is done, which goes on even if the client leaves. \
                After the status 503 it may be unknown whether the rollback took effect; a \
                dry run then shows whether the revision has jumped.")
            .takes::<history::model::RollbackRequest>()
            .gives::<history::model::Rollback>("What has changed, or would.")),
    route!(POST "/v1/accounts/{name}/branch", Account, history::branch, ["dry_run"],
        operation("branchAccount", "Make a new account from a present or earlier state of this one")
            .details("Answers when the work is done, which goes on even if the client leaves. The \
                same request finishes a branch that a host's stop has interrupted.")
            .takes::<history::model::BranchRequest>()
            .gives::<history::model::Branch>("The new account serves.")),
    route!(POST "/v1/accounts/{name}/restore", Account, history::restore, ["dry_run"],
        operation("restoreAccount",
            "Bring back an account whose journal is lost, is damaged or has lost entries")
            .details("Answers when the work is done, which goes on even if the client leaves. An \
                account that serves is left as it is.")
            .may_take::<history::model::RestoreRequest>()
            .gives::<history::model::Restore>("What was done.")),
    route!(PUT "/v1/accounts/{name}/snapshot", Account, history::import, [],
        operation("importSnapshot", "Give a new account the state of an etcd snapshot")
            .details("The account must have been created with filling=true. The request needs a \
                Content-Length, and answers when the account serves.")
            .takes_file()
            .gives::<history::model::Import>("The account serves.")),
    route!(POST "/v1/accounts/{name}/snapshot", Managed, history::export, [],
        operation("exportSnapshot", "Get a present or earlier state of an account as a snapshot")
            .details("An earlier state, and that of a deleted account, comes from the archive.")
            .may_take::<history::model::Moment>()
            .gives_file("An etcd snapshot, which is not encrypted. The header Meridian-Revision \
                has its revision.")),
    route!(GET "/v1/accounts/{name}/progress", Account, history::progress, [],
        operation("showProgress", "The rollback, branch or restore that writes to an account")
            .details("For a branch, the name is that of the new account, which need not exist yet.")
            .gives::<history::model::Progress>("The job is null if there is none.")),
    route!(GET "/v1/record", Service, service_record::of_service, [],
        operation("showTotalRecord", "The service records of all accounts, added up")
            .details("The seconds are sums over the accounts, so the availability is their mean. \
                An outage is a time in which at least one account could not be served.")
            .gives::<service_record::ServiceRecord>("The record.")),
    route!(GET "/v1/hosts", Service, hosts::list, [],
        operation("listHosts", "All hosts, with their load")
            .gives::<model::HostList>(HOSTS)),
    route!(DELETE "/v1/hosts/{name}", Service, hosts::forget, [],
        operation("forgetHost", "Remove the record of a host that is down")
            .gives::<model::HostList>(HOSTS)),
    route!(POST "/v1/hosts/{name}/drain", Service, hosts::drain, [],
        operation("drainHost", "Begin to move all accounts off a host")
            .details("Idempotent. The host is empty once its \"loaded\" is 0.")
            .gives::<model::HostList>(HOSTS)),
    route!(POST "/v1/hosts/{name}/undrain", Service, hosts::undrain, [],
        operation("undrainHost", "Let a host take accounts again")
            .gives::<model::HostList>(HOSTS)),
    route!(GET "/v1/backends", Service, backends::list, [],
        operation("listBackends", "All backends, with their accounts and the moves between them")
            .gives::<backends::model::BackendList>(BACKENDS)),
    route!(GET "/v1/backends/host", Service, backends::of_host, [],
        operation("observeBackends", "The part of that list which one host gives to another")
            .gives::<Opaque>("Its fields are private to the hosts.")),
    route!(POST "/v1/backends/{name}/adopt", Service, backends::adopt, [],
        operation("adoptDatabase", "Accept the database that the hosts now have under this name")
            .details("Idempotent. The accounts that were in the former one need a restore.")
            .gives::<backends::model::BackendList>(BACKENDS)),
    route!(POST "/v1/move", Service, backends::relocate, [],
        operation("moveService", "Begin to move the default backend, with its accounts")
            .details("Idempotent. The hosts go on by themselves, also after a restart. The move \
                has ended when the list of backends has no relocation.")
            .takes::<backends::model::MoveRequest>()
            .gives::<backends::model::BackendList>(BACKENDS)),
    route!(POST "/v1/move/prepare", Service, backends::prepare, [],
        operation("prepareMove", "The check that one host asks of another before a move")
            .takes::<backends::model::MoveRequest>()
            .gives::<Opaque>("The host reaches the target.")),
    route!(GET "/v1/authority", Each, authority::show, [],
        operation("showAuthority", "The CAs by which clients verify the hosts")
            .gives::<model::Authority>(AUTHORITY)),
    route!(POST "/v1/authority", Service, authority::rotate, [],
        operation("rotateAuthority", "Take one step in the rotation of the service's CA")
            .details("Each step can be repeated. All hosts that are not down must answer.")
            .takes::<model::RotationRequest>()
            .gives::<model::Authority>(AUTHORITY)),
    route!(GET "/v1/residents", Account, residents::list, ["account"],
        operation("listResidents", "The members of accounts on the host that is asked")
            .gives::<model::HostReport>("What this host has loaded.")),
    route!(GET "/v1/diagnosis", Each, findings::of_service, ["account", "own", "repeated"],
        operation("diagnose",
            "What is wrong with the service, and its hosts and accounts at a glance")
            .details("It loads no account, and answers also while the database or another host is \
                unavailable.")
            .gives::<Diagnosis>("The diagnosis.")),
    route!(GET "/v1/diagnosis/host", Service, findings::of_host, ["repeated"],
        operation("observeHost", "The part of a diagnosis that one host gives to another")
            .gives::<Opaque>("Its fields are private to the hosts.")),
];

/// The route of a request, and what stands for `{name}` in its path.
pub(crate) fn find(method: &Method, path: &str) -> Result<(&'static Route, String), ApiError> {
    let mut routes = ROUTES.iter().filter(|route| route.method == *method);
    if let Some(found) = routes.find_map(|route| Some((route, route.name_in(path)?))) {
        return Ok(found);
    }

    match methods_of(path) {
        methods if methods.is_empty() => Err(ApiError::not_found(
            "this is the admin API of Meridian, which has no such path: see /openapi.json",
        )),
        methods => Err(ApiError::new(Code::WrongMethod, format!("this path takes {methods}"))),
    }
}

/// The methods that `path` has, as the header `Allow` lists them.
pub(crate) fn methods_of(path: &str) -> String {
    let routes = ROUTES.iter().filter(|route| route.name_in(path).is_some());
    routes.map(|route| route.method.as_str()).collect::<Vec<_>>().join(", ")
}

impl Route {
    /// Refuses a caller that may not use this route. `name` is what stands in its path.
    pub(crate) fn authorize(
        &self,
        rights: &Rights,
        name: &str,
        query: &[(String, String)],
    ) -> Result<(), ApiError> {
        rights.check_any()?;
        let access = if self.method == Method::GET { Access::Read } else { Access::Write };
        let parameter = query.iter().find(|(key, _)| key == "account").map(|(_, it)| it.as_str());
        match self.scope {
            Scope::Service => rights.check(access, None),
            Scope::Account if name.is_empty() => rights.check(access, parameter),
            Scope::Account => rights.check(access, Some(name)),
            Scope::Managed => rights.check(Access::Manage, Some(name)),
            Scope::Each => Ok(()),
        }
    }

    /// `None` if `path` is not this route's. The name is empty if the route has none.
    fn name_in(&self, path: &str) -> Option<String> {
        let Some((before, after)) = self.path.split_once(NAME) else {
            return (self.path == path).then(String::new);
        };
        let name = path.strip_prefix(before)?.strip_suffix(after)?;
        let is_segment = !name.is_empty() && !name.contains('/');
        is_segment.then(|| percent_decode_str(name).decode_utf8_lossy().into_owned())
    }

    /// Refuses an unknown parameter, because `?dryrun=true` must not do the real thing.
    pub(crate) fn read_query(&self, query: &str) -> Result<Vec<(String, String)>, ApiError> {
        let mut pairs: Vec<(String, String)> = Vec::new();
        for (key, value) in form_urlencoded::parse(query.as_bytes()).into_owned() {
            if !self.parameters.contains(&key.as_str()) || pairs.iter().any(|it| it.0 == key) {
                return Err(ApiError::invalid(format!(
                    "the parameter {key:?} is unknown or repeated: this route takes {:?}",
                    self.parameters
                )));
            }
            pairs.push((key, value));
        }
        Ok(pairs)
    }
}

#[cfg(test)]
mod description;
#[cfg(test)]
mod yaml;

#[cfg(test)]
use {
    self::description::{ACCOUNT, AUTHORITY, BACKENDS, HOSTS, PLAN, operation},
    crate::{document::Written, model, report::Diagnosis, schemas::Opaque},
};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_one_segment() {
        let name = |path| find(&Method::POST, path).map(|(_, name)| name).map_err(|it| it.code);
        assert_eq!(name("/v1/hosts/a%20b/drain"), Ok("a b".into()));
        assert_eq!(name("/v1/hosts/a/b/drain"), Err(Code::NotFound));
        assert_eq!(name("/v1/hosts//drain"), Err(Code::NotFound));
        assert_eq!(name("/v1/hosts/drain"), Err(Code::WrongMethod));
    }
}
