// The members of a cluster, and where they are.

/** @import { Health, Member } from "../types.js" */
import { h } from "../dom.js";
import { count, measured, visible } from "../format.js";
import { badge, card, note, table } from "../widgets.js";

/** @param {Member} member */
const name = (member) =>
  h("span", "", h("strong", "", visible(member.name)), member.local && h("span", "muted", " (this one)"));

/** @param {Member} member */
function role({ error, observer, role }) {
  // The verdict does not count an observer that is away, so it is not red either.
  if (error) return badge("unreachable", observer ? "warning" : "critical");
  if (observer && role !== "learner") return badge("observer");
  return badge(role ?? "older version");
}

/** @param {Member[]} members */
function memberCard(members) {
  return card(
    "Members",
    table(members, "", [
      ["Name", name],
      ["Role", role],
      ["ID", (it) => h("code", "", it.id)],
      ["Version", (it) => visible(it.version ?? "–")],
      ["Client URLs", (it) => visible(it.urls.join(" ")) || "–"],
      ["Revision", (it) => (it.revision === null ? "–" : String(it.revision)), "number"],
      ["Entries behind", (it) => (it.lag === null ? "–" : count(it.lag)), "number"],
    ]),
  );
}

/** The leader's region comes first, and members without one last. @param {Health} health */
function regionCard({ members, summary }) {
  const leader = members.find((it) => it.id === summary.leader_id);
  /** @param {Member} member */
  const rank = ({ region }) => (region === leader?.region ? 0 : region === null ? 2 : 1);
  // The sort is stable, and the members arrive in the order of their names.
  const sorted = members.toSorted((a, b) => rank(a) - rank(b) || (a.region ?? "").localeCompare(b.region ?? ""));

  /** @param {Member} member */
  function source(member) {
    if (member === leader || !member.standing) return "–";
    if (!member.standing.connected) return badge("cut off", "warning");
    const relay = members.find((it) => it.id === member.standing?.relay_id);
    return relay ? `the relay ${visible(relay.name)}` : "the leader";
  }

  return card(
    "Regions",
    table(sorted, "", [
      ["Region", (it) => h("strong", "", visible(it.region ?? "no region"))],
      ["Member", (it) => visible(it.name)],
      ["Role", role],
      ["Entries from", source],
      ["To the journal", (it) => measured(it.standing?.journal_distance_seconds), "number"],
      ["To the leader", (it) => (it === leader ? "–" : measured(it.standing?.leader_distance_seconds)), "number"],
      ["Lag", (it) => (it === leader ? "–" : measured(it.standing?.lag_seconds)), "number"],
    ]),
    note("Distances are round trips. The lag is how much later than the leader a member has an entry."),
  );
}

/** @param {Health} health */
export const memberCards = (health) =>
  h("div", "stack", memberCard(health.members), health.spread && regionCard(health));
