//! Decides what may be done with a data directory and its journal. No I/O. The tables in `tests.rs`
//! show all cases.

use std::path::PathBuf;

use engine::{JournalContents, StoreId};

use super::record::{Part, Record, Role, Service};

/// What is known of a directory, its journal and its archive.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    /// What the directory has recorded.
    pub record: Record,
    /// A restore into it has not finished.
    pub is_restoring: bool,
    /// Its files of a store.
    pub files: Files,
    /// Where the files of a store are.
    pub whereabouts: Whereabouts,
    /// Its files of an etcd.
    pub etcd: Etcd,
    /// The folder just above or below it, if that holds a store.
    pub neighbour: Option<PathBuf>,
    /// What the shared journal holds; `None` until that has been read. The decision is made again
    /// then.
    pub journal: Option<JournalContents>,
    /// What is known against using the archive.
    pub archive: Archive,
}

/// Whose backups an archive has, if the store has no claim to it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Archive {
    /// It is unused or the store has a claim, as far as is known.
    #[default]
    Usable,
    /// Those of another store.
    OfOther,
    /// Those of a store with this one's identity, which has got its claim later.
    OfLaterSelf,
}

/// The files of a store that a directory has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Files {
    /// None.
    #[default]
    None,
    /// Some that show that a store was here, but no journal.
    Remains,
    /// Segments of a journal.
    Journal,
}

/// Where a directory has the files of a store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Whereabouts {
    /// In one place, if it has any.
    #[default]
    Together,
    /// On their way to another layout.
    Rearranging,
    /// The directory has a store in each layout, as when a backup was unpacked over it.
    Twice,
    /// The directory's `member` is a link that leads nowhere.
    Unreachable,
}

/// The files of an etcd that a directory has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Etcd {
    /// None.
    #[default]
    None,
    /// It is the data directory of an etcd.
    Database,
    /// It is one that lacks its database.
    Remains,
    /// The directory has etcd's files beside a store of Meridian. Meridian never writes into etcd's
    /// directory, so its store was there first, and etcd knew nothing of that data.
    Mixed,
    /// The directory is the folder `member` of a data directory, or its `member/meridian`.
    MemberFolder,
    /// A conversion has made it Meridian's, and has yet to move the new files up.
    HalfConverted,
    /// A conversion had not got that far, and etcd's files were removed.
    LostInConversion,
    /// `meridian revert` has made it etcd's, and has yet to move Meridian's files away.
    HalfReverted,
}

/// What a process wants with a directory.
#[derive(Clone, Debug)]
pub enum Intent {
    /// To run a member.
    Serve(Member),
    /// To run a host.
    Host {
        /// Its service.
        service: Service,
        /// It has an `--archive`.
        has_archive: bool,
        /// The directory has a folder for its catalogue, or a shared journal has the catalogue.
        has_catalogue: bool,
    },
    /// To begin a timeline in the shared journal of a stopped member, which may be empty.
    Repair {
        /// The cluster that the flags mean.
        cluster_id: u64,
    },
    /// To read the store from the directory alone, as `check`, `salvage`, `revert` and `restore`
    /// do. They report damage themselves.
    ReadFiles,
}

/// The settings of a member that decide its start.
#[derive(Clone, Copy, Debug)]
pub struct Member {
    /// Its journal is not in the directory.
    pub is_shared: bool,
    /// It is one of a host, whose cluster id follows from its token also on a file.
    pub is_hosted: bool,
    /// The cluster that its settings mean.
    pub cluster_id: u64,
    /// Whether it may create a store.
    pub founding: Founding,
}

/// Whether an empty journal or directory may become a new store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Founding {
    /// Nothing says that the store exists.
    Allowed,
    /// The store exists, so an empty journal is the wrong one or was lost.
    Refused,
}

/// How a process comes by its store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// It makes a new one.
    Create,
    /// It becomes a member of the one in the shared journal.
    Join,
    /// It goes on with the one that the directory belongs to.
    Resume,
    /// It converts etcd's files, and then resumes.
    Convert,
}

