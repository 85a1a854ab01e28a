//! Rotates the CA of the service.
//!
//! Both CAs are trusted before the new one signs, and the old one is forgotten only when it no
//! longer does. A host learns of each step a moment after the others, so every step first waits
//! until all hosts know the one before. No handshake between them fails then.

use account::{Change, Contents, Rotation, Service, authority};

use crate::api::Api;
use crate::call::{Call, Reply};
use crate::error::ApiError;
use crate::model::{Authority, RotationRequest, RotationStep};

/// `GET /v1/authority`
pub(crate) async fn show(call: Call) -> Result<Reply, ApiError> {
    let contents = call.api.fresh().await?;
    let service = service(&contents)?;
    let rotation = service.rotation.as_ref().map(|rotation| match rotation {
        Rotation::Begun(_) => RotationStep::Begin,
        Rotation::Switched(_) => RotationStep::Switch,
    });
    let is_internal = call.api.config.tls.is_some();
    Ok(Reply::json(&Authority { ca: service.trusted(), rotation, is_internal }))
}

/// `POST /v1/authority`
pub(crate) async fn rotate(call: Call) -> Result<Reply, ApiError> {
    let RotationRequest { step } = call.json()?;
    let api = &call.api;
    api.check_all_heed("a second CA")?;

    let known = Service::clone(service(&*api.fresh().await?)?);
    match (step, &known.rotation) {
        (RotationStep::Begin, _) => {
            let new = authority::of_service().map_err(|why| ApiError::internal(why.to_string()))?;
            advance(api, known, |service| service.begin_rotation(new)).await?;
        }
        (RotationStep::Switch, None) => {
            return Err(ApiError::conflict(
                "no rotation is under way: begin one with 'meridian host rotate-ca begin'",
            ));
        }
        (RotationStep::Switch, Some(_)) => drop(advance(api, known, Service::switch_to_new).await?),
        (RotationStep::Finish, Some(Rotation::Begun(_))) => {
            return Err(ApiError::conflict(
                "the old CA still signs: once every client trusts the new one, run 'meridian host \
                 rotate-ca switch'",
            ));
        }
        (RotationStep::Finish, _) => drop(advance(api, known, Service::end_rotation).await?),
        // Success would let the operator believe that the old CA is back.
        (RotationStep::Cancel, None) => {
            return Err(ApiError::conflict(
                "no rotation is under way, and one that is finished cannot be taken back",
            ));
        }
        (RotationStep::Cancel, Some(_)) => {
            let on_old = advance(api, known, Service::switch_to_old).await?;
            advance(api, on_old, Service::end_rotation).await?;
        }
    }
    tracing::info!(?step, by = %call.caller, "took a step in the rotation of the service's CA");
    show(call).await
}

fn service(contents: &Contents) -> Result<&Service, ApiError> {
    let missing = || ApiError::unavailable("the service is being created: try again");
    contents.service.as_deref().ok_or_else(missing)
}

/// Changes the record `known`, once all hosts have it. Returns the new one.
async fn advance(
    api: &Api,
    known: Service,
    step: impl FnOnce(&mut Service),
) -> Result<Service, ApiError> {
    let mut next = known.clone();
    step(&mut next);
    if next == known {
        return Ok(next);
    }

    for answer in api.ask_all::<Authority>("/v1/authority").await.into_values() {
        answer?;
    }
    let plan = |contents: &Contents| {
        if *service(contents)? != known {
            return Err(ApiError::conflict("the service was changed meanwhile: try again"));
        }
        Ok((vec![Change::Service(next.clone())], ()))
    };
    api.host.catalogue().change(plan).await?;
    Ok(next)
}
