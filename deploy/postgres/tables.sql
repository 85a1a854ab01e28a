-- The tables of Meridian's journal, for a role that may not create them: run this as their owner, in the first schema of
-- the role's search_path. docs/internals/format.md describes the rows.

CREATE TABLE IF NOT EXISTS meridian_log (log TEXT NOT NULL, version BIGINT NOT NULL, cluster TEXT NOT NULL,
  trim_to BIGINT NOT NULL, PRIMARY KEY (log));
CREATE TABLE IF NOT EXISTS meridian_journal (log TEXT NOT NULL, slot BIGINT NOT NULL, nonce BYTEA NOT NULL,
  kind BIGINT NOT NULL, total BIGINT NOT NULL, sum BIGINT NOT NULL, body BYTEA NOT NULL, PRIMARY KEY (log, slot));
CREATE TABLE IF NOT EXISTS meridian_part (log TEXT NOT NULL, slot BIGINT NOT NULL, nonce BYTEA NOT NULL,
  part BIGINT NOT NULL, data BYTEA NOT NULL, PRIMARY KEY (log, slot, nonce, part));
CREATE TABLE IF NOT EXISTS meridian_object (log TEXT NOT NULL, name TEXT NOT NULL, upload BYTEA NOT NULL,
  started BIGINT NOT NULL, size BIGINT NOT NULL, parts BIGINT NOT NULL, PRIMARY KEY (log, name));
CREATE TABLE IF NOT EXISTS meridian_chunk (log TEXT NOT NULL, upload BYTEA NOT NULL, part BIGINT NOT NULL,
  data BYTEA NOT NULL, PRIMARY KEY (log, upload, part));

-- PostgreSQL only: small bodies stay in the row, dead rows go soon, and VACUUM never takes a lock that delays appends.
ALTER TABLE meridian_journal ALTER COLUMN body SET STORAGE EXTERNAL;
ALTER TABLE meridian_journal SET (toast_tuple_target = 8160, vacuum_truncate = off, autovacuum_vacuum_scale_factor = 0,
  autovacuum_vacuum_threshold = 10000, autovacuum_vacuum_cost_delay = 0, toast.vacuum_truncate = off,
  toast.autovacuum_vacuum_scale_factor = 0, toast.autovacuum_vacuum_threshold = 10000, toast.autovacuum_vacuum_cost_delay = 0);
ALTER TABLE meridian_part ALTER COLUMN data SET STORAGE EXTERNAL;
ALTER TABLE meridian_chunk ALTER COLUMN data SET STORAGE EXTERNAL;

GRANT SELECT, INSERT, UPDATE, DELETE ON meridian_log TO meridian;
GRANT SELECT, INSERT, DELETE ON meridian_journal, meridian_part, meridian_object, meridian_chunk TO meridian;
