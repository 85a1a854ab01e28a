//! Issues client certificates from an account's own CA, and revokes them by replacing that CA.
//!
//! The service keeps no list of what it has issued, so certificates are revoked together. During a
//! rotation the account has two CAs: the first signs, and both are trusted.

use std::time::Duration;

use account::authority::{self, AuthorityError};
use account::{Account, Change, Contents, KeyPair};
use host::life::records::{check_not_deleted, find, find_expected, new_authority};
use security::ClientCertificate;

use crate::call::{Call, Reply};
use crate::error::ApiError;
use crate::model::{Credentials, CredentialsRequest, Issued, Revocation};
use crate::{document, views};

/// The user that may do everything once the account has enabled authentication.
const DEFAULT_USER: &str = "root";
const DEFAULT_VALIDITY: &str = "365d";

/// `POST /v1/accounts/{name}/credentials`
pub(crate) async fn issue(call: Call) -> Result<Reply, ApiError> {
    let request: CredentialsRequest = call.json()?;
    let user = request.user.as_deref().unwrap_or(DEFAULT_USER);
    let valid_for = validity(request.valid_for.as_deref().unwrap_or(DEFAULT_VALIDITY))?;
    let id = call.expected_id()?;
    let api = &call.api;

    // The certificate is made within the plan, so that a refused request begins no rotation.
    api.fresh().await?;
    let plan = |contents: &Contents| {
        let mut account = Account::clone(find_expected(contents, call.name(), id)?);
        check_not_deleted(&account)?;

        let mut changes = Vec::new();
        if request.rotate || account.authorities.is_empty() {
            check_not_rotating(&account)?;
            let authority = new_authority(&account)?;
            account.authorities.insert(0, authority);
            changes.push(Change::account(account.clone()));
        }
        let issued = sign(&account.authorities[0], user, valid_for)?;
        Ok::<_, ApiError>((changes, (account, issued)))
    };
    let (account, issued) = api.host.catalogue().change(plan).await?;

    let chain = tls::certificates(issued.certificate.as_bytes()).unwrap_or_default().all;
    let facts = ClientCertificate::from_chain(Some(&chain)).unwrap_or_default();
    let expires = tls::format_time(facts.not_after);
    tracing::info!(
        account = %account.name(),
        user,
        serial = facts.serial,
        expires,
        rotate = request.rotate,
        by = %call.caller,
        "issued a client certificate"
    );

    Ok(Reply::json(&Credentials {
        user: user.to_owned(),
        expires,
        endpoints: api.host.endpoints(&account),
        ca: api.server_ca(),
        certificate: issued.certificate,
        key: issued.key.0,
    }))
}

/// `POST /v1/accounts/{name}/revoke`
pub(crate) async fn revoke(call: Call) -> Result<Reply, ApiError> {
    let Revocation { issued } = call.json()?;

    call.api.fresh().await?;
    let plan = |contents: &Contents| {
        let mut account = Account::clone(find(contents, call.name())?);
        match issued {
            // Success would let the operator believe that a leaked certificate is shut out.
            Issued::Old if account.authorities.len() < 2 => {
                return Err(ApiError::conflict(format!(
                    "the account {name} is in no rotation, so nothing was revoked: begin one with \
                     'meridian account credentials {name} --rotate', or revoke all certificates",
                    name = account.name()
                )));
            }
            Issued::Old => {}
            Issued::All => account.authorities.insert(0, new_authority(&account)?),
        }
        account.revoke_authorities(1);
        Ok((vec![Change::account(account.clone())], account))
    };
    let account = call.api.host.catalogue().change(plan).await?;

    let (name, by) = (account.name(), &call.caller);
    tracing::info!(account = %name, ?issued, %by, "revoked client certificates");
    Ok(Reply::json(&views::describe(&call.api, &account).await))
}

fn validity(text: &str) -> Result<Duration, ApiError> {
    let invalid = |why: String| ApiError::invalid(format!("the certificate's validity: {why}"));
    match document::seconds(text).map_err(|why| invalid(why.into()))? {
        0 => Err(invalid("give a time above 0, such as 90d".into())),
        seconds => Ok(Duration::from_secs(seconds)),
    }
}

fn check_not_rotating(account: &Account) -> Result<(), ApiError> {
    if account.authorities.len() < 2 {
        return Ok(());
    }
    Err(ApiError::conflict(format!(
        "the account {name} is in a rotation already: get further certificates without --rotate, \
         and end it with 'meridian account revoke {name} --old'",
        name = account.name()
    )))
}

fn sign(authority: &KeyPair, user: &str, valid_for: Duration) -> Result<KeyPair, ApiError> {
    authority::issue_client(authority, user, valid_for).map_err(|why| match why {
        AuthorityError::User => ApiError::invalid(why.to_string()),
        _ => ApiError::internal(why.to_string()),
    })
}
