// The service record of an account: charts of its days, and tables of its months and outages.

/** @import { Chart } from "../chart.js" */
/** @import { Calls } from "../types.js" */
import { call } from "../api.js";
import { chart } from "../chart.js";
import { h, refresh } from "../dom.js";
import { bytes, count, duration, latency, measured } from "../format.js";
import { poll } from "../poll.js";
import { card, table } from "../widgets.js";

const PAUSE_MS = 10_000;
const DAY_MS = 86_400_000;
const DAYS = 35;

/** @type {Chart[]} */
const CHARTS = [
  { title: "Outages by day", format: duration, floor: 4, lines: [["unavailable_seconds", "unavailable", "critical"]] },
  {
    title: "99 % of requests completed within",
    format: latency,
    floor: 0.002,
    lines: [
      ["read_p99_seconds", "reads", "second"],
      ["write_p99_seconds", "writes", "accent"],
    ],
  },
  {
    title: "Requests by day",
    format: count,
    floor: 4,
    lines: [
      ["requests", "all", "accent"],
      ["errors", "failed", "critical"],
    ],
  },
  {
    title: "Bytes by day",
    format: bytes,
    floor: 1000,
    lines: [
      ["received_bytes", "received", "accent"],
      ["sent_bytes", "sent", "second"],
    ],
  },
  { title: "Age of the backup", format: latency, floor: 2, lines: [["backup_age_seconds", "at most", "third"]] },
];

/** Rounds down, so that a month with an outage never shows 100 %. @param {number} share */
const availability = (share) => `${(Math.floor(share * 1e5) / 1e3).toFixed(3)} %`;

/** @param {Calls["record"]} record */
const tables = ({ months, outages }) => [
  card(
    "Service by month",
    table(months, "Nothing is recorded yet.", [
      ["Month", (it) => it.period],
      ["Available", (it) => availability(it.availability), "number"],
      ["Reads, 99 %", (it) => measured(it.read_p99_seconds), "number"],
      ["Writes, 99 %", (it) => measured(it.write_p99_seconds), "number"],
      ["Backup age", (it) => measured(it.backup_age_seconds), "number"],
      ["Requests", (it) => count(it.requests), "number"],
      ["Received", (it) => bytes(it.received_bytes), "number"],
      ["Sent", (it) => bytes(it.sent_bytes), "number"],
    ]),
  ),
  outages.length > 0 &&
    card(
      "Outages",
      table(outages, "", [
        ["Since", (it) => it.start],
        ["Lasted", (it) => measured(it.seconds), "number"],
      ]),
    ),
];

/** @type {(name: string, signal: AbortSignal) => HTMLElement} */
export function serviceRecord(name, signal) {
  const charts = CHARTS.map((spec) => chart({ ...spec, isDaily: true }, signal));
  const lists = h("div");

  const errors = poll(signal, PAUSE_MS, async () => {
    const record = await call("record", { account: name });
    const samples = record.days.toReversed().map((day) => ({ ...day, at: Date.parse(day.period) }));
    const last = samples.at(-1)?.at ?? Date.now();
    const period = { start: last - DAYS * DAY_MS, end: last + DAY_MS, samples, leaderChanges: [] };
    for (const it of charts) it.draw(period);
    refresh(lists, h("div", "stack", ...tables(record)));
  });
  return h("div", "stack", errors, lists, h("div", "charts", ...charts.map((it) => it.element)));
}
