//! The encoding of the cluster.

use bytes::BufMut;

use crate::cluster::{Cluster, Member};
use crate::codec::{DecodeError, Reader, fields, put_string, put_unsigned};
use crate::command::Presence;
use crate::ids::MemberId;
use crate::version::Level;

pub(super) fn encode(out: &mut impl BufMut, cluster: &Cluster) {
    put_unsigned(out, cluster.peer_urls.len() as u64);
    for (member, urls) in &cluster.peer_urls {
        fields::put_member(out, *member, urls);
    }
    fields::put_optional_version(out, cluster.downgrade);

    // Older versions can read a cluster without members only if nothing follows.
    if cluster.members.is_empty() {
        return;
    }

    put_unsigned(out, cluster.members.len() as u64);
    for (id, member) in &cluster.members {
        fields::put_member(out, *id, &member.peer_urls);
        encode_member(out, member);
    }

    put_unsigned(out, cluster.removed.len() as u64);
    cluster.removed.iter().for_each(|member| put_unsigned(out, member.0));
    put_unsigned(out, cluster.leader.0);
    fields::put_optional_version(out, cluster.version);

    // Likewise, programs of the first level do not know this field.
    if cluster.level > Level::FIRST {
        put_unsigned(out, u64::from(cluster.level.0));
    }
    if cluster.level >= Presence::LEVEL {
        encode_presence(out, cluster);
    }
}

fn encode_presence(out: &mut impl BufMut, cluster: &Cluster) {
    for member in cluster.members.values() {
        fields::put_start(out, member.start);
        out.put_u8(u8::from(member.permanent));
    }
    put_unsigned(out, cluster.removals.len() as u64);
    cluster.removals.iter().for_each(|member| put_unsigned(out, member.0));
}

fn decode_presence(reader: &mut Reader<'_>, cluster: &mut Cluster) -> Result<(), DecodeError> {
    for member in cluster.members.values_mut() {
        member.start = fields::start(reader)?;
        member.permanent = reader.flag()?;
    }
    cluster.removals = reader.list(|reader| Ok(MemberId(reader.unsigned()?)))?.into();
    if !cluster.removals.iter().all(|member| cluster.removed.contains(member)) {
        return reader.damaged("a removal of a member that is not removed");
    }
    Ok(())
}

/// Reads to the end of the block.
pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<Cluster, DecodeError> {
    let mut cluster = Cluster::default();
    for _ in 0..reader.count()? {
        let (member, urls) = fields::member(reader)?;
        if cluster.peer_urls.insert(member, urls).is_some() {
            return reader.damaged("a member twice");
        }
    }
    cluster.downgrade = fields::optional_version(reader)?;
    if reader.remaining() > 0 {
        decode_members(reader, &mut cluster)?;
    }
    Ok(cluster)
}

fn decode_members(reader: &mut Reader<'_>, cluster: &mut Cluster) -> Result<(), DecodeError> {
    for _ in 0..reader.count()? {
        let (id, peer_urls) = fields::member(reader)?;
        let member = Member { peer_urls, ..decode_member(reader)? };
        if cluster.members.insert(id, member).is_some() {
            return reader.damaged("a member twice");
        }
    }

    if cluster.members.values().all(|member| member.learner) {
        return reader.damaged("a cluster without a voting member");
    }
    for _ in 0..reader.count()? {
        let removed = MemberId(reader.unsigned()?);
        if cluster.members.contains_key(&removed) || !cluster.removed.insert(removed) {
            return reader.damaged("a removed member twice, or still a member");
        }
    }

    cluster.leader = MemberId(reader.unsigned()?);
    cluster.version = fields::optional_version(reader)?;
    if reader.remaining() > 0 {
        cluster.level = fields::level(reader)?;
    }
    if cluster.level >= Presence::LEVEL {
        decode_presence(reader, cluster)?;
    }
    Ok(())
}

/// Everything but the peer URLs.
fn encode_member(out: &mut impl BufMut, member: &Member) {
    put_string(out, member.name.as_bytes());
    fields::put_texts(out, &member.client_urls);
    out.put_u8(u8::from(member.learner));
    out.put_u8(u8::from(member.version.is_some()));
    if let Some(version) = member.version {
        fields::put_supported(out, version, member.level);
    }
}

fn decode_member(reader: &mut Reader<'_>) -> Result<Member, DecodeError> {
    let name = fields::text(reader)?;
    let client_urls = reader.list(fields::text)?;
    let learner = reader.flag()?;
    let supported = if reader.flag()? { Some(fields::supported(reader)?) } else { None };
    let (version, level) = supported.unzip();
    let level = level.unwrap_or_default();
    Ok(Member { name, client_urls, learner, version, level, ..Member::default() })
}