/// The reason why a directory must not be used as intended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// A restore into it has not finished.
    Restoring,
    /// Its files are on their way to another layout, and only a start takes them there.
    Rearranging,
    /// The directory has a store in each layout.
    TwoStores,
    /// The directory's `member` is a link that leads nowhere.
    BrokenLink,
    /// A part of its record cannot be understood.
    Damaged(Part),
    /// It has these files of an etcd.
    Etcd(Etcd),
    /// It is a host's.
    OfHost,
    /// It is a single server's, and a host wants it.
    OfServer,
    /// It has a file journal, and the settings name a shared one.
    OfFile,
    /// It belongs to a shared journal, and the settings name none.
    OfShared,
    /// It belongs to a shared journal, so its own files are not the store.
    OnlyCache,
    /// It belongs to a host with other settings.
    OtherService {
        /// What it has recorded.
        found: Service,
        /// What the flags say.
        wanted: Service,
    },
    /// The host has had this archive, and now has none.
    ArchiveForgotten(String),
    /// It belongs to another cluster.
    OtherCluster {
        /// What it has recorded.
        found: u64,
        /// What the token means.
        wanted: u64,
    },
    /// It belongs to another store than the journal holds.
    OtherStore {
        /// What it has recorded.
        known: StoreId,
        /// What the journal holds.
        found: StoreId,
    },
    /// It holds no store, but this folder next to it does.
    BesideStore(PathBuf),
    /// It has had a file journal, which is gone.
    JournalLost,
    /// The directory of a host on files has been used, but has no catalogue.
    ServiceLost,
    /// It belongs to a member, and the shared journal is empty.
    JournalEmptied,
    /// There is no store, and none may be created.
    NothingToJoin,
    /// The archive has the backups of a store that is not here.
    ArchiveUsed,
    /// It is a copy from before the store had its archive.
    OlderThanArchive,
}

/// Decides.
///
/// # Errors
/// The first reason against it.
pub fn decide(facts: &Facts, intent: &Intent) -> Result<Start, Refusal> {
    if facts.is_restoring {
        return Err(Refusal::Restoring);
    }
    match (facts.whereabouts, intent) {
        (Whereabouts::Twice, _) => return Err(Refusal::TwoStores),
        (Whereabouts::Unreachable, _) => return Err(Refusal::BrokenLink),
        (Whereabouts::Together, _) | (_, Intent::Serve(_)) => {}
        (Whereabouts::Rearranging, _) => return Err(Refusal::Rearranging),
    }

    let role = facts.record.role_after_moves();
    match (intent, facts.record.damaged) {
        (Intent::ReadFiles, _) if matches!(facts.etcd, Etcd::Mixed | Etcd::HalfReverted) => {
            Err(Refusal::Etcd(facts.etcd))
        }
        (Intent::ReadFiles, Some(Part::Host)) => Err(Refusal::OfHost),
        (Intent::ReadFiles, _) => match role {
            Some(Role::Host(_)) => Err(Refusal::OfHost),
            Some(Role::Shared(_)) => Err(Refusal::OnlyCache),
            Some(Role::File(_)) | None => Ok(Start::Resume),
        },
        (_, Some(part)) => Err(Refusal::Damaged(part)),
        (Intent::Host { service, has_archive, has_catalogue }, _) => {
            let start = for_host(facts, service, *has_archive)?;
            if start == Start::Create && facts.files == Files::Remains && !has_catalogue {
                return Err(Refusal::ServiceLost);
            }
            Ok(start)
        }
        (Intent::Repair { cluster_id }, _) => check_shared(facts, role, *cluster_id),
        (Intent::Serve(member), _) if member.is_shared => on_shared(facts, role, member),
        (Intent::Serve(member), _) => on_file(facts, role, member),
    }
}

