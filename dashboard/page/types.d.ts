// The responses of crates/dashboard/src. Keys are percent-encoded, times are milliseconds since 1970, and
// durations are seconds.

export interface Calls {
  login: { token: string };
  session: Session;
  progress: { ended: boolean; jobs: Job[] };
  overview: Overview;
  health: Health;
  service: Service;
  account: { document: object; endpoints: string[] };
  record: ServiceRecord;
  restorable: {
    has_archive: boolean;
    timelines: { id: number; start: ArchivedState; end: ArchivedState; checkpoints: number }[];
    rollbacks: (Pick<Rollback, "undo" | "finish"> & {
      time: string;
      from_revision: number;
      to: ArchivedState | null;
      is_partial: boolean;
    })[];
  };
  backends: {
    backends: Backend[];
    relocation: { to: string; moved: number; remaining: number } | null;
    warnings: string[];
  };
  keys: { total: number; remaining: number; next: string | null; entries: Entry[] };
  changes: Changes;
  history: History;
  value: { bytes: number; base64: string | null };
  space: { live: number; history: number; total: Prefix; children: Prefix[] };
  clients: { at: number; period: number | null; clients: Client[] };
  leases: { count: number; next: number | null; leases: Lease[] };
  lease: Lease;
  backups: {
    archive: Archive | null;
    archiveUrl: string | null;
    account: string | null;
    endpoints: string[];
    checkpointAt: number | null;
    checkpointBytes: number;
    journal: string | null;
    encryption: string[];
  };
}

/** A subcommand sets only `name` and `command`. */
export type Session = {
  name: string;
  command?: true;
  /** The page is that of a service, and `endpoint` is its admin API. */
  service?: true;
  /** The administrator of a service may look only at some accounts. */
  limited?: boolean;
  /** The flags with which a command reaches that service, each after a space. */
  flags?: string;
  /** Added by `meridian dashboard`: where it reaches the member. */
  endpoint?: string;
  user?: string | null;
  root?: boolean;
  readable?: [from: string, end: string][];
};
export type Overview = Record<
  "at" | "keys" | "revision" | "compacted" | "bytes" | "leases" | "watches" | "streams",
  number
> & { quota: number | null; samples: Sample[]; leaderChanges: LeaderChange[]; jobs: Job[] };
export type Sample = Record<"at" | "reads" | "writes" | "failed" | "events" | "bytes", number> &
  Record<"readMean" | "readP99" | "writeMean" | "writeP99" | "memory" | "cpu", number | null> &
  Record<"appendP50" | "appendP99" | "tailMean", number | null>;
export type ServiceRecord = {
  days: PeriodRecord[];
  months: PeriodRecord[];
  outages: { start: string; seconds: number }[];
};
/** A day or a month of an account's service record. */
export type PeriodRecord = RecordPoint & { period: string };
export type RecordPoint = Record<"availability" | "unavailable_seconds" | "requests" | "errors", number> &
  Record<"received_bytes" | "sent_bytes", number> &
  Record<"read_p99_seconds" | "write_p99_seconds" | "backup_age_seconds", number | null>;
export type LeaderChange = { at: number; epoch: number; from: string | null; to: string };
export type Job = Record<"done" | "total" | "took" | "ago", number> & {
  name: string;
  state: "running" | "finished" | "stopped";
  inBytes: boolean;
  left: number | null;
};
/** The diagnosis, with the names of crates/wire/proto/doctor.proto. The most urgent finding comes first. */
export type Health = {
  verdict: "healthy" | "warning" | "critical";
  findings: Finding[];
  members: Member[];
  /** The cluster has regions, observers or distances to show. */
  spread: boolean;
  summary: Summary;
};
export type Finding = Record<"check" | "subject" | "problem" | "remedy", string> & {
  severity: "notice" | "warning" | "critical";
  /** In the diagnosis of a service: all accounts that have it. */
  accounts?: string[];
};
/** The diagnosis of a service, as crates/admin/openapi.yaml describes it: the fields that the page uses. */
export type Service = {
  verdict: Health["verdict"];
  findings: Finding[];
  examined_by: string;
  is_limited?: boolean;
  backend: { journal: string; place: string; archive: string | null; is_encrypted: boolean } | null;
  hosts: Host[];
  accounts: Account[];
  /** A host of an earlier release sends none. */
  jobs?: Duty[];
};
export type OwnDuty = Pick<Duty, "task" | "overdue" | "done_bytes" | "total_bytes"> & { seconds: number | null };
export type Duty = Record<"seconds" | "done_bytes" | "total_bytes", number> & {
  account: string | null;
  host: string;
  task: string;
  overdue: boolean;
  step: string | null;
  obstacle: string | null;
};
export type Host = Record<"name" | "state" | "region" | "version", string> & {
  client_urls: string[];
  placed: number;
  loaded: number | null;
  connections: number | null;
  /** A host of an earlier release sends neither of these, nor an account's regions. */
  is_observer?: boolean;
  journal_distance_seconds?: number | null;
  /** A host of an earlier release does not send this either. */
  memory?: (Record<"room_bytes" | "claimed_bytes", number | null> & { used_bytes: number; is_crowded: boolean }) | null;
};
export type Backend = Record<"accounts" | "used_bytes", number> & {
  name: string;
  journal: string | null;
  capacity_bytes: number | null;
  /** The reasons, by the hosts for which it does not answer. */
  outages: Record<string, string>;
};
export type ArchivedState = { time: string; revision: number };
export type Account = {
  name: string;
  state: string;
  verdict: Health["verdict"];
  hosts: string[];
  quota_bytes: number;
  use: Use | null;
  regions?: AccountRegion[];
};
export type AccountRegion = Record<"journal_distance_seconds" | "lag_seconds", number | null> & {
  name: string;
  state: string;
  hosts: string[];
  has_leader: boolean;
};
export type Use = Record<"size_bytes" | "keys" | "revision" | "connections" | "watchers", number> &
  Record<"requests" | "errors" | "delayed_requests" | "delay_seconds", number> & { archive_lag_seconds: number | null };
