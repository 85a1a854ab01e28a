//! The Cluster service. A shared journal stores the member list. A file journal has one implicit
//! member, which can be listed and updated; adding a second is rejected.
//!
//! The clients of an account can change nothing. Where a single server refuses a call too, they get
//! its error.

use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use config::{Url, identity};
use grpc::{Context, Status};
use state::{Cluster, Command, Member, MemberId, Reply};
use wire::etcdserverpb as pb;
use wire::status;

use super::audience::Audience;
use super::{ServerState, authorize, decode, unexpected_reply};

pub(super) async fn member_list(
    server: &ServerState,
    request: pb::MemberListRequest,
) -> Result<pb::MemberListResponse, Status> {
    if request.linearizable {
        server.engine.linearizable_view().await?;
    }
    let header = Some(server.header_without_revision());
    let mut members = all_members(server);
    add_other_hosts(server, &mut members);
    Ok(pb::MemberListResponse { header, members })
}

/// Every host serves or forwards an account's clients, so the URLs of those that run no member of
/// it are listed as this member's.
fn add_other_hosts(server: &ServerState, members: &mut [pb::Member]) {
    let Some(endpoints) = server.host.endpoints.get() else { return };
    let mut urls = endpoints();
    urls.retain(|url| members.iter().all(|member| !member.client_ur_ls.contains(url)));
    if let Some(own) = members.iter_mut().find(|member| member.id == server.identity.member_id) {
        own.client_ur_ls.extend(urls);
    }
}

/// Always fails with a file journal, with etcd's error where one applies.
pub(super) async fn member_add(
    server: &ServerState,
    audience: Audience,
    context: &Context,
    request: pb::MemberAddRequest,
) -> Result<pb::MemberAddResponse, Status> {
    let urls: Result<Vec<Url>, _> = request.peer_ur_ls.iter().map(|u| Url::parse(u)).collect();
    let mut urls = urls.unwrap_or_default();
    if urls.is_empty() {
        return Err(status::BAD_MEMBER_URLS);
    }
    urls.sort();
    if !has_member_list(server) || !audience.sees_host() {
        let present = local_member(server).peer_ur_ls;
        if urls.iter().any(|url| present.iter().any(|existing| existing == url.as_str())) {
            return Err(status::PEER_URL_EXISTS);
        }
        audience.may_change_members()?;
        return Err(status::SINGLE_MEMBER_JOURNAL);
    }
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let member = MemberId(identity::added_member_id(&urls, now.as_secs()));
    let peer_urls: Vec<String> = urls.iter().map(|url| url.as_str().to_owned()).collect();
    let learner = request.is_learner;
    let added = pb::Member {
        id: member.0,
        peer_ur_ls: peer_urls.clone(),
        is_learner: learner,
        ..pb::Member::default()
    };
    // Members at level 1 only know `MemberAdd`, which implies the default limit.
    let command = match server.limits.max_learners {
        limit if learner && limit != Cluster::DEFAULT_MAX_LEARNERS => {
            Command::LearnerAdd { member, peer_urls, max_learners: limit }
        }
        _ => Command::MemberAdd { member, peer_urls, learner },
    };
    let command = authorize::as_caller(server, context, command)?;
    let Reply::MemberAdd = server.commit(command).await?.result? else {
        return Err(unexpected_reply());
    };
    let header = Some(server.header_without_revision());
    Ok(pb::MemberAddResponse { header, member: Some(added), members: all_members(server) })
}

/// The last member that can lead cannot be removed.
pub(super) async fn member_remove(
    server: &ServerState,
    audience: Audience,
    context: &Context,
    request: pb::MemberRemoveRequest,
) -> Result<pb::MemberRemoveResponse, Status> {
    if !has_member_list(server) || !audience.sees_host() {
        check_is_listed(server, request.id)?;
        if all_members(server).len() > 1 {
            audience.may_change_members()?;
        }
        return Err(status::NOT_ENOUGH_MEMBERS);
    }
    let member = MemberId(request.id);
    if would_leave_only_observers(server, member) {
        return Err(status::NOT_ENOUGH_MEMBERS);
    }
    let command = authorize::as_caller(server, context, Command::MemberRemove { member })?;
    let Reply::MemberRemove = server.commit(command).await?.result? else {
        return Err(unexpected_reply());
    };
    let header = Some(server.header_without_revision());
    Ok(pb::MemberRemoveResponse { header, members: all_members(server) })
}

