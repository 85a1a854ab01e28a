// What has changed lately, when, and by whom: one row for each object. A deletion links to the last value.

/** @import { Changes, Context, Group, Query } from "../types.js" */
import { address, folderOf } from "../address.js";
import { call } from "../api.js";
import { fill, h } from "../dom.js";
import { keyText, moment, plural, visible } from "../format.js";
import { badge, button, card, choice, crumbs, heading, item, keyName, note, problem, table } from "../widgets.js";
import { action, authors, when } from "./authors.js";
import { scope } from "./scope.js";

/** @type {[seconds: string, text: string][]} */
const PERIODS = [
  ["300", "last 5 minutes"],
  ["900", "last 15 minutes"],
  ["3600", "last hour"],
  ["all", "whole history"],
];
const DEFAULT_PERIOD = "900";
/** @type {[action: string, text: string][]} */
const ACTIONS = [
  ["", "everything"],
  ["created", "created"],
  ["changed", "changed"],
  ["deleted", "deleted"],
];
const ROWS_AT_ONCE = 100;
/** The server limits the work of a call. After this many, the user decides whether to search on. */
const CALLS_AT_ONCE = 10;

/** The pages that have been loaded, joined. */
class Loaded {
  /** @type {Map<string, Group>} */
  groups = new Map();
  hidden = { leases: 0, events: 0, housekeeping: 0 };
  /** @type {Changes | undefined} */
  last;

  /** @param {Changes} page */
  add(page) {
    this.last = page;
    this.hidden.leases += page.hidden.leases;
    this.hidden.events += page.hidden.events;
    this.hidden.housekeeping += page.hidden.housekeeping;
    for (const older of page.groups) {
      const id = `${older.object} ${older.newest.key}`;
      const newer = this.groups.get(id);
      const joined = newer && {
        newest: newer.newest,
        count: newer.count + older.count,
        authors: [...newer.authors, ...older.authors],
      };
      this.groups.set(id, { ...older, ...joined });
    }
  }
}

/** @type {(query: Query, key: string, versions: Record<string, number | null>) => string} */
const keyAddress = ({ from, end }, key, versions) =>
  address("keys", { prefix: folderOf(key), from, end, key, ...versions });

/**
 * The newest value, compared with the one before the group, or with the first one if the group has created the object.
 * @type {(query: Query, group: Group) => HTMLElement}
 */
const objectCell = (query, { newest, oldest, count, base }) => {
  const { key, revision, deleted, object } = newest;
  const name = object
    ? h(
        "span",
        { title: keyText(key) },
        h("span", "kind", visible(object.kind)),
        " ",
        object.namespace && h("span", "muted", `${visible(object.namespace)}/`),
        visible(object.name),
      )
    : keyName(key);
  if (deleted && count === 1 && base === null)
    return h("span", "", name, h("span", "muted", " (last value compacted)"));
  const earlier = base ?? (count > 1 && !oldest.deleted ? oldest.revision : null);
  return item(keyAddress(query, key, deleted ? { at: revision - 1 } : { at: revision, base: earlier }), name);
};

/** @type {(query: Query, group: Group) => HTMLElement} */
const changeCell = (query, { newest, oldest, count, base }) => {
  const wasCreated = count > 1 && oldest.version === 1;
  const last = newest.deleted ? newest.revision - 1 : newest.revision;
  const first = base ?? oldest.revision;
  const href = keyAddress(query, newest.key, { at: last, base: first < last ? first : null });
  return h(
    "div",
    "row",
    wasCreated && badge("created", "ok"),
    action(newest),
    count > 1 && h("a", { href, title: "Compare before and after" }, plural(count, "write")),
  );
};

/** @param {Group} group */
function timeCell({ newest, oldest }) {
  const since = oldest.at !== newest.at && h("div", "muted small", "first ", when(oldest.at));
  return h("div", "", when(newest.at), since);
}

