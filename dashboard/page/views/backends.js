// The backends of a service: whether they answer, how full they are, and what moves between them.

/** @import { Backend, Calls } from "../types.js" */
import { callIfKnown } from "../api.js";
import { h, refresh } from "../dom.js";
import { bytes, count, plural, visible } from "../format.js";
import { poll } from "../poll.js";
import { badge, card, gauge, note, table } from "../widgets.js";

const PAUSE_MS = 5000;

/** @param {Backend} backend */
function state({ outages }) {
  const hosts = Object.keys(outages).length;
  return hosts === 0 ? badge("answers", "ok") : badge(`unavailable for ${plural(hosts, "host")}`, "critical");
}

/** @param {Backend} backend */
function fullness({ name, used_bytes: used, capacity_bytes: capacity }) {
  if (capacity === null) return `${bytes(used)}, no limit`;
  return gauge(`Capacity of ${visible(name)}`, used, capacity, used >= capacity);
}

/** One line for each reason, which several hosts usually share. @param {Backend} backend */
function outageLines({ name, outages }) {
  return [...new Set(Object.values(outages))].map((why) => {
    const hosts = Object.keys(outages).filter((host) => outages[host] === why);
    return h("p", "notice critical", visible(`${name}, from ${hosts.join(", ")}: ${why}`));
  });
}

/** @param {Calls["backends"]} list */
const backendCard = ({ backends, relocation, warnings }) =>
  card(
    "Backends",
    table(backends, "There are no backends yet.", [
      ["Name", (it) => h("strong", "", visible(it.name))],
      ["State", state],
      ["Journal", (it) => visible(it.journal ?? "–")],
      ["Allotted", fullness],
      ["Accounts", (it) => count(it.accounts), "number"],
    ]),
    ...backends.flatMap(outageLines),
    relocation &&
      note(
        `The service is moving to ${visible(relocation.to)}: ${count(relocation.moved)} moved, ` +
          `${count(relocation.remaining)} to go.`,
      ),
    ...warnings.map((it) => h("p", "notice warning", visible(it))),
  );

/** Stays empty if the host's release has no backends. @param {AbortSignal} signal */
export function backendList(signal) {
  const body = h("div");
  const errors = poll(signal, PAUSE_MS, async () => {
    const list = await callIfKnown("backends");
    refresh(body, list && backendCard(list));
  });
  return [errors, body];
}
