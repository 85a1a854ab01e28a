// The rollbacks of a server or an account: when they happened, where they went, and how to undo the last.

/** @import { Point, Rollback } from "../types.js" */
import { h } from "../dom.js";
import { utc, visible } from "../format.js";
import { card, note, table } from "../widgets.js";

const UNKNOWN_DESTINATION =
  "The archive does not record which state that was. The member that did a rollback has logged it as to_revision.";

/** @param {Point} state */
const describeState = ({ at, revision }) => `${utc(at)} (revision ${revision})`;

/** @param {Rollback} rollback */
function describe({ at, from, to, partial }) {
  const destination = to ? ` to the state of ${describeState(to)}` : "";
  return `${partial ? "Some keys" : "The store"} went back${destination} from revision ${from}, at ${utc(at)}.`;
}

/** @param {Rollback[]} earlier */
const earlierTable = (earlier) =>
  table(earlier, "", [
    ["Earlier", (it) => `Went back at ${utc(it.at)}`],
    ["To the state of", (it) => (it.to ? describeState(it.to) : "–")],
    ["From revision", (it) => String(it.from), "number"],
  ]);

/**
 * Nothing if there are no rollbacks.
 * @param {Rollback[]} rollbacks the newest first
 * @param {string} connection the flags that the commands lack, each after a space
 */
export function rollbackCard([last, ...earlier], connection = "") {
  if (!last) return null;
  /** @type {(words: string, command: string | null) => Node[]} */
  const offer = (words, command) => (command ? [note(words), h("pre", "", visible(command + connection))] : []);
  return card(
    "Went back",
    h("p", "", describe(last)),
    !last.to && note(UNKNOWN_DESTINATION),
    ...offer("Not all keys are written. If that was interrupted, finish it with:", last.finish),
    ...offer("To undo it:", last.undo),
    earlier.length > 0 && earlierTable(earlier),
  );
}