/** @type {(query: Query, hidden: Changes["hidden"]) => HTMLElement | false} */
const noiseLine = (query, { leases, events, housekeeping }) => {
  /** @type {(noise: string, text: string) => HTMLElement} */
  const toggle = (noise, text) => h("a", { href: address("changes", { ...query, noise }) }, text);
  if (query.noise) return h("p", "muted", "Routine writes of Kubernetes are included. ", toggle("", "Hide them"));
  const parts = [
    leases && plural(leases, "Lease renewal"),
    events && `${plural(events, "write")} of Events`,
    housekeeping && `${plural(housekeeping, "write")} of kube-apiserver's housekeeping`,
  ].filter(Boolean);
  return parts.length > 0 && h("p", "muted", `Hidden: ${parts.join(", ")}. `, toggle("shown", "Show them"));
};

/** Why the list ends where it does. @type {(query: Query, page: Changes) => HTMLElement | false} */
const ending = (query, { compacted }) => {
  if (compacted) {
    const at = compacted.at === null ? "" : ` (${moment(compacted.at)})`;
    return note(`The history before revision ${compacted.revision}${at} is compacted.`);
  }
  const whole = h("a", { href: address("changes", { ...query, period: "all" }) }, "Show the whole history");
  return query.period !== "all" && h("p", "muted", "That is all in this period. ", whole);
};

/** @param {Query} query */
function filters(query) {
  const find = h("input", {
    id: "find",
    type: "search",
    value: query.find,
    "aria-label": "Filter",
    placeholder: "Kind, namespace, name or author",
  });
  /** @param {Query} changed */
  const show = (changed) => {
    const next = address("changes", { ...query, find: find.value, ...changed });
    // An address that stays the same causes no event, and the user expects the newest changes.
    if (next === location.hash) dispatchEvent(new Event("hashchange"));
    else location.hash = next;
  };
  const form = h(
    "form",
    "row filters",
    choice("Period", PERIODS, query.period ?? DEFAULT_PERIOD, (period) => show({ period })),
    choice("Show", ACTIONS, query.action ?? "", (action) => show({ action })),
    find,
    h("button", "primary", "Refresh"),
  );
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    show({});
  });
  return form;
}

/** @param {Context} context */
export async function changes(context) {
  const { query, grants } = scope("changes", context);
  const { prefix = "", from, end, find, period = DEFAULT_PERIOD } = query;
  const list = card("", note("Loading…"));
  list.classList.add("changes");
  list.tabIndex = -1;
  const path = prefix && crumbs(prefix, (prefix) => address("changes", { ...query, prefix }));
  fill(context.root, heading("Changes", filters(query)), grants, path, list);

  const loaded = new Loaded();
  const selection = {
    prefix,
    from,
    end,
    find,
    action: query.action,
    noise: Boolean(query.noise),
    period: Number(period),
  };
  const start = { before: Number(query.revision) + 1 };

  const load = async () => {
    const enough = loaded.groups.size + ROWS_AT_ONCE;
    for (let calls = 0; calls < CALLS_AT_ONCE && !context.signal.aborted; calls++) {
      const page = await call("changes", { ...selection, ...(loaded.last?.next ?? start), now: loaded.last?.now });
      loaded.add(page);
      if (!page.next || loaded.groups.size >= enough) break;
    }
    if (loaded.last) draw(loaded.last);
  };

  /** @param {Changes} page */
  const draw = (page) => {
    const older = button("Show older changes", () => {
      older.disabled = true;
      list.focus({ preventScroll: true });
      load().catch((error) => {
        older.disabled = false;
        list.append(problem(error));
      });
    });
    const rows = table([...loaded.groups.values()], find || query.action ? "No change matches." : "No changes.", [
      ["Object", (group) => objectCell(query, group)],
      ["Change", (group) => changeCell(query, group)],
      ["By", (group) => authors(group.authors)],
      ["Time", timeCell, "number"],
      ["Revision", (group) => String(group.newest.revision), "number muted"],
    ]);
    const searched = page.next && note(`Searched back to revision ${page.next.before}; the counts end there.`);
    fill(
      list,
      noiseLine(query, loaded.hidden),
      rows,
      searched ? h("div", "row", older, searched) : ending(query, page),
    );
  };

  await load().catch((error) => fill(list, problem(error)));
}
