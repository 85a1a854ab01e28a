// The verdict with its findings, figures, charts, members and jobs.

/** @import { Context, Health, Overview } from "../types.js" */
import { call } from "../api.js";
import { fill, h, refresh } from "../dom.js";
import { bytes, count, duration, latency, moment, percent, plural, visible } from "../format.js";
import { poll } from "../poll.js";
import { onVerdict } from "../verdict.js";
import { badge, tiles } from "../widgets.js";
import { activity } from "./activity.js";
import { dutyCard } from "./duties.js";
import { healthCard } from "./findings.js";
import { jobCard } from "./jobs.js";
import { memberCards } from "./members.js";
import { rollbackCard } from "./rollbacks.js";

/** @param {Health} health */
const leaderOf = ({ members, summary }) => members.find((it) => it.id === summary.leader_id);

/** @param {Health} health */
function describeMember(health) {
  const { version, journal, epoch } = health.summary;
  const leader = leaderOf(health);
  const leadership = leader ? `${visible(leader.name)} leads in epoch ${epoch}` : "no leader";
  const region = health.members.find((it) => it.local)?.region;
  const place = region ? [`in ${visible(region)}`] : [];
  return [`Meridian ${version}`, ...place, `${journal.backend} journal`, leadership].join(" · ");
}

/** Says whether the journal is slow, by the figure and the limit of the diagnosis. @param {Health} health */
function describeJournal(health) {
  const leader = leaderOf(health);
  if (!leader) return h("p", "", badge("stalled", "critical"), " This member knows no leader, so writes wait.");
  // A detached follower cannot reach the leader, and appends by itself.
  const isDetached = health.members.some((it) => it.local && it.role === "detached" && !it.observer);
  if (!leader.local && !isDetached) {
    const others = `Only the leader appends; the page of ${visible(leader.name)} shows how long that takes.`;
    return h("p", "", `${others} Here are this member's reads of the journal.`);
  }

  const { append_seconds: seconds, append_limit_seconds: limit } = health.summary.journal;
  if (seconds === null) return h("p", "", "Nothing has been appended lately.");
  const text = ` Recent appends took ${latency(seconds)} on average; the limit is ${latency(limit)}.`;
  if (health.findings.some((it) => it.check === "latency")) return h("p", "", badge("slow", "warning"), text);
  if (seconds <= limit) return h("p", "", badge("normal", "ok"), text);
  return h("p", "", badge("was slow", "warning"), text, " Those were too few for a finding, as after one stall.");
}

/** @type {(now: Overview, health: Health | null) => [string, string, string]} */
function backupTile(now, health) {
  const title = "Last restore test";
  if (!health) return [title, "–", ""];
  const { backup } = health.summary;
  if (!backup) return [title, "None", "no --archive"];
  if (backup.proven_ms === 0) return [title, "Not yet", "no restore has been tried"];
  return [title, `${age(now, backup.proven_ms)} ago`, `at revision ${backup.proven_revision}`];
}

/** How long ago `since` was, in its largest unit. @type {(now: Overview, since: number) => string} */
const age = (now, since) =>
  duration(Math.max(now.at - since, 0) / 1000)
    .split(" ", 2)
    .join(" ");

/** @type {(now: Overview, health: Health | null) => HTMLElement} */
function figures(now, health) {
  const since = health?.summary.since_ms;
  return tiles(
    ["Keys", count(now.keys), plural(now.leases, "lease")],
    ["Data", bytes(now.bytes), now.quota ? `${percent(now.bytes / now.quota)} of ${bytes(now.quota)}` : "no quota"],
    ["Revision", String(now.revision), now.compacted > 0 ? `compacted at ${now.compacted}` : "never compacted"],
    ["Watches", count(now.watches), `on ${plural(now.streams, "stream")}`],
    since ? ["Uptime", age(now, since), `since ${moment(since)}`] : ["Uptime", "–", ""],
    backupTile(now, health),
  );
}

/** Says when the store last went back, and how to undo that. @param {Health} health */
function wentBackCard({ summary }) {
  if (!summary.went_back) return null;
  const { time_ms: at, from_revision: from, to = null, partial, undo, finish } = summary.went_back;
  return rollbackCard([{ at, from, to, partial, undo, finish }]);
}

/** @param {Context} context */
export function overview({ root, signal }) {
  const verdictCard = healthCard();
  const wentBack = h("div");
  const numbers = h("div");
  const duties = h("div");
  const journalNow = h("div");
  const members = h("div");
  const running = h("div");
  const ended = h("div");
  const charts = activity(signal, journalNow);

  /** @type {Overview | undefined} */
  let now;
  /** @type {Health | null} */
  let health = null;
  const showFigures = () => now && refresh(numbers, figures(now, health));

  onVerdict(signal, (verdict) => {
    health = verdict.health ?? null;
    verdictCard.update(verdict, health && describeMember(health));
    refresh(wentBack, health && wentBackCard(health));
    refresh(duties, dutyCard(health?.summary.backup?.jobs));
    refresh(journalNow, health && describeJournal(health));
    refresh(members, health && memberCards(health));
    if (health) charts.markRollback(health.summary.went_back?.time_ms);
    if (health) charts.hideLeaders(health.summary.journal.backend === "file");
    showFigures();
  });

  const errors = poll(signal, 2000, async () => {
    try {
      now = await call("overview", { since: charts.newest() });
    } catch (error) {
      // The verdict says the same within seconds, and then says it alone.
      if (health || !now) throw error;
      return;
    }
    if (signal.aborted) return;

    charts.extend(now);
    showFigures();
    const runningJobs = now.jobs.filter((job) => job.state === "running");
    const endedJobs = now.jobs.filter((job) => job.state !== "running");
    refresh(running, jobCard("In progress", runningJobs));
    refresh(ended, jobCard("Recent jobs", endedJobs.reverse()));
  });

  fill(root, errors, verdictCard.element, running, numbers, duties, wentBack, members, charts.element, ended);
}
