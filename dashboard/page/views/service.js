// A service: the verdict with its findings, figures, hosts and accounts.

/** @import { Context, Host, Service, Use } from "../types.js" */
import { fill, h, refresh } from "../dom.js";
import { bytes, count, measured, plural, visible } from "../format.js";
import { onVerdict } from "../verdict.js";
import { badge, card, table, tiles } from "../widgets.js";
import { accountTable } from "./accounts.js";
import { dutyCard } from "./duties.js";
import { healthCard } from "./findings.js";

/** @type {Record<string, string>} */
const HOST_TONES = { up: "ok", suspected: "warning", down: "warning", silent: "critical" };

/** @param {Service} service */
function describe({ examined_by: host, backend }) {
  const parts = [`examined by ${visible(host)}`];
  if (backend) {
    parts.push(`${visible(backend.journal)} journal`, backend.archive ? "archived" : "no archive");
    parts.push(backend.is_encrypted ? "encrypted" : "not encrypted");
  }
  return parts.join(" · ");
}

/** @param {Service} service */
function figures({ hosts, accounts }) {
  const loaded = accounts.flatMap((it) => it.use ?? []);
  /** @param {(use: Use) => number} figure */
  const sum = (figure) => loaded.reduce((total, use) => total + figure(use), 0);
  const up = hosts.filter((it) => it.loaded !== null);
  const troubled = accounts.filter((it) => it.verdict !== "healthy");
  return tiles(
    ["Hosts", count(hosts.length), `${count(up.length)} answering`],
    ["Accounts", count(accounts.length), `${count(loaded.length)} loaded`],
    ["With problems", count(troubled.length), `of ${plural(accounts.length, "account")}`],
    [
      "Data",
      bytes(sum((it) => it.size_bytes)),
      `${plural(
        sum((it) => it.keys),
        "key",
      )} loaded`,
    ],
    [
      "Connections",
      count(sum((it) => it.connections)),
      plural(
        sum((it) => it.watchers),
        "watcher",
      ),
    ],
  );
}

/** @param {Host[]} hosts */
function hostCard(hosts) {
  const hasRegions = hosts.some((it) => it.region);
  // The sort is stable, and the hosts arrive in the order of their names.
  const sorted = hosts.toSorted((a, b) => a.region.localeCompare(b.region));
  return card(
    "Hosts",
    table(sorted, "No host has registered yet.", [
      ["Name", (it) => h("strong", "", visible(it.name))],
      ["State", (it) => h("span", "", badge(it.state, HOST_TONES[it.state]), it.is_observer && " observer")],
      ["Region", (it) => visible(it.region) || "–"],
      ["Version", (it) => visible(it.version)],
      ["Client URLs", (it) => visible(it.client_urls.join(" ")) || "–"],
      hasRegions && ["To the journal", (it) => measured(it.journal_distance_seconds), "number"],
      ["Accounts", (it) => count(it.placed), "number"],
      ["Loaded", (it) => (it.loaded === null ? "–" : count(it.loaded)), "number"],
      ["Connections", (it) => (it.connections === null ? "–" : count(it.connections)), "number"],
    ]),
  );
}

/** @param {Context} context */
export function service({ root, query, signal }) {
  const verdictCard = healthCard();
  const numbers = h("div");
  const hosts = h("div");
  const accounts = accountTable(query.find ?? "");
  fill(root, verdictCard.element, numbers, hosts, accounts.element);

  onVerdict(signal, (verdict) => {
    verdictCard.update(verdict, verdict.service ? describe(verdict.service) : null);
    if (!verdict.service) return;
    refresh(numbers, figures(verdict.service));
    refresh(hosts, h("div", "stack", hostCard(verdict.service.hosts), dutyCard(verdict.service.jobs)));
    accounts.update(verdict.service.accounts);
  });
}