fn for_host(facts: &Facts, wanted: &Service, has_archive: bool) -> Result<Start, Refusal> {
    if facts.etcd != Etcd::None {
        return Err(Refusal::Etcd(facts.etcd));
    }
    match (&facts.record.role, &facts.record.archive) {
        (None, _) if facts.files != Files::Journal => Ok(Start::Create),
        (None | Some(Role::File(_) | Role::Shared(_)), _) => Err(Refusal::OfServer),
        (Some(Role::Host(found)), _) if found != wanted => {
            Err(Refusal::OtherService { found: found.clone(), wanted: wanted.clone() })
        }
        // It would back nothing up, and erase accounts but not their backups.
        (Some(Role::Host(_)), Some(url)) if !has_archive => {
            Err(Refusal::ArchiveForgotten(url.clone()))
        }
        (Some(Role::Host(_)), _) => Ok(Start::Resume),
    }
}

fn on_file(facts: &Facts, role: Option<Role>, member: &Member) -> Result<Start, Refusal> {
    match role {
        Some(Role::Host(_)) => return Err(Refusal::OfHost),
        Some(Role::Shared(_)) => return Err(Refusal::OfShared),
        Some(Role::File(ids)) if member.is_hosted => {
            check_cluster(ids.cluster_id, member.cluster_id)?
        }
        Some(Role::File(_)) | None => {}
    }

    let start = match (facts.etcd, facts.files) {
        // The store next to it may be what was restored or imported from this etcd long ago.
        (Etcd::Database, _) if let Some(store) = &facts.neighbour => {
            return Err(Refusal::BesideStore(store.clone()));
        }
        (Etcd::Database | Etcd::HalfConverted, _) if !member.is_hosted => Start::Convert,
        (Etcd::None, Files::Journal) => Start::Resume,
        (Etcd::None, Files::None) if role.is_none() => match (&facts.neighbour, member.founding) {
            (Some(store), _) => return Err(Refusal::BesideStore(store.clone())),
            (None, Founding::Refused) => return Err(Refusal::NothingToJoin),
            (None, Founding::Allowed) => Start::Create,
        },
        (Etcd::None, _) => return Err(Refusal::JournalLost),
        (etcd, _) => return Err(Refusal::Etcd(etcd)),
    };
    check_archive(facts)?;
    Ok(start)
}

fn on_shared(facts: &Facts, role: Option<Role>, member: &Member) -> Result<Start, Refusal> {
    let mut start = check_shared(facts, role, member.cluster_id)?;
    if facts.journal == Some(JournalContents::Empty) {
        if start == Start::Resume || facts.record.store.is_some() {
            return Err(Refusal::JournalEmptied);
        }
        if member.founding == Founding::Refused && !basics::planted("existing-founds-store") {
            return Err(Refusal::NothingToJoin);
        }
        start = Start::Create;
    }
    check_archive(facts)?;
    Ok(start)
}

/// Checks that the directory and a shared journal belong together, if that holds a store.
fn check_shared(facts: &Facts, role: Option<Role>, cluster_id: u64) -> Result<Start, Refusal> {
    if facts.etcd != Etcd::None {
        return Err(Refusal::Etcd(facts.etcd));
    }
    let start = match role {
        Some(Role::Host(_)) => return Err(Refusal::OfHost),
        Some(Role::File(_)) => return Err(Refusal::OfFile),
        None if facts.files == Files::Journal => return Err(Refusal::OfFile),
        None => Start::Join,
        Some(Role::Shared(ids)) => {
            check_cluster(ids.cluster_id, cluster_id)?;
            Start::Resume
        }
    };

    match (&facts.record.store, facts.journal) {
        (Some(known), Some(JournalContents::Store(found))) if known.id != found => {
            Err(Refusal::OtherStore { known: known.id, found })
        }
        _ => Ok(start),
    }
}

const fn check_cluster(found: u64, wanted: u64) -> Result<(), Refusal> {
    if found == wanted { Ok(()) } else { Err(Refusal::OtherCluster { found, wanted }) }
}

const fn check_archive(facts: &Facts) -> Result<(), Refusal> {
    match facts.archive {
        Archive::Usable => Ok(()),
        Archive::OfOther => Err(Refusal::ArchiveUsed),
        Archive::OfLaterSelf => Err(Refusal::OlderThanArchive),
    }
}
