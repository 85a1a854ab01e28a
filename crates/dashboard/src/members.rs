//! The members of the cluster, and how far each is behind.

use futures::future::join_all;
use peers::{Dialer, progress};
use serde_json::{Value, json};
use services::Services;

/// A member as it described itself a moment ago.
pub(super) struct Member {
    id: String,
    pub(super) name: String,
    urls: Vec<String>,
    learner: bool,
    local: bool,
    pub(super) progress: Result<Value, String>,
    /// Entries behind the most advanced member, including those applied between the two responses.
    pub(super) lag: Option<u64>,
}

impl Member {
    fn applied(&self) -> Option<u64> {
        self.progress.as_ref().ok()?["applied"].as_u64()
    }

    pub(super) fn to_json(&self) -> Value {
        let progress = self.progress.as_ref().unwrap_or(&Value::Null);
        json!({
            "id": self.id,
            "name": self.name,
            "urls": self.urls,
            "local": self.local,
            "role": if self.learner { Some("learner") } else { progress["role"].as_str() },
            "revision": progress["revision"].as_i64(),
            "lag": self.lag,
            "error": self.progress.as_ref().err(),
        })
    }
}

/// Asks all other members at once.
pub(super) async fn survey(services: &Services, dialer: &Dialer) -> Vec<Member> {
    let status = services.engine.status();
    let others = status.cluster.members().iter().filter(|(id, _)| **id != status.member);
    let caller = progress::Caller { cluster: services.identity.cluster_id, member: status.member };
    let asked: Vec<_> = others.map(|(id, member)| ask(dialer, caller, id.0, member)).collect();
    let mut members = join_all(asked).await;
    members.push(Member {
        id: format!("{:x}", services.identity.member_id),
        name: services.identity.name.clone(),
        urls: services.identity.client_urls.clone(),
        learner: services.engine.cluster().is_learner(),
        local: true,
        progress: Ok(progress::describe(&status)),
        lag: None,
    });
    let newest = members.iter().filter_map(Member::applied).max().unwrap_or_default();
    for member in &mut members {
        member.lag = member.applied().map(|applied| newest - applied);
    }
    members.sort_by(|one, other| one.name.cmp(&other.name));
    members
}

async fn ask(dialer: &Dialer, caller: progress::Caller, id: u64, member: &state::Member) -> Member {
    let id = format!("{id:x}");
    let progress = match progress::fetch(dialer, caller, &member.peer_urls).await {
        Ok(progress) if !progress.is_null() && progress["id"] != id => {
            Err("another member listens at its peer URL".to_owned())
        }
        progress => progress.map_err(|error| error.to_string()),
    };
    let name = if member.name.is_empty() { id.clone() } else { member.name.clone() };
    let urls = member.client_urls.clone();
    let learner = member.learner;
    Member { id, name, urls, learner, local: false, progress, lag: None }
}