/// The state machine refuses to remove the last member that is no learner, but it does not know
/// which of the others are observers. Nor is that sure of a member without a connection, so in a
/// cluster with observers only a connected one counts as the leader's successor.
fn would_leave_only_observers(server: &ServerState, removed: MemberId) -> bool {
    let cluster = server.engine.status().cluster;
    let overview = server.engine.cluster().overview();
    let has_observers = overview.iter().any(|it| it.place.is_observer);

    let others = overview.iter().filter(|it| it.member != removed && it.is_connected);
    let mut successors = others.filter(|it| !it.place.is_observer && cluster.may_lead(it.member));
    has_observers && cluster.leader() == Some(removed) && successors.next().is_none()
}

pub(super) async fn member_update(
    server: &ServerState,
    audience: Audience,
    context: &Context,
    message: Bytes,
) -> Result<pb::MemberUpdateResponse, Status> {
    let size = message.len();
    let request: pb::MemberUpdateRequest = decode(message)?;
    server.check_size(size)?;
    let member = MemberId(request.id);
    server.engine.linearizable_view().await?;
    let cluster = server.engine.status().cluster;
    if cluster.members().is_empty() {
        check_is_local(server, request.id)?;
    } else if !cluster.members().contains_key(&member) {
        return Err(status::MEMBER_NOT_FOUND);
    }
    let others = cluster.members().iter().filter(|(id, _)| **id != member);
    let mut taken = others.flat_map(|(_, other)| &other.peer_urls);
    if taken.any(|url| request.peer_ur_ls.contains(url)) {
        return Err(status::PEER_URL_EXISTS);
    }
    audience.may_change_members()?;
    let peer_urls = request.peer_ur_ls;
    let command =
        authorize::as_caller(server, context, Command::MemberUpdate { member, peer_urls })?;
    let Reply::MemberUpdate = server.commit(command).await?.result? else {
        return Err(unexpected_reply());
    };
    let header = Some(server.header_without_revision());
    Ok(pb::MemberUpdateResponse { header, members: all_members(server) })
}

/// A learner counts as in sync once it has started, because it reads the shared journal.
pub(super) async fn member_promote(
    server: &ServerState,
    audience: Audience,
    context: &Context,
    request: pb::MemberPromoteRequest,
) -> Result<pb::MemberPromoteResponse, Status> {
    if !has_member_list(server) || !audience.sees_host() {
        check_is_listed(server, request.id)?;
        return Err(status::NOT_A_LEARNER);
    }
    let member = MemberId(request.id);
    // The learner's start may be in the journal and not yet applied here.
    server.engine.linearizable_view().await?;
    let cluster = server.engine.status().cluster;
    let found = cluster.members().get(&member).ok_or(status::MEMBER_NOT_FOUND)?;
    if found.version.is_none() {
        return Err(status::LEARNER_NOT_READY);
    }
    let command = authorize::as_caller(server, context, Command::MemberPromote { member })?;
    let Reply::MemberPromote = server.commit(command).await?.result? else {
        return Err(unexpected_reply());
    };
    let header = Some(server.header_without_revision());
    Ok(pb::MemberPromoteResponse { header, members: all_members(server) })
}

pub(super) fn check_is_local(server: &ServerState, member: u64) -> Result<(), Status> {
    if member == server.identity.member_id { Ok(()) } else { Err(status::MEMBER_NOT_FOUND) }
}

fn check_is_listed(server: &ServerState, member: u64) -> Result<(), Status> {
    let is_listed = all_members(server).iter().any(|listed| listed.id == member);
    if is_listed { Ok(()) } else { Err(status::MEMBER_NOT_FOUND) }
}

fn has_member_list(server: &ServerState) -> bool {
    !server.engine.status().cluster.members().is_empty()
}

/// All members, sorted by id.
fn all_members(server: &ServerState) -> Vec<pb::Member> {
    let cluster = server.engine.status().cluster;
    if cluster.members().is_empty() {
        return vec![local_member(server)];
    }
    cluster.members().iter().map(|(id, member)| wire_member(*id, member)).collect()
}

/// This member, with its most recently updated peer URLs.
pub(super) fn local_member(server: &ServerState) -> pb::Member {
    let id = server.identity.member_id;
    let cluster = server.engine.status().cluster;
    if let Some(member) = cluster.members().get(&MemberId(id)) {
        return wire_member(MemberId(id), member);
    }
    let updated = cluster.peer_urls(MemberId(id));
    pb::Member {
        id,
        name: server.identity.name.clone(),
        peer_ur_ls: updated.unwrap_or(&server.identity.peer_urls).to_vec(),
        client_ur_ls: server.identity.client_urls.clone(),
        is_learner: false,
    }
}

fn wire_member(id: MemberId, member: &Member) -> pb::Member {
    pb::Member {
        id: id.0,
        name: member.name.clone(),
        peer_ur_ls: member.peer_urls.clone(),
        client_ur_ls: member.client_urls.clone(),
        is_learner: member.learner,
    }
}
