//! What the operator is told of a [`Refusal`]. A server and a host add the remedies that need their
//! settings.

use std::path::Path;

use journal::stored;

use super::decision::{Etcd, Refusal};
use super::record::Part;
use super::{DataDir, guard};
use crate::error::StoreError;

impl DataDir {
    /// The cause and the remedy.
    #[must_use]
    pub fn explain(&self, refusal: &Refusal) -> StoreError {
        let dir = self.path.display();
        let mismatch = "which does not match --journal: use the --journal it was created with, or \
                        another --data-dir. After a `meridian move`, a member with its earlier \
                        --journal follows the store";
        StoreError(match refusal {
            Refusal::Restoring => format!(
                "{dir} is incomplete: a restore into it is running or was interrupted. Run \
                 `meridian restore` or `meridian recover` again; it starts over"
            ),
            Refusal::Rearranging => format!(
                "a server was interrupted while it rearranged the files of {dir}: start it again, \
                 or move everything in {dir}/{} up into {dir} and remove that folder",
                stored::REARRANGING
            ),
            Refusal::TwoStores => format!(
                "{dir} holds two stores, one in {dir}/member and one beside that folder, as when a \
                 backup is unpacked over a data directory; both were left untouched. Keep the one \
                 that you want: move {dir}/member out of the directory, or everything else"
            ),
            Refusal::BrokenLink => format!(
                "{dir}/member is a symbolic link that leads nowhere: mount the volume that it \
                 leads to, or remove the link to begin with a new store"
            ),
            Refusal::Damaged(part) => self.explain_damage(*part),
            Refusal::Etcd(etcd) => self.explain_etcd(*etcd),
            Refusal::OfHost => format!(
                "{dir} is the data directory of a host of accounts: start it with `meridian host`, \
                 or name another directory. Each of its stores has a folder of its own: \
                 {dir}/catalogue, and those in {dir}/accounts"
            ),
            Refusal::OfServer => format!(
                "{dir} is the data directory of a single server: give the host another --data-dir"
            ),
            Refusal::OfFile => format!("{dir} contains a file journal, {mismatch}"),
            Refusal::OfShared => format!("{dir} belongs to a shared journal, {mismatch}"),
            Refusal::OnlyCache => format!(
                "{dir} belongs to a member with a shared journal and holds only copies of \
                 checkpoints, which it fetches again if they are damaged. Take the store from a \
                 snapshot or its archive, or bring it here with `meridian move --to file`"
            ),
            Refusal::OtherService { found, wanted } if found.name != wanted.name => format!(
                "{dir} belongs to the service {:?}, and --service is {:?}: use the --service it \
                 was created with, or another --data-dir",
                found.name, wanted.name
            ),
            Refusal::OtherService { found, wanted } => format!(
                "{dir} belongs to a host with a {} journal, and this start has a {} journal: use \
                 the --journal it was created with, or another --data-dir",
                found.journal.escape_debug(),
                wanted.journal
            ),
            Refusal::ArchiveForgotten(url) => format!(
                "this host has had the archive {url:?}, and this start has none: give its \
                 --archive again. To give the archive up, start once with --forget-archive, which \
                 deletes {dir}/{}; the backups in it then stay until you delete them, also those \
                 of accounts that are erased",
                stored::LAST_ARCHIVE
            ),
            Refusal::OtherCluster { found, wanted } => format!(
                "{dir} belongs to cluster {found:x}, and --initial-cluster-token means cluster \
                 {wanted:x}: use the token it was created with, or another --data-dir"
            ),
            Refusal::OtherStore { known, found } => format!(
                "{dir} belongs to store {known}, and --journal holds store {found}: name the \
                 journal that the directory was used with, or, if the store was replaced on \
                 purpose, as by `meridian restore`, start with an empty --data-dir"
            ),
            Refusal::BesideStore(store) => self.explain_neighbour(store),
            Refusal::JournalLost => format!(
                "{dir} has held a store, and its journal (*.journal) is gone: put those files back"
            ),
            Refusal::ServiceLost => format!(
                "{dir} has been used, but has no catalogue. A copy of `member` alone holds none of \
                 a host's data, so put the whole data directory back. If that is lost, empty \
                 {dir}, and then run `meridian recover host` with the host's flags, or start again \
                 for a new service"
            ),
            Refusal::JournalEmptied => format!(
                "{dir} belongs to a member of a store, and the journal is empty. Check --journal \
                 first; a new store needs an empty --data-dir. If --journal is right, its database \
                 has lost entries, all of them"
            ),
            Refusal::NothingToJoin => format!(
                "--initial-cluster-state existing, but {dir} holds no member: if it had one, mount \
                 its volume or correct --data-dir, and if that is lost, use `meridian restore`; to \
                 join a cluster, give its --journal and --initial-cluster-token; to begin with no \
                 data, use --initial-cluster-state new"
            ),
            Refusal::ArchiveUsed => {
                "the archive is in use by another cluster: name another folder or prefix".to_owned()
            }
            Refusal::OlderThanArchive => {
                "the store is behind its archive: it is a copy from before that was turned on"
                    .to_owned()
            }
        })
    }

