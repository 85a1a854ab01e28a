//! Issues client certificates from an account's own CA, and revokes them.
//!
//! The service keeps no full list of what it has issued. So many certificates are revoked by
//! replacing the CA, and a single one by noting its serial number. During a rotation the account
//! has two CAs: the first signs, and both are trusted.

use std::fmt::Display;
use std::time::Duration;

use account::authority::{self, AuthorityError};
use account::trust::Trust;
use account::{Account, Change, Contents, IssuedCertificate, KeyPair, Serial};
use host::life::records::{check_not_deleted, find, find_expected, new_authority, now};
use security::ClientCertificate;
use tokio_rustls::rustls::pki_types::CertificateDer;

use crate::api::Api;
use crate::call::{Call, Reply};
use crate::error::ApiError;
use crate::model::{Credentials, CredentialsRequest, Issued, Revocation};
use crate::{document, withdrawal};

/// The user that may do everything once the account has enabled authentication.
const DEFAULT_USER: &str = "root";
const DEFAULT_VALIDITY: &str = "365d";
/// Every host keeps every record in memory. An expired certificate keeps its place, because only a
/// wall clock tells its expiry, and a clock that is ahead would let a leaked one in again.
const MAX_REVOKED_SERIALS: usize = 1000;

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

    // The credentials work without the note, and may be needed to make room in a full database.
    if let Err(error) = note_issued(api, &account, user, &facts).await {
        let (account, error) = (account.name(), error.message);
        tracing::warn!(%account, user, error, "cannot note when an issued certificate expires");
    }

    Ok(Reply::json(&Credentials {
        user: user.to_owned(),
        serial: facts.serial.clone(),
        expires,
        endpoints: api.host.endpoints(&account),
        ca: api.server_ca(),
        certificate: issued.certificate,
        key: issued.key.0,
    }))
}

/// Puts a certificate that the first CA of `signer` has signed into the account's record, so that a
/// finding announces its end.
async fn note_issued(
    api: &Api,
    signer: &Account,
    user: &str,
    facts: &ClientCertificate,
) -> Result<(), ApiError> {
    let certificate = IssuedCertificate {
        user: user.to_owned(),
        serial: facts.serial.parse().map_err(ApiError::invalid)?,
        issuer: signer.authorities.first().and_then(authority::key_id).unwrap_or_default(),
        not_before: facts.not_before,
        not_after: facts.not_after,
    };
    let plan = |contents: &Contents| {
        let mut changes = Vec::new();
        if let Some(before) = contents.account_by_id(signer.id) {
            let mut account = Account::clone(before);
            account.note_issued(certificate.clone(), i64::try_from(now()).unwrap_or(i64::MAX));
            if account.issued != before.issued {
                changes.push(Change::account(account));
            }
        }
        Ok::<_, ApiError>((changes, ()))
    };
    api.host.catalogue().change(plan).await
}

/// `POST /v1/accounts/{name}/revoke`
pub(crate) async fn revoke(call: Call) -> Result<Reply, ApiError> {
    let request: Revocation = call.json()?;
    if request.issued.is_none() {
        call.api.check_all_heed("the revocation of a single certificate")?;
    }

    call.api.fresh().await?;
    let plan = |contents: &Contents| {
        let mut account = Account::clone(find(contents, call.name())?);
        let revoked = match (request.issued, &request.serial, &request.certificate) {
            (Some(issued), None, None) => revoke_many(&mut account, issued)?,
            (None, Some(text), None) => {
                let serial = issued_serial(&account, text)?;
                revoke_one(&mut account, serial)?
            }
            (None, None, Some(pem)) => {
                let serial = trusted_serial(&account, pem)?;
                revoke_one(&mut account, serial)?
            }
            _ => return Err(ApiError::invalid("give one of issued, serial and certificate")),
        };
        Ok((vec![Change::account(account.clone())], (account, revoked)))
    };
    let (account, revoked) = call.api.host.catalogue().change(plan).await?;

    let (name, by) = (account.name(), &call.caller);
    tracing::info!(account = %name, issued = revoked, %by, "revoked client certificates");
    Ok(Reply::json(&withdrawal::describe(&call.api, &account).await))
}

// Wherever nothing would be revoked, the functions below refuse. Success would let the operator
// believe that a leaked certificate is shut out. Each returns what it has revoked, for the log.

