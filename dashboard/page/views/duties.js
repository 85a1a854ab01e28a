// The jobs that a member or the hosts of a service are doing, or are late with.

/** @import { Duty, OwnDuty } from "../types.js" */
import { h } from "../dom.js";
import { bytes, count, duration, visible } from "../format.js";
import { badge, bar, card, note, table } from "../widgets.js";

/** A host that has failed can be late with thousands. */
const MAX_ROWS = 50;

/** @param {OwnDuty & Partial<Pick<Duty, "step" | "obstacle">>} duty */
function progress({ step, done_bytes: done, total_bytes: total, obstacle }) {
  if (total > 0) return h("span", "", bar("Progress", done, total), ` ${bytes(done)} of ${bytes(total)}`);
  return done > 0 ? `${bytes(done)} so far` : visible(obstacle ?? step ?? "–");
}

/** Nothing while there are none. @param {(OwnDuty & Partial<Omit<Duty, "seconds">>)[]} duties */
export function dutyCard(duties = []) {
  if (duties.length === 0) return null;
  const isOfService = duties.some((it) => it.host !== undefined);
  return card(
    "Jobs",
    table(duties.slice(0, MAX_ROWS), "", [
      isOfService && ["Account", (it) => h("strong", "", visible(it.account ?? "the catalogue"))],
      ["Job", (it) => visible(it.task.replace("_", " "))],
      duties.some((it) => it.host) && ["Host", (it) => visible(it.host ?? "")],
      ["State", (it) => (it.overdue ? badge("overdue", "warning") : badge("running", "ok"))],
      ["Progress", progress],
      ["Since", (it) => (it.seconds === null ? "–" : duration(it.seconds)), "number"],
    ]),
    duties.length > MAX_ROWS && note(`${count(duties.length - MAX_ROWS)} more are not shown.`),
  );
}
