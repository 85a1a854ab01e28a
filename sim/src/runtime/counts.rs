//! Counts the faults and notable events of a run.

/// Defines `Counts`. The label of each counter is also its documentation.
macro_rules! counts {
    ($($name:ident: $label:literal,)+) => {
        /// The number of faults and events of each kind.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
        pub struct Counts {
            $(#[doc = $label] pub $name: u64,)+
        }

        impl Counts {
            /// Adds the counts of another run.
            pub fn add(&mut self, other: &Self) {
                $(self.$name += other.$name;)+
            }

            /// Returns the label and count of each kind.
            #[must_use]
            pub fn kinds(&self) -> Vec<(&'static str, u64)> {
                vec![$(($label, self.$name)),+]
            }
        }
    };
}

counts! {
    crashes: "process crashed between steps",
    crashes_inside: "process crashed at an await or effect",
    machine_crashes: "machine crashed",
    directories_lost: "restarted without its data directory",
    fetches: "value file requested by a member that started without it",
    fetches_failed: "such a request failed",
    short_pauses: "paused for up to 3 s",
    long_pauses: "paused for up to minutes",
    terminations: "asked to stop (SIGTERM)",
    panics: "background task panicked",
    leadership_transfers: "leadership transfer (MoveLeader)",
    cuts_between: "two members partitioned",
    cuts_one_way: "link cut in one direction",
    cuts_clients: "member partitioned from clients",
    cuts_journal: "member partitioned from the journal",
    isolations: "member isolated",
    partitions: "long partition between members that reach the journal",
    isolations_with_clients: "member reachable only by clients",
    slow_links: "link slowed down",
    packets_lost: "packets lost and retransmitted",
    packets_delayed: "packets delayed and reordered",
    journal_outages: "journal outage",
    journal_lost: "append request lost (unknown)",
    journal_unanswered: "append written, response lost (unknown)",
    journal_late: "append landed seconds late",
    journal_doubled: "append landed twice",
    journal_refused: "append refused for lack of space",
    journal_lagged: "read of the journal lagged",
    journal_forgot: "journal lost acknowledged entries",
    moves_begun: "move to another database begun by a leader",
    moves_cancelled: "operator left during a move",
    moves_sealed: "database sealed, the store went on in the next",
    moves_finished: "move reported as finished",
    seals_late: "seal landed seconds late",
    starts_behind_seal: "member started with the address of a sealed database",
    clock_jumps: "wall clock jumped",
    members_added: "member added",
    members_removed: "member removed",
    regions_cut: "region cut off",
    journal_moves: "journal failed over to another region",
    regions_lost: "region of the journal lost with all its members",
    relays_failed: "relay killed, paused or cut off",
    observers_failed: "observer killed, paused or slowed down",
    entries_relayed: "entry passed on by a relay",
    supplies: "far member supplied by the leader from its last entry on",
    reads_confirmed: "far read confirmed by the leader",
    renewals_confirmed: "far renewal confirmed by the leader",
    leaders_placed: "leader beside the journal at the end of a run with regions",
    strangers_refused: "caller of a peer port refused as no member",
    power_losses: "power loss, unsynced data torn",
    disk_full: "write refused, disk full",
    disks_filled: "disk filled by another program, puts refused",
    disks_freed: "full disk left after deleting and compacting",
    memories_filled: "memory limit filled by keys, puts refused",
    responses_unread: "expensive response left unread under a memory cap",
    disk_write_errors: "write failed (EIO)",
    disk_sync_errors: "sync failed (EIO)",
    disk_read_errors: "read failed (EIO)",
    disk_slow: "disk slow, seconds a sync",
    flips_running: "bit flipped in a file of a running member",
    flips_stopped: "bit flipped in a file of a stopped member",
    flips_scrubbed: "flipped bit found by the background check alone",
    flips_healed: "flipped bit healed from the shared journal, at the end of a run",
    disk_lies: "sync acknowledged but not performed",
    starts_refused: "start refused after the disk lost synced data",
    prefix_recoveries: "started on a prefix of the log after the disk lost synced data",
    opens: "journal opened from its files",
    cuts: "torn tail cut",
    level_changes: "member replaced by one of another level",
    held_refused: "member with --hold-level refused by a cluster of a higher level",
    learners: "learner added (LearnerAdd)",
    raises: "cluster's level raised",
    failovers: "database replaced by an older copy",
    database_restarts: "database restarted without a loss",
    divergences: "member stopped because the database had lost its entries",
    repairs_from_member: "repair with --keep=member",
    repairs_from_database: "repair with --keep=database",
    batches: "slot created in a batch with its head",
    batches_late: "such a batch landed seconds late",
    rollbacks: "rollback",
    rollbacks_undone: "rollback undone",
    restores: "restore into an empty journal",
    restores_from_old_copy: "restore from an old copy of the archive",
    replacements: "restore with --replace beside running members",
    drills: "restore drill beside production",
    commands_interrupted: "repair, rollback or restore interrupted",
    commands_overlapped: "repair or rollback run from two terminals",
    archive_refusals: "archive refused every write for a while",
    archives_checked: "archived revision restored and compared",
    key_rotations: "encryption key replaced",
    directories_copied: "restarted on an old copy of its data directory",
    twins: "second process started as the same member",
    wrong_tokens: "start with a wrong token refused",
    relists: "informer told to list again",
    drains: "host drained",
    copies_changed: "number of an account's copies changed",
    bad_disks: "disk of a host failed",
    loads_without_room: "account larger than its host expected",
    fatal_loads: "host ended by loading an account",
    accounts_loaded: "account loaded",
    accounts_moved: "account handed to another host",
    accounts_unloaded: "idle account unloaded",
    rests: "member of an account went to rest",
    leaps: "clocks leapt by hours or months",
    archives_damaged: "archive of an account lost or damaged",
    accounts_branched: "account branched",
    accounts_restored: "account restored after the loss of its journal",
    backends_changed: "account moved to another backend",
    accounts_undeleted: "deleted account brought back",
    accounts_erased: "account erased, with no trace left",
    values_expired: "overwritten value gone from the archive",
    lags_reported: "lagging backup reported while the archive refused writes",
    jobs: "checkpoint or digest job run",
}

impl Counts {
    /// Counts the response to a request for a value file that a member has started without.
    pub(crate) fn note_fetch<T, E>(&mut self, response: &Result<T, E>) {
        self.fetches += 1;
        self.fetches_failed += u64::from(response.is_err());
    }
}
