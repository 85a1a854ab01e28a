// A service: the verdict with its findings, figures, charts, hosts, backends and accounts. A limited administrator gets
// only the verdict, the figures and the accounts.

/** @import { Context, Host, Service, ServiceRecord, Use } from "../types.js" */
import { fill, h, refresh } from "../dom.js";
import { availability, bytes, count, measured, plural, visible } from "../format.js";
import { onVerdict } from "../verdict.js";
import { badge, card, gauge, table, tiles } from "../widgets.js";
import { accountTable } from "./accounts.js";
import { backendList } from "./backends.js";
import { accountsAtRisk, backupTile } from "./backup-state.js";
import { dutyCard } from "./duties.js";
import { healthCard } from "./findings.js";
import { totalRecord } from "./record.js";

/** @typedef {[title: string, figure: string, remark: string]} Tile */

/** @type {Record<string, string>} */
const HOST_TONES = { up: "ok", suspected: "warning", down: "warning", silent: "critical" };

/** @param {Service} service */
function describe({ examined_by: host, backend, is_limited: isLimited }) {
  if (isLimited) return "your accounts";
  const parts = [`examined by ${visible(host)}`];
  if (backend) {
    parts.push(`${visible(backend.journal)} journal`, backend.archive ? "archived" : "no archive");
    parts.push(backend.is_encrypted ? "encrypted" : "not encrypted");
  }
  return parts.join(" · ");
}

/** @type {(service: Service, record: ServiceRecord | null) => HTMLElement} */
function figures(service, record) {
  const { hosts, accounts } = service;
  const loaded = accounts.flatMap((it) => it.use ?? []);
  /** @param {(use: Use) => number} figure */
  const sum = (figure) => loaded.reduce((total, use) => total + figure(use), 0);
  const keys = sum((it) => it.keys);
  const watchers = sum((it) => it.watchers);
  const answering = hosts.filter((it) => it.loaded !== null);
  const troubled = accounts.filter((it) => it.verdict !== "healthy");
  const month = record?.months[0];

  /** @type {(Tile | false | undefined)[]} */
  const all = [
    month && ["Available", availability(month.availability), "this month"],
    backupTile(service),
    !service.is_limited && ["Hosts", count(hosts.length), `${count(answering.length)} answering`],
    ["Accounts", count(accounts.length), `${count(loaded.length)} loaded`],
    ["With problems", count(troubled.length), `of ${plural(accounts.length, "account")}`],
    ["Data", bytes(sum((it) => it.size_bytes)), `${plural(keys, "key")} loaded`],
    ["Connections", count(sum((it) => it.connections)), plural(watchers, "watcher")],
  ];
  return tiles(...all.flatMap((it) => (it ? [it] : [])));
}

/** What the accounts take, or have reserved if that is more. @param {Host} host */
function memoryOf({ name, memory }) {
  if (!memory) return "–";
  const { used_bytes: used, claimed_bytes: claimed, room_bytes: room } = memory;
  if (room === null) return `${bytes(used)}, no limit`;
  return gauge(`Memory of ${visible(name)}`, Math.max(used, claimed ?? 0), room, memory.is_crowded);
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
      hasRegions && ["Region", (it) => visible(it.region) || "–"],
      ["Version", (it) => visible(it.version)],
      ["Client URLs", (it) => visible(it.client_urls.join(" ")) || "–"],
      hosts.some((it) => it.memory) && ["Memory for accounts", memoryOf],
      hasRegions && ["To the journal", (it) => measured(it.journal_distance_seconds), "number"],
      ["Accounts", (it) => count(it.placed), "number"],
      ["Loaded", (it) => (it.loaded === null ? "–" : count(it.loaded)), "number"],
      ["Connections", (it) => (it.connections === null ? "–" : count(it.connections)), "number"],
    ]),
  );
}

/** @param {Context} context */
export function service({ root, query, session, signal }) {
  /** @type {Service | undefined} */
  let found;
  /** @type {ServiceRecord | null} */
  let record = null;

  const verdictCard = healthCard();
  const numbers = h("div");
  const hosts = h("div");
  const duties = h("div");
  const accounts = accountTable(query.find ?? "");
  const showFigures = () => found && refresh(numbers, figures(found, record));
  /** @param {ServiceRecord | null} next */
  const takeRecord = (next) => {
    record = next;
    showFigures();
  };

  const ofOperator = session.limited ? [] : [...totalRecord(signal, takeRecord), hosts, ...backendList(signal)];
  fill(root, verdictCard.element, numbers, ...ofOperator, duties, accounts.element);

  onVerdict(signal, (verdict) => {
    verdictCard.update(verdict, verdict.service ? describe(verdict.service) : null);
    if (!verdict.service) return;
    found = verdict.service;
    showFigures();
    refresh(hosts, hostCard(found.hosts));
    refresh(duties, dutyCard(found.jobs));
    accounts.update(found.accounts, accountsAtRisk(found));
  });
}