fn revoke_many(account: &mut Account, issued: Issued) -> Result<String, ApiError> {
    match issued {
        Issued::Old if account.authorities.len() < 2 => {
            return Err(ApiError::conflict(format!(
                "the account {name} is in no rotation, so nothing was revoked: begin one with \
                 'meridian account credentials {name} --rotate', or revoke all certificates",
                name = account.name()
            )));
        }
        Issued::Old => {}
        Issued::All => {
            account.authorities.insert(0, new_authority(account)?);
            let id = account.id;
            account.revoked_serials.retain(|serial| !serial.is_issued_for(id));
        }
    }
    account.revoke_authorities(1);
    Ok(format!("{issued:?}"))
}

fn revoke_one(account: &mut Account, serial: Serial) -> Result<String, ApiError> {
    account.revoked_serials.insert(serial.clone());
    if account.revoked_serials.len() > MAX_REVOKED_SERIALS {
        return Err(ApiError::conflict(format!(
            "the account {name} has revoked {MAX_REVOKED_SERIALS} single certificates, which is \
             its limit: revoke all issued ones with 'meridian account revoke {name} --all'. To \
             shut out more of your own, remove their names or their CA from its document",
            name = account.name()
        )));
    }
    Ok(serial.to_string())
}

fn issued_serial(account: &Account, text: &str) -> Result<Serial, ApiError> {
    let serial: Serial = text.parse().map_err(ApiError::invalid)?;
    if serial.is_issued_for(account.id) {
        return Ok(serial);
    }
    Err(ApiError::conflict(format!(
        "nothing was revoked, because {serial} is not known as a serial number of {}: check both. \
         For a certificate of your own CA, or one that an earlier release has issued, give the \
         certificate itself",
        account.name()
    )))
}

fn trusted_serial(account: &Account, pem: &str) -> Result<Serial, ApiError> {
    let unreadable = |why: &dyn Display| ApiError::invalid(format!("the certificate {why}"));
    let chain = tls::certificates(pem.as_bytes()).map_err(|why| unreadable(&why))?.all;
    let leaf = chain.first().and_then(|der| tls::Certificate::parse(der).ok());
    let leaf = leaf.ok_or_else(|| unreadable(&"is damaged"))?;

    let name = account.name();
    let refuse =
        |why: String| Err(ApiError::conflict(format!("nothing was revoked, because {why}")));
    let trust = Trust::of(account);
    if trust.is_signer(&chain[0]) {
        return refuse(format!(
            "that is a CA of {name}, whose clients would stay in: remove it from clients.ca, or \
             for the account's own CA run 'meridian account revoke {name} --all'"
        ));
    }
    if let Err(why) = trust.verify_origin(&chain, when_valid(&leaf)) {
        return refuse(format!("that is no client of {name}: its {why}"));
    }
    if (1..chain.len()).any(|at| is_further_client(&trust, &chain, at)) {
        return refuse("that has several clients, or begins with a CA: give one client".into());
    }
    Ok(Serial::of(leaf.serial()))
}

/// True if `all[at]` opens the account, and is not there as the issuer of another one.
fn is_further_client(trust: &Trust, all: &[CertificateDer<'_>], at: usize) -> bool {
    let Ok(further) = tls::Certificate::parse(&all[at]) else { return false };
    let mut parsed = all.iter().filter_map(|der| tls::Certificate::parse(der).ok());
    let is_issuer =
        parsed.any(|it| it.public_key() != further.public_key() && it.is_signed_by(&further));
    if is_issuer || all[at] == all[0] || trust.is_signer(&all[at]) {
        return false;
    }

    let mut chain = all.to_vec();
    chain.swap(0, at);
    trust.verify_origin(&chain, when_valid(&further)).is_ok()
}

/// Now, or else the nearest time at which the certificate is valid.
fn when_valid(certificate: &tls::Certificate<'_>) -> i64 {
    let (not_before, not_after) = certificate.validity();
    i64::try_from(now()).unwrap_or(i64::MAX).max(not_before).min(not_after)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_account_revokes_at_most_a_thousand_single_certificates() {
        let mut account = Account::new(account::Document::new("shop".parse().unwrap()), 0);
        let mut revoke =
            |number: u32| revoke_one(&mut account, format!("{number:08x}").parse().unwrap());
        assert!((1..=1000).all(|number| revoke(number).is_ok()));
        assert!(revoke(1001).is_err());
    }
}
