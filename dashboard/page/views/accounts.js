// The table of a service's accounts, with its filter.

/** @import { Account, Use } from "../types.js" */
import { address } from "../address.js";
import { h, refresh } from "../dom.js";
import { bytes, count, percent, plural, visible } from "../format.js";
import { VERDICTS } from "../verdict.js";
import { badge, button, card, choice, item, table } from "../widgets.js";
import { backupLag, describeLag } from "./backup-state.js";

/** The rows that are shown unless the user asks for all. Laying out thousands would make typing slow. */
const FIRST_ROWS = 100;
const URGENCY = { healthy: 0, warning: 1, critical: 2 };

/** The highest figure comes first. @type {Record<string, (account: Account) => number>} */
const ORDERS = {
  problems: (it) => URGENCY[it.verdict],
  size: (it) => it.use?.size_bytes ?? -1,
  requests: (it) => it.use?.requests ?? -1,
  delay: (it) => it.use?.delay_seconds ?? -1,
  "backup age": (it) => backupLag(it) ?? -1,
};

/** Whether each word is in the name, the state, the verdict, a host or a region. @type {(account: Account, words: string[]) => boolean} */
function matches({ name, state, verdict, hosts, regions = [] }, words) {
  const text = [name, state, verdict, ...hosts, ...regions.map((it) => it.name)].join(" ").toLowerCase();
  return words.every((word) => text.includes(word));
}

/** @type {(figure: (use: Use, account: Account) => string) => (account: Account) => string} */
const ifLoaded = (figure) => (account) => (account.use ? figure(account.use, account) : "–");

/** A region's state is named only if something is going on there. @param {Account} account */
function regionNames({ regions = [] }) {
  const names = regions.map(({ name, state }) =>
    ["serving", "unloaded"].includes(state) ? name : `${name} (${state})`,
  );
  return visible(names.join(", ")) || "–";
}

/** @type {(account: Account, atRisk: Set<string>) => HTMLElement | string} */
function backupOf(account, atRisk) {
  const lag = backupLag(account);
  if (atRisk.has(account.name)) return badge(lag !== null && lag >= 1 ? describeLag(lag) : "at risk", "warning");
  return lag === null ? "–" : describeLag(lag);
}

/** @type {(accounts: Account[], atRisk: Set<string>, ifEmpty: string) => HTMLElement} */
const rows = (accounts, atRisk, ifEmpty) =>
  table(accounts, ifEmpty, [
    ["Name", ({ name }) => item(address("account", { name }), name)],
    ["Verdict", (it) => badge(it.verdict, VERDICTS[it.verdict].tone)],
    ["State", (it) => it.state],
    accounts.some((it) => it.regions?.length) && ["Regions", regionNames],
    accounts.some((it) => it.hosts.length > 0) && ["Hosts", (it) => visible(it.hosts.join(", ")) || "–"],
    accounts.some((it) => backupLag(it) !== null || atRisk.has(it.name)) && ["Backup", (it) => backupOf(it, atRisk)],
    ["Size", ifLoaded((use) => bytes(use.size_bytes)), "number"],
    ["Of its quota", ifLoaded((use, it) => percent(use.size_bytes / it.quota_bytes)), "number"],
    ["Keys", ifLoaded((use) => count(use.keys)), "number"],
    ["Connections", ifLoaded((use) => count(use.connections)), "number"],
    ["Requests", ifLoaded((use) => count(use.requests)), "number"],
    ["Delayed", ifLoaded((use) => count(use.delayed_requests)), "number"],
  ]);

/** @param {string} filter what the address had */
export function accountTable(filter) {
  /** @type {Account[]} */
  let accounts = [];
  /** @type {Set<string>} */
  let atRisk = new Set();
  let order = "problems";
  let limit = FIRST_ROWS;

  const placeholder = "Name, state, verdict or host";
  const find = h("input", {
    id: "find",
    type: "search",
    size: 28,
    value: filter,
    placeholder,
    "aria-label": "Find accounts",
  });
  const status = h("h2", { "aria-live": "polite" }, "Accounts");
  const body = h("div");
  const showAll = button("", () => {
    limit = Number.POSITIVE_INFINITY;
    render();
  });
  const more = h("div", { hidden: true }, showAll);

  function render() {
    const words = find.value.toLowerCase().split(/\s+/).filter(Boolean);
    const figure = ORDERS[order] ?? (() => 0);
    // The sort is stable, and the accounts arrive in the order of their names.
    const found = accounts.filter((it) => matches(it, words)).sort((a, b) => figure(b) - figure(a));

    const focused = body.querySelector("a:focus")?.textContent;
    const ifEmpty = accounts.length > 0 ? "No account matches." : "There are no accounts yet.";
    refresh(body, rows(found.slice(0, limit), atRisk, ifEmpty));
    if (focused)
      [...body.querySelectorAll("a")].find((it) => it.textContent === focused)?.focus({ preventScroll: true });

    const all = plural(accounts.length, "account");
    refresh(status, new Text(words.length > 0 ? `${count(found.length)} of ${all}` : all));
    showAll.textContent = `Show all ${count(found.length)}`;
    more.hidden = found.length <= limit;
  }

  find.addEventListener("input", () => {
    history.replaceState(null, "", address("overview", { find: find.value }));
    limit = FIRST_ROWS;
    render();
  });
  const orders = choice(
    "Order",
    Object.keys(ORDERS).map((name) => [name, name]),
    order,
    (name) => {
      order = name;
      render();
    },
  );

  /** @type {(all: Account[], withBackupAtRisk: Set<string>) => void} */
  const update = (all, withBackupAtRisk) => {
    accounts = all;
    atRisk = withBackupAtRisk;
    render();
  };
  return { element: card("", h("div", "row spread", status, h("div", "row", orders, find)), body, more), update };
}
