// The jobs that the hosts of a service are doing, or are late with.

/** @import { Duty } from "../types.js" */
import { h } from "../dom.js";
import { bytes, count, duration, visible } from "../format.js";
import { badge, bar, card, note, table } from "../widgets.js";

/** A host that has failed can be late with thousands. */
const MAX_ROWS = 50;

/** @param {Duty} duty */
function progress({ step, done_bytes: done, total_bytes: total, obstacle }) {
  if (total > 0) return h("span", "", bar(visible(step ?? ""), done, total), ` ${bytes(done)} of ${bytes(total)}`);
  return visible(obstacle ?? step ?? "waiting");
}

/** Nothing while there are none. @param {Duty[]} duties */
export function dutyCard(duties = []) {
  if (duties.length === 0) return null;
  return card(
    "Jobs",
    table(duties.slice(0, MAX_ROWS), "", [
      ["Account", (it) => h("strong", "", visible(it.account ?? "the catalogue"))],
      ["Job", (it) => visible(it.task.replace("_", " "))],
      ["Host", (it) => visible(it.host)],
      ["State", (it) => (it.overdue ? badge("overdue", "warning") : badge("running", "ok"))],
      ["Progress", progress],
      ["Due for", (it) => duration(it.seconds), "number"],
    ]),
    duties.length > MAX_ROWS && note(`${count(duties.length - MAX_ROWS)} more are not shown.`),
  );
}
