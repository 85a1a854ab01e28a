// The charts of the overview, and the list of leader changes beside that of the journal.

/** @import { Chart } from "../chart.js" */
/** @import { LeaderChange, Overview, Sample } from "../types.js" */
import { chart } from "../chart.js";
import { h, refresh } from "../dom.js";
import { bytes, latency, moment, percent, rate, visible } from "../format.js";
import { card, choice, note, table } from "../widgets.js";

/** Multiples of these lose no digit when they are written as a size. */
const ROUND_SIZES = Array.from({ length: 15 }, (_, power) => [1, 2, 5].map((digit) => digit * 10 ** power)).flat();
const MINUTE_MS = 60_000;
const MAX_MINUTES = 60;
/** @type {[minutes: number, text: string][]} */
const PERIODS = [
  [5, "5 minutes"],
  [15, "15 minutes"],
  [MAX_MINUTES, "1 hour"],
];

/** @type {Chart} */
const JOURNAL = {
  title: "Journal latency",
  format: latency,
  floor: 0.001,
  lines: [
    ["appendP50", "appends, median", "accent"],
    ["appendP99", "appends, 99 %", "third"],
    ["tailMean", "reads, mean", "second"],
  ],
};
/** @type {Chart[]} */
const CHARTS = [
  {
    title: "Requests",
    format: rate,
    floor: 4,
    lines: [
      ["reads", "reads", "second"],
      ["writes", "writes", "accent"],
      ["failed", "failed", "critical"],
    ],
  },
  {
    title: "Mean latency of requests",
    format: latency,
    floor: 0.001,
    lines: [
      ["readMean", "reads", "second"],
      ["writeMean", "writes", "accent"],
    ],
  },
  {
    title: "99 % of requests complete within",
    format: latency,
    floor: 0.002,
    lines: [
      ["readP99", "reads", "second"],
      ["writeP99", "writes", "accent"],
    ],
  },
  { title: "Watch events", format: rate, floor: 4, lines: [["events", "sent", "accent"]] },
  {
    title: "Size",
    format: bytes,
    floor: 1000,
    steps: ROUND_SIZES,
    lines: [
      ["bytes", "data", "accent"],
      ["memory", "memory", "second"],
    ],
  },
  { title: "Processor", format: percent, floor: 0.1, lines: [["cpu", "share of a core", "accent"]] },
];

/** The samples from `start` on, and the one before, where the lines begin. @type {(samples: Sample[], start: number) => Sample[]} */
function samplesFrom(samples, start) {
  const before = samples.findLastIndex((it) => it.at < start);
  return samples.slice(Math.max(before, 0));
}

/** @param {LeaderChange[]} changes */
function leaderCard(changes) {
  const rows = table(changes.toReversed(), "The leader has not changed since this member started.", [
    ["Time", (it) => moment(it.at)],
    ["From", (it) => (it.from === null ? "–" : visible(it.from))],
    ["To", (it) => h("strong", "", visible(it.to))],
    ["Epoch", (it) => String(it.epoch), "number"],
  ]);
  // The list scrolls, which the keyboard can do only in an element that takes the focus.
  const list = h("div", { class: "leader-changes", tabindex: 0, role: "group", "aria-label": "Leader changes" }, rows);
  return card("Leader changes", changes.length > 0 && note("As this member has seen them since its start."), list);
}

/**
 * Keeps the samples that the page has received, and draws those of the chosen period.
 * @param {AbortSignal} signal
 * @param {HTMLElement} journalNow says above its chart how the journal is now
 */
export function activity(signal, journalNow) {
  const journal = chart(JOURNAL, signal, journalNow);
  const others = CHARTS.map((spec) => chart(spec, signal));
  const leaders = h("div", "stretch");
  /** @type {Sample[]} */
  let samples = [];
  /** @type {Overview | undefined} */
  let now;
  /** @type {number | undefined} */
  let wentBackAt;
  let minutes = 15;

  const draw = () => {
    if (!now) return;
    // The times are the server's, whose clock may differ from the browser's.
    const end = now.at;
    const oldest = Math.min(samples[0]?.at ?? end, end - MINUTE_MS);
    const start = Math.max(end - minutes * MINUTE_MS, oldest);
    const events = now.leaderChanges.map((it) => ({ at: it.at, label: `${visible(it.to)} leads` }));
    if (wentBackAt) events.push({ at: wentBackAt, label: "rolled back" });
    const period = { start, end, samples: samplesFrom(samples, start), marks: events.filter((it) => it.at >= start) };
    for (const each of [journal, ...others]) each.draw(period);
  };

  /** @param {Overview} next has the samples since `newest()` */
  const extend = (next) => {
    now = next;
    // The server's clock may have been set back, and the next call then asks for the samples since an earlier time.
    const kept = samples.filter((it) => it.at <= next.at);
    samples = samplesFrom([...kept, ...next.samples], next.at - MAX_MINUTES * MINUTE_MS);
    refresh(leaders, leaderCard(next.leaderChanges));
    draw();
  };

  const period = choice("Last", PERIODS, minutes, (value) => {
    minutes = Number(value);
    draw();
  });
  const element = h(
    "div",
    "stack",
    h("div", "row spread", h("h2", "", "Activity of this member"), period),
    h("div", "charts", journal.element, leaders),
    h("div", "charts", ...others.map((it) => it.element)),
  );

  /** A standalone member always leads, so it needs no list. @param {boolean} isStandalone */
  const hideLeaders = (isStandalone) => leaders.toggleAttribute("hidden", isStandalone);
  /** @param {number | undefined} at */
  const markRollback = (at) => {
    wentBackAt = at;
  };
  return { element, extend, hideLeaders, markRollback, newest: () => samples.at(-1)?.at ?? 0 };
}
