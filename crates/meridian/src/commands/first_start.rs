//! `meridian first-start`: the Job that ends a Helm release's permission to create a store. The
//! chart's `first-start.yaml` explains the whole mechanism.

use std::time::Duration;

use remote::{ApiServer, ApiServerError, block_on};
use serde_json::json;

use super::contract::{Job, Sources, Subcommand, UsageError};
use super::output::Console;

/// A pod that restarts within this time after the first one is ready could still create a store.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

const EXAMPLES: &str = "\
Examples:
  meridian first-start --namespace stores store-meridian";

/// End a Helm release's permission to create a store
///
/// The chart runs this in a Job. It waits until a pod of the StatefulSet is ready, and then makes
/// the ConfigMap NAME-created. From then on, a pod that finds no store does not start. The command
/// works only in a pod, whose service account it uses.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct FirstStartFlags {
    /// The release's StatefulSet
    #[arg(value_name = "NAME")]
    name: String,

    /// The release's namespace
    #[arg(long, value_name = "NAME", default_value = "default")]
    namespace: String,

    /// Only check: fail if this container's variables allow creating a store
    #[arg(long)]
    check: bool,
}

/// What `meridian first-start` is asked to do.
#[derive(Debug)]
pub(crate) enum Arguments {
    End(Release),
    Check { name: String, may_create: bool },
}

/// A release, and the way to its objects.
#[derive(Debug)]
pub(crate) struct Release {
    api: ApiServer,
    namespace: String,
    name: String,
}

impl Subcommand for FirstStartFlags {
    type Job = Arguments;

    fn resolve(self, sources: &Sources<'_>) -> Result<Arguments, UsageError> {
        let variable = |name: &str| {
            let found = sources.env.iter().find(|(key, _)| key == name);
            let value = found.map(|(_, value)| value.to_string_lossy());
            value.ok_or_else(|| format!("{name} is not set: this command works only in a pod"))
        };
        if self.check {
            let may_create = variable("ETCD_INITIAL_CLUSTER_STATE")? != "existing";
            return Ok(Arguments::Check { name: self.name, may_create });
        }

        let host = variable("KUBERNETES_SERVICE_HOST")?;
        let api = ApiServer::new(&host, &variable("KUBERNETES_SERVICE_PORT")?)
            .map_err(|why| why.to_string())?;
        Ok(Arguments::End(Release { api, namespace: self.namespace, name: self.name }))
    }
}

impl Job for Arguments {
    fn run(&self, console: &mut Console<'_>) -> u8 {
        let ended = match self {
            Self::End(release) => {
                console.say(&format!("Waiting until a pod of {} is ready.", release.name));
                block_on(async { release.end_permission().await.map_err(|why| why.to_string()) })
            }
            Self::Check { may_create: false, .. } => Ok(()),
            Self::Check { name, .. } => Err(format!(
                "see why the release's Job has not finished, or once they are ready, run 'kubectl \
                 create configmap {name}-created \
                 --from-literal=ETCD_INITIAL_CLUSTER_STATE=existing'"
            )),
        };
        match ended {
            Ok(()) => {
                let text = "The pods can no longer create a store.\n";
                console.result(text, &json!({ "status": "ended" }));
                0
            }
            Err(why) => {
                console.error(&format!("the pods may still create a store: {why}"));
                1
            }
        }
    }
}

impl Release {
    async fn end_permission(&self) -> Result<(), ApiServerError> {
        let Self { api, namespace, name } = self;

        let pods = format!("/apis/apps/v1/namespaces/{namespace}/statefulsets/{name}");
        loop {
            let set = api.get(&pods).await?.unwrap_or_default();
            if set["status"]["readyReplicas"].as_u64().is_some_and(|ready| ready > 0) {
                break;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }

        let name = format!("{name}-created");
        let note = json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": { "name": name },
            "data": { "ETCD_INITIAL_CLUSTER_STATE": "existing" },
        });
        api.apply(&format!("/api/v1/namespaces/{namespace}/configmaps/{name}"), &note).await
    }
}
