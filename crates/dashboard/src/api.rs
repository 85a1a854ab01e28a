//! The dashboard of a member: routes the page's calls, and samples the charts in the background.

use std::sync::Arc;

use boxed::boxed;
use config::Config;
use encryption::Encryption;
use futures::future::BoxFuture;
use grpc::Status;
use serde_json::Value;
use services::{RollbackLog, Services};

use super::backups::Backups;
use super::call::UNKNOWN_CALL;
use super::caller::Caller;
use super::continuity::Continuity;
use super::keys::KeyBrowser;
use super::overview::Overview;
use super::site::{Api, Call};
use super::{health, leases, usage};

/// The state behind a member's dashboard, shared by all of its connections.
pub struct Dashboard {
    services: Services,
    hosts: Vec<String>,
    encryption: Encryption,
    overview: Overview,
    backups: Backups,
    keys: KeyBrowser,
    rollbacks: RollbackLog,
}

/// What a dashboard needs beside its member's settings and services.
pub struct Parts<'a> {
    /// The engine's encryption, which counts the bytes of a checkpoint.
    pub encryption: Encryption,
    /// The name of the store, if it is an account.
    pub account: Option<&'a str>,
    /// The charts of the members that have run this store before.
    pub continuity: Continuity,
    /// The log in which the member's Timeline service records.
    pub rollbacks: RollbackLog,
}

impl Dashboard {
    /// Makes the dashboard of a member. Its charts need [`Dashboard::sample`].
    #[must_use]
    pub fn new(config: &Config, services: &Services, parts: Parts<'_>) -> Arc<Self> {
        let Parts { encryption, account, continuity, rollbacks } = parts;
        let is_self_signed = config.tls.as_ref().is_some_and(|tls| tls.self_signed.is_some());
        if is_self_signed && !config.listen_dashboard_urls.is_empty() {
            tracing::warn!("Chromium rejects the P-521 certificate of --auto-tls; use --cert-file");
        }
        Arc::new(Self {
            services: services.clone(),
            hosts: config.flags.host_whitelist.clone(),
            encryption,
            overview: Overview::new(continuity),
            backups: Backups::new(config, account, rollbacks.clone()),
            keys: KeyBrowser::default(),
            rollbacks,
        })
    }

    /// Extends the charts and follows the engine's jobs. Never completes.
    #[boxed]
    pub async fn sample(self: Arc<Self>) {
        self.overview.sample(&self.services, &self.encryption).await;
    }

    async fn route(&self, call: Call) -> Result<Value, Status> {
        let Call { name, arguments, context } = call;
        let caller = &Caller { services: &self.services, context };
        let result = match name.as_str() {
            "login" => caller.login(&arguments).await,
            "session" => caller.session().await,
            "overview" => self.overview.describe(caller, arguments.number("since")).await,
            "health" => health::describe(caller, &self.rollbacks).await,
            "keys" => self.keys.list(caller, arguments).await,
            "changes" => self.keys.changes(caller, arguments).await,
            "history" => self.keys.history(caller, arguments).await,
            "value" => self.keys.value(caller, arguments).await,
            "space" => usage::space(caller, &self.keys, arguments.key("prefix")).await,
            "clients" => usage::clients(caller).await,
            "leases" => leases::list(caller, arguments.number("skip")).await,
            "lease" => leases::describe(caller, arguments.text("id")).await,
            "backups" => self.backups.describe(caller).await,
            _ => Err(UNKNOWN_CALL),
        };
        result.map_err(|status| self.services.audience().tell(status))
    }
}

impl Api for Dashboard {
    fn hosts(&self) -> &[String] {
        &self.hosts
    }

    fn call(&self, call: Call) -> BoxFuture<'_, Result<Value, Status>> {
        Box::pin(self.route(call))
    }
}
