// The periods that a server or an account can go back to, and the commands for a moment that the user chooses.

/** @import { Restorable, Timeline } from "../types.js" */
import { h, refresh } from "../dom.js";
import { count, quoted, time, utc, visible } from "../format.js";
import { card, note, prose, table } from "../widgets.js";
import { rollbackCard } from "./rollbacks.js";

const SECOND_MS = 1000;
/** The browser's clock may be this far behind the server's. */
const CLOCK_TOLERANCE_MS = 60_000;

/**
 * The commands of one store. Each string lacks only the time, which comes last.
 * @typedef {object} Commands
 * @property {string} rollback
 * @property {string} copy makes a copy beside the store
 * @property {string} copyWords introduces that command
 * @property {string} connection the flags that reach the store, each after a space
 * @property {boolean} copyConnects whether `copy` needs them too
 */

/** @type {(archiveUrl: string, endpoints: string[], isEncrypted: boolean) => Commands} */
export const serverCommands = (archiveUrl, endpoints, isEncrypted) => ({
  rollback: "meridian rollback --to",
  copy: `meridian drill ${quoted(archiveUrl)}${isEncrypted ? " --encryption-config FILE" : ""} --data-dir copy --at`,
  copyWords: "To get a copy beside the store instead, in the new directory `copy`:",
  connection: endpoints.length > 0 ? ` --endpoints ${quoted(endpoints.join(","))}` : "",
  copyConnects: false,
});

/**
 * A tenant may not make a branch, which is a new account, and so gets a snapshot.
 * @type {(name: string, connection: string, reader: "operator" | "tenant") => Commands}
 */
export function accountCommands(name, connection, reader) {
  const account = quoted(name);
  const branch = {
    copy: `meridian account branch ${account} ${quoted(`${name}-copy`)} --at`,
    copyWords: "To get a copy beside it instead, as a new account:",
  };
  const snapshot = {
    copy: `meridian account snapshot ${account} ${quoted(`${name}.db`)} --at`,
    copyWords: "To get a copy instead, as a snapshot of etcd:",
  };
  const rollback = `meridian account rollback ${account} --to`;
  return { rollback, ...(reader === "tenant" ? snapshot : branch), connection, copyConnects: true };
}

/** @param {Timeline[]} timelines */
const periodTable = (timelines) =>
  table(timelines, "The first checkpoint is not archived yet.", [
    ["Timeline", (it) => `Timeline ${it.id}`],
    ["From", (it) => utc(it.start.at)],
    ["Last write", (it) => utc(it.end.at)],
    ["Revisions", (it) => `${it.start.revision} to ${it.end.revision}`, "number"],
    ["Checkpoints", (it) => count(it.checkpoints), "number"],
  ]);

/** The whole seconds that the user can choose. Rounding down could leave the period, or lose its last writes. @param {Timeline[]} timelines */
function boundsOf(timelines) {
  const roundUp = (/** @type {number} */ at) => Math.ceil(at / SECOND_MS) * SECOND_MS;
  return {
    first: roundUp(Math.min(...timelines.map((it) => it.start.at))),
    last: roundUp(Math.max(...timelines.map((it) => it.end.at))),
  };
}

/** The commands for the moment `at`, or why there are none. @type {(at: number, timelines: Timeline[], commands: Commands) => HTMLElement} */
function commandsFor(at, timelines, { rollback, copy, copyWords, connection, copyConnects }) {
  const { first, last } = boundsOf(timelines);
  const refusal = (/** @type {string} */ text) => h("p", "notice warning", text);
  if (Number.isNaN(at)) return refusal("Choose a date and a time.");
  if (at < first) return refusal(`The archive reaches back only to ${utc(first)}.`);
  if (at > Math.max(last, Date.now() + CLOCK_TOLERANCE_MS)) return refusal("That moment is in the future.");

  const moment = time(at).replace(".000Z", "Z");
  return h(
    "div",
    "stack commands",
    note("To go back to that moment, after a preview and a question:"),
    h("pre", "", visible(`${rollback} ${moment}${connection}`)),
    h("p", "muted", ...prose(copyWords)),
    h("pre", "", visible(`${copy} ${moment}${copyConnects ? connection : ""}`)),
  );
}

/** The cards of the periods and of the rollbacks. An update keeps the moment that the user has chosen. @param {Commands} commands */
export function restorable(commands) {
  /** @type {Timeline[]} */
  let timelines = [];
  let hasChosen = false;

  // The field has no zone, and `valueAsNumber` reads it as UTC.
  const field = h("input", { type: "datetime-local", step: 1 });
  const slider = h("input", { type: "range", step: SECOND_MS, "aria-label": "Moment within the periods" });
  const label = h("label", "row", h("span", "muted", "Moment, in UTC"), field);
  const output = h("div");
  const chooser = h("div", { class: "stack", hidden: true }, h("div", "row moment", label, slider), output);
  const periods = h("div");
  const rollbacks = h("div");

  function show() {
    const at = field.valueAsNumber;
    if (!Number.isNaN(at)) {
      slider.valueAsNumber = at;
      slider.ariaValueText = utc(at);
    }
    refresh(output, commandsFor(at, timelines, commands));
  }
  field.addEventListener("input", () => {
    hasChosen = true;
    show();
  });
  slider.addEventListener("input", () => {
    hasChosen = true;
    field.valueAsNumber = slider.valueAsNumber;
    show();
  });

  /** @param {Restorable} found */
  function update(found) {
    timelines = found.timelines;
    refresh(periods, periodTable(timelines));
    refresh(rollbacks, rollbackCard(found.rollbacks, commands.connection));
    chooser.hidden = timelines.length === 0;
    if (chooser.hidden) return;

    const { first, last } = boundsOf(timelines);
    slider.min = String(first);
    slider.max = String(last);
    if (!hasChosen) field.valueAsNumber = last;
    show();
  }
  return { element: h("div", "stack", rollbacks, card("Restorable periods", periods, chooser)), update };
}
