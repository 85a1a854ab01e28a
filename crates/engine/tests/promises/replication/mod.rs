//! Several members on one journal: each command takes effect once through any member, all members
//! agree, and a leader that stops, hangs or is partitioned causes only a pause.

mod altered_journal;
mod cache;
mod cluster;
mod compression;
mod copies;
mod digests;
mod distant_database;
mod full_journal;
mod gaps;
mod hosted;
mod journal_link;
mod journal_loss;
mod journal_partition;
mod leadership;
mod leases;
mod levels;
mod members;
mod moving;
mod outages;
mod packs;
mod pausable_journal;
mod pod;
mod processes;
mod reads;
mod regions;
mod repair;
mod rest;
mod retirement;
mod slow_journal;
mod takeover;
mod timelines;
mod upgrades;
mod verdicts;