/** The fields that the page uses. */
export type Summary = {
  version: string;
  since_ms: number;
  leader_id: string | null;
  epoch: number;
  journal: { backend: string; place: string; append_seconds: number | null; append_limit_seconds: number };
  backup: {
    place: string;
    lag_seconds: number | null;
    proven_ms: number;
    proven_revision: number;
    jobs?: OwnDuty[];
  } | null;
  /** A member of an earlier release does not send it. */
  went_back?: {
    time_ms: number;
    from_revision: number;
    to?: Point | null;
    partial: boolean;
    undo: string | null;
    finish: string | null;
  } | null;
};
export type Member = {
  id: string;
  name: string;
  urls: string[];
  local: boolean;
  role: string | null;
  version: string | null;
  revision: number | null;
  lag: number | null;
  error: string | null;
  region: string | null;
  observer: boolean;
  standing: Standing | null;
};
export type Standing = Record<"journal_distance_seconds" | "leader_distance_seconds" | "lag_seconds", number | null> & {
  connected: boolean;
  relay_id: string | null;
};
export type Entry = { key: string; keys: number } | { key: string; bytes: number };
export type Change = Record<"revision" | "created" | "version" | "bytes", number> & {
  key: string;
  deleted: boolean;
  lease: string | null;
  at: number | null;
  object: Record<"kind" | "namespace" | "name", string> | null;
  author: Author;
};
/** Has only what is known, and what the user may see. */
export type Author = {
  managers?: string[];
  /** Why a change of a Kubernetes object has no managers. */
  unnamed?: "deletion" | "encrypted" | "compacted" | "scaled" | "unrecorded";
  /** The keys were deleted with their lease. "ended" is either of the others. */
  lease?: "expired" | "revoked" | "ended";
  user?: string;
  certificate?: string | null;
  address?: string;
  /** The member that received the request, if it was another. */
  member?: string;
};
export type History = { changes: Change[]; next: number | null; compacted: number; exists: boolean };
/** The changes of one object. `object` is the revision that created it, and `base` the version before `oldest`. */
export type Group = {
  object: number;
  newest: Change;
  oldest: Change;
  count: number;
  base: number | null;
  authors: Author[];
};
export type Changes = {
  groups: Group[];
  hidden: Record<"leases" | "events" | "housekeeping", number>;
  next: { before: number; sub: number } | null;
  now: number;
  /** Set if the period reaches back into compacted history. */
  compacted: { revision: number; at: number | null } | null;
};
/** A decoded Kubernetes object, or a part of one. */
// biome-ignore lint/suspicious/noExplicitAny: the shape depends on the kind, and `toManifest` catches what does not fit
export type Tree = Record<string, any>;
export type Prefix = {
  prefix: string;
  keys: number;
  bytes: number;
  estimated: boolean;
  before: { ago: number; keys: number } | null;
};
export type Client = Record<"address" | "user" | "agent", string> &
  Record<"requests" | "writes" | "bytes" | "leases" | "watches", number> & { rate: number | null };
export type Lease = { id: string; left: number; granted: number; count: number; keys: string[] };
export type Point = { at: number; revision: number };
export type Archive = {
  lag: number | null;
  failures: number;
  provedAt: number | null;
  proofInterval: number | null;
  proofFailures: number;
  error?: string;
  bytes?: number;
} & Partial<Restorable>;
/** What a store can go back to, and when it has. Each list has the newest first. */
export type Restorable = { timelines: Timeline[]; rollbacks: Rollback[] };
export type Timeline = { id: string | number; start: Point; end: Point; checkpoints: number };
export type Rollback = Record<"undo" | "finish", string | null> & {
  at: number;
  from: number;
  to: Point | null;
  partial: boolean;
};

/** The parameters in the page's address. */
export type Query = Record<string, string | undefined>;

/** The input of a view. `signal` aborts when the user leaves it. */
export interface Context {
  root: HTMLElement;
  query: Query;
  session: Session;
  signal: AbortSignal;
  /** Set by a view that can follow some changes of its query in place. Returns true if it did. */
  follow?: (query: Query) => boolean;
}
