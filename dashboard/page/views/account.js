// One account of a service: its findings, its use, its backups, its document, and the way to its own dashboard.

/** @import { Account, ArchivedState, Calls, Context, Restorable, Session } from "../types.js" */
import { address } from "../address.js";
import { call, callIfKnown } from "../api.js";
import { fill, h, refresh } from "../dom.js";
import { bytes, count, duration, measured, percent, plural, quoted, visible } from "../format.js";
import { poll } from "../poll.js";
import { yamlLines } from "../values/yaml.js";
import { examineService, unanswered } from "../verdict.js";
import { badge, card, note, prose, table, tiles } from "../widgets.js";
import { dutyCard } from "./duties.js";
import { healthCard } from "./findings.js";
import { serviceRecord } from "./record.js";
import { accountCommands, restorable } from "./restorable.js";

const PAUSE_MS = 5000;
/** Each call lists the account's archive, which costs money in a bucket. */
const LISTING_PAUSE_MS = 30_000;

/** @type {Record<string, string>} */
const REGION_TONES = { serving: "ok", no_host: "warning", failed: "critical" };

/** @param {Account} account */
const describe = ({ state, hosts }) => (hosts.length > 0 ? `${state} · on ${visible(hosts.join(", "))}` : state);

/** @param {Account} account */
function figures({ use, quota_bytes: quota }) {
  if (!use)
    return card(
      "",
      note("No host serves this account now, so its size and its load are not known. This page does not load it."),
    );
  const lag = use.archive_lag_seconds;
  return tiles(
    ["Data", bytes(use.size_bytes), `${percent(use.size_bytes / quota)} of ${bytes(quota)}`],
    ["Keys", count(use.keys), `at revision ${use.revision}`],
    ["Connections", count(use.connections), plural(use.watchers, "watcher")],
    ["Requests", count(use.requests), `${plural(use.errors, "error")} since it was loaded`],
    ["Delayed", count(use.delayed_requests), `for ${duration(use.delay_seconds)} in all`],
    lag === null
      ? ["Backup", "None", "no --archive"]
      : ["Backup", lag < 1 ? "Up to date" : duration(lag), lag < 1 ? "" : "behind"],
  );
}

/** @param {Account} account */
function regionCard({ regions = [] }) {
  if (regions.length === 0) return null;
  return card(
    "Regions",
    table(regions, "", [
      [
        "Region",
        (it) => h("span", "", h("strong", "", visible(it.name)), it.has_leader && h("span", "muted", " (leads)")),
      ],
      ["State", (it) => badge(it.state.replace("_", " "), REGION_TONES[it.state])],
      regions.some((it) => it.hosts.length > 0) && ["Hosts", (it) => visible(it.hosts.join(", ")) || "–"],
      ["To the journal", (it) => measured(it.journal_distance_seconds), "number"],
      ["Lag", (it) => measured(it.lag_seconds), "number"],
    ]),
  );
}

/** @type {(name: string, endpoints: string[], admin: string) => HTMLElement} */
function commandCard(name, endpoints, admin) {
  const commands = [
    `meridian account credentials ${name} --out ${name} --admin ${quoted(admin)}`,
    `meridian dashboard ${quoted(endpoints.join(","))} \\`,
    `  --cacert ${name}/ca.crt --cert ${name}/client.crt --key ${name}/client.key`,
  ];
  return card(
    "Keys and changes",
    h("p", "", "The account's own dashboard shows its keys, changes and clients. It needs the account's credentials:"),
    h("pre", "", commands.join("\n")),
    admin.startsWith("https:") &&
      h("p", "muted", ...prose("Give the first command the same `--admin-cert` and related flags as this one.")),
  );
}

/** Gives the admin API's answer the form of a member's. @type {(backups: Calls["restorable"]) => Restorable} */
function asRestorable({ timelines, rollbacks }) {
  const point = (/** @type {ArchivedState} */ { time, revision }) => ({ at: Date.parse(time), revision });
  return {
    timelines: timelines.map((it) => ({ ...it, start: point(it.start), end: point(it.end) })),
    rollbacks: rollbacks.map(({ time, from_revision: from, to, is_partial: partial, undo, finish }) => ({
      at: Date.parse(time),
      from,
      to: to && point(to),
      partial,
      undo,
      finish,
    })),
  };
}

/** Stays hidden without an archive, and if the host's release cannot list it. @type {(name: string, session: Session, signal: AbortSignal) => HTMLElement[]} */
function backupCards(name, session, signal) {
  const { element, update } = restorable(
    accountCommands(name, session.flags ?? "", session.limited ? "tenant" : "operator"),
  );
  element.hidden = true;
  const errors = poll(signal, LISTING_PAUSE_MS, async () => {
    const backups = await callIfKnown("restorable", { account: name });
    element.hidden = !backups?.has_archive;
    if (backups) update(asRestorable(backups));
  });
  return [errors, element];
}

/** @param {Context} context */
export function account({ root, query, session, signal }) {
  const name = query.name ?? "";
  const verdictCard = healthCard();
  const numbers = h("div");
  const declared = h("div", "stack");

  poll(signal, PAUSE_MS, async () => {
    const verdict = await examineService(name).catch((error) => unanswered(error.message));
    const found = verdict.service?.accounts[0];
    verdictCard.update(verdict, found ? describe(found) : null);
    if (found) refresh(numbers, h("div", "stack", figures(found), dutyCard(verdict.service?.jobs), regionCard(found)));
  });

  // This call fails by itself, so the findings are there even while the document cannot be read.
  const errors = poll(signal, PAUSE_MS, async () => {
    const { document: written, endpoints } = await call("account", { account: name });
    const documentCard = card("Document", h("pre", "", yamlLines(written).join("\n")));
    refresh(declared, h("div", "stack", documentCard, commandCard(name, endpoints, session.endpoint ?? "")));
  });

  const path = h(
    "nav",
    { class: "crumbs row", "aria-label": "Path" },
    h("a", { href: address("overview") }, "Service"),
    h("a", { href: address("account", { name }) }, visible(name)),
  );
  const backups = backupCards(name, session, signal);
  fill(root, path, verdictCard.element, numbers, ...backups, serviceRecord(name, signal), errors, declared);
}
