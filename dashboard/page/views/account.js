// One account of a service: its findings, its use, its document, and the way to its own dashboard.

/** @import { Account, Context } from "../types.js" */
import { address } from "../address.js";
import { call } from "../api.js";
import { fill, h, refresh } from "../dom.js";
import { bytes, count, duration, measured, percent, plural, visible } from "../format.js";
import { poll } from "../poll.js";
import { yamlLines } from "../values/yaml.js";
import { examineService, unanswered } from "../verdict.js";
import { badge, card, note, prose, table, tiles } from "../widgets.js";
import { dutyCard } from "./duties.js";
import { healthCard } from "./findings.js";
import { serviceRecord } from "./record.js";

const PAUSE_MS = 5000;

/** @type {Record<string, string>} */
const REGION_TONES = { serving: "ok", no_host: "warning", failed: "critical" };

/** One argument of a command that the user pastes into a shell. @param {string} text */
const quoted = (text) => (/^[\w./:,@=-]+$/.test(text) ? text : `'${visible(text).replaceAll("'", "'\\''")}'`);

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
    ["Keys", count(use.keys), `at revision ${count(use.revision)}`],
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
      ["Hosts", (it) => visible(it.hosts.join(", ")) || "–"],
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
  fill(root, path, verdictCard.element, numbers, serviceRecord(name, signal), errors, declared);
}