    fn explain_neighbour(&self, store: &Path) -> String {
        let dir = self.path.display();
        if guard::is_folder(store) {
            return format!(
                "{dir} holds no store of Meridian, but {} is a copy of a folder `member` that \
                 holds a store: move it out of {dir}, and then put it in the place of \
                 {dir}/member. For a new store, choose a directory elsewhere",
                store.display()
            );
        }

        // The contents include a `member`, which needs that name to be free.
        let way_up = if store.starts_with(self.path.join(stored::ETCD_MEMBER)) {
            format!("move {dir}/member away, and then the contents of that store into {dir}")
        } else {
            format!("move its contents into {dir}")
        };
        format!(
            "{dir} holds no store of Meridian, but {} holds a store: give that as --data-dir, or \
             {way_up}. In a container, look up which folder is mounted there. For a new store, \
             choose a directory elsewhere",
            store.display()
        )
    }

    fn explain_damage(&self, part: Part) -> String {
        let (name, remedy) = match part {
            Part::Ids => (
                stored::IDENTITY,
                "expected the lines 'member HEX' and 'cluster HEX' and a matching checksum; \
                 restore it, or take the ids from the log of an earlier start",
            ),
            Part::Host => {
                (stored::IDENTITY, "check --service and --journal, delete the file and start again")
            }
            Part::Store => (stored::STORE, "delete it and start again"),
            Part::Moves => {
                (stored::MOVED, "delete it, and start with the --journal that the store has now")
            }
        };
        format!("{} is damaged: {remedy}", self.file(name).display())
    }

    fn explain_etcd(&self, etcd: Etcd) -> String {
        let dir = self.path.display();
        match etcd {
            Etcd::MemberFolder if !self.path.iter().any(|it| it == stored::ETCD_MEMBER) => format!(
                "{dir} holds what belongs into the folder `member` of a data directory: move \
                 everything in it into a new folder {dir}/member"
            ),
            Etcd::MemberFolder => format!(
                "{dir} is the folder `member` of a data directory, or a part of it: give the \
                 folder above `member` as --data-dir"
            ),
            Etcd::HalfReverted => format!(
                "{dir} has gone back to etcd, and that was interrupted: run `meridian revert \
                 {dir}` again"
            ),
            Etcd::LostInConversion => format!(
                "{dir}/{} is left from a conversion that did not finish, and etcd's files are \
                 gone. Put the folder `member` back, or empty the directory to begin with a new \
                 store",
                stored::CONVERTING
            ),
            Etcd::Mixed => {
                let etcds = if self.is_nested() {
                    format!("{dir}/member/snap and {dir}/member/wal")
                } else {
                    format!("{dir}/member")
                };
                format!(
                    "{dir} holds Meridian's data, and in {dir}/member that of an etcd which was \
                     started or restored here later; both were left untouched. To go on with \
                     Meridian's data, stop that etcd, move {etcds} out of the directory and start \
                     again. If etcd's has keys that you want instead, run `meridian restore \
                     {dir}/member --data-dir DIR`"
                )
            }
            Etcd::HalfConverted => format!(
                "the conversion of {dir} from etcd was interrupted: start a single server there \
                 without --journal, which completes it"
            ),
            Etcd::None | Etcd::Database | Etcd::Remains => format!(
                "{dir} is the data directory of an etcd; it was left untouched. A single server \
                 converts it: start that here without --journal, or use `meridian import` while \
                 etcd runs"
            ),
        }
    }
}
