// The service record of an account or of all together: charts of its days, and tables of its months and outages.

/** @import { Chart } from "../chart.js" */
/** @import { ServiceRecord } from "../types.js" */
import { call, callIfKnown } from "../api.js";
import { chart, DAY_MS } from "../chart.js";
import { h, refresh } from "../dom.js";
import { availability, bytes, count, duration, latency, measured } from "../format.js";
import { poll } from "../poll.js";
import { card, table } from "../widgets.js";

const PAUSE_MS = 10_000;
/** The host adds up the records of all accounts for each call. */
const TOTAL_PAUSE_MS = 60_000;
const DAYS = 35;

/** The charts of the whole service, with which those of an account begin. @type {Chart[]} */
const MAIN_CHARTS = [
  {
    title: "Availability by day",
    format: availability,
    floor: 0.001,
    isFromTop: true,
    lines: [["availability", "available", "second"]],
  },
  {
    title: "99 % of requests completed within",
    format: latency,
    floor: 0.002,
    lines: [
      ["read_p99_seconds", "reads", "second"],
      ["write_p99_seconds", "writes", "accent"],
    ],
  },
  { title: "Age of the backup", format: latency, floor: 2, lines: [["backup_age_seconds", "at most", "third"]] },
];

/** @type {Chart[]} */
const ACCOUNT_CHARTS = [
  ...MAIN_CHARTS,
  { title: "Outages by day", format: duration, floor: 4, lines: [["unavailable_seconds", "unavailable", "critical"]] },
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
];

/** @param {ServiceRecord} record */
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

/** @type {(specs: Chart[], signal: AbortSignal) => { element: HTMLElement, draw: (record: ServiceRecord) => void }} */
function dailyCharts(specs, signal) {
  const charts = specs.map((spec) => chart({ ...spec, isDaily: true }, signal));
  /** @param {ServiceRecord} record */
  const draw = ({ days }) => {
    const samples = days.toReversed().map((day) => ({ ...day, at: Date.parse(day.period) }));
    const last = samples.at(-1)?.at ?? Date.now();
    const period = { start: last - DAYS * DAY_MS, end: last + DAY_MS, samples, marks: [] };
    for (const it of charts) it.draw(period);
  };
  return { element: h("div", "charts", ...charts.map((it) => it.element)), draw };
}

/** @type {(name: string, signal: AbortSignal) => HTMLElement} */
export function serviceRecord(name, signal) {
  const charts = dailyCharts(ACCOUNT_CHARTS, signal);
  const lists = h("div");

  const errors = poll(signal, PAUSE_MS, async () => {
    const record = await call("record", { account: name });
    if (signal.aborted) return;
    charts.draw(record);
    refresh(lists, h("div", "stack", ...tables(record)));
  });
  return h("div", "stack", errors, charts.element, lists);
}

/**
 * The charts of all accounts together. They are left out if the host's release does not add them up.
 * @param {AbortSignal} signal
 * @param {(record: ServiceRecord | null) => void} listener gets each answer
 */
export function totalRecord(signal, listener) {
  const charts = dailyCharts(MAIN_CHARTS, signal);
  const element = h("div", "stack", charts.element);

  const errors = poll(signal, TOTAL_PAUSE_MS, async () => {
    const record = await callIfKnown("record");
    if (signal.aborted) return;
    element.hidden = !record;
    if (record) charts.draw(record);
    listener(record);
  });
  return [errors, element];
}
