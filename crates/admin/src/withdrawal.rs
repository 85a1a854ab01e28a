//! Makes sure that every host heeds a change which has taken access away, or says which may not.

use account::Account;

use crate::api::Api;
use crate::model::AccountView;
use crate::views;

/// A warning for each host that has not confirmed the catalogue as this one has it now.
pub(crate) async fn confirm(api: &Api) -> Vec<String> {
    let seconds = api.host.access_timeout().as_secs();
    let warning = |host: String| {
        format!(
            "the host {host} is down or does not answer, and has not confirmed this. If it runs \
             and is cut off, it closes its connections within {seconds} s. To be sure, stop it"
        )
    };
    api.host.unconfirming_hosts().await.into_iter().map(warning).collect()
}

/// The account after such a change, with those warnings.
pub(crate) async fn describe(api: &Api, account: &Account) -> AccountView {
    let (mut view, warnings) = tokio::join!(views::describe(api, account), confirm(api));
    view.warnings.extend(warnings);
    view
}
