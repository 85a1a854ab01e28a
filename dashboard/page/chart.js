// A line chart of samples, drawn by uPlot, with a mark at each change of leader. Its legend gives the values as text.

/** @import { LeaderChange, RecordPoint, Sample } from "./types.js" */
import { h, refresh } from "./dom.js";
import { clock, time, visible } from "./format.js";
import { uPlot } from "./vendor/libraries.js";
import { card } from "./widgets.js";

/** @typedef {Partial<Sample & RecordPoint> & { at: number }} Point */

/**
 * @typedef {object} Chart
 * @property {string} title
 * @property {(value: number) => string} format
 * @property {number} floor the lowest top of the axis
 * @property {[field: keyof Point, label: string, color: "accent" | "second" | "third" | "critical"][]} lines
 * @property {number[]} [steps] the distances that the axis may have between its labels
 * @property {boolean} [isDaily] each point is a day in UTC
 */

/**
 * What a chart shows: the time from `start` to `end`.
 * @typedef {{ start: number, end: number, samples: Point[], leaderChanges: LeaderChange[] }} Period
 */

const HEIGHT = 150;
const FONT = "Inter, system-ui, sans-serif";
const color = (name = "") => getComputedStyle(document.body).getPropertyValue(`--${name}`);

/** @type {uPlot.Axis.DynamicValues} */
const clockLabels = (_plot, times, _axis, _space, step) => times.map((at) => clock(at).slice(0, step < 60_000 ? 8 : 5));

/** @type {Partial<uPlot.Axis>} */
const DAY_AXIS = {
  splits: (plot) => [...plot.data[0]].filter((_, index, all) => (all.length - 1 - index) % 7 === 0),
  values: (_plot, times) => times.map((at) => time(at).slice(5, 10)),
};

/**
 * The values that have no neighbour, and so would be invisible as a line.
 * @param {uPlot} plot
 * @param {number} line
 */
function isolatedValues(plot, line) {
  const values = plot.data[line] ?? [];
  const has = (/** @type {number} */ index) => typeof values[index] === "number";
  return [...values.keys()].filter((index) => has(index) && !has(index - 1) && !has(index + 1));
}

/** @type {(chart: Chart, period: () => Period) => uPlot.Options} */
const options = ({ format, floor, lines, steps, isDaily }, period) => {
  const axis = { stroke: () => color("muted"), ticks: { show: false }, font: `11px ${FONT}` };
  const grid = { stroke: () => color("line"), width: 1 };
  const series = lines.map(([, , name]) => ({
    stroke: () => color(name),
    fill: () => `${color(name)}14`,
    width: 1.75,
    points: { show: false, size: 4, fill: () => color(name), filter: isolatedValues },
  }));
  return {
    width: 0,
    height: HEIGHT,
    ms: 1,
    legend: { show: false },
    cursor: { y: false, drag: { x: false }, sync: { key: "charts" } },
    scales: {
      x: { range: () => [period().start, period().end] },
      y: { range: (_plot, _min, max) => [0, Math.max(max * 1.15, floor)] },
    },
    axes: [
      { ...axis, grid: { show: false }, size: 22, space: 70, values: clockLabels, ...(isDaily && DAY_AXIS) },
      {
        ...axis,
        grid,
        size: 62,
        space: 26,
        ...(steps && { incrs: steps }),
        values: (_plot, ticks) => ticks.map(format),
      },
    ],
    series: [{}, ...series],
  };
};

/** Draws a dashed line at each change, below the new leader's name. @type {(plot: uPlot, changes: LeaderChange[]) => void} */
function drawMarks(plot, changes) {
  const { ctx, bbox } = plot;
  // uPlot's canvas has the pixels of the device, not those of CSS.
  const pixel = devicePixelRatio;
  ctx.save();
  ctx.strokeStyle = color("warning");
  ctx.fillStyle = color("warning");
  ctx.lineWidth = pixel;
  ctx.setLineDash([4 * pixel, 3 * pixel]);
  ctx.font = `${11 * pixel}px ${FONT}`;
  ctx.textAlign = "right";
  ctx.textBaseline = "bottom";

  // The newest change comes first, so that its name is the one that stays where two would overlap.
  let freeUpTo = Number.POSITIVE_INFINITY;
  for (const { at, to } of changes.toReversed()) {
    const x = plot.valToPos(at, "x", true);
    ctx.beginPath();
    ctx.moveTo(x, bbox.top);
    ctx.lineTo(x, bbox.top + bbox.height);
    ctx.stroke();
    if (x > freeUpTo) continue;

    const label = `${visible(to)} leads`;
    ctx.fillText(label, x, bbox.top);
    freeUpTo = x - ctx.measureText(label).width - 8 * pixel;
  }
  ctx.restore();
}

/** The values under the pointer, or else the newest. Empty lines are left out. @type {(chart: Chart, plot: uPlot) => HTMLElement} */
function legendOf({ lines, format }, plot) {
  const labels = lines.flatMap(([, label, name], line) => {
    const values = [...(plot.data[line + 1] ?? [])];
    if (!values.some((value) => typeof value === "number")) return [];
    const value = values.at(plot.cursor.idx ?? -1);
    return [h("span", name, `● ${label} `, h("strong", "", typeof value === "number" ? format(value) : "–"))];
  });
  return h("div", "row legend", ...labels, labels.length === 0 && h("span", "muted", "Nothing in this period"));
}

/**
 * @param {Chart} spec
 * @param {AbortSignal} signal
 * @param {HTMLElement} [introduction] stands below the title
 */
export function chart(spec, signal, introduction) {
  const legend = h("div");
  const area = h("div", { role: "img", "aria-label": `Chart: ${spec.title}` });
  /** @type {Period} */
  let period = { start: Date.now() - 60_000, end: Date.now(), samples: [], leaderChanges: [] };

  /** @type {() => uPlot.AlignedData} */
  const columns = () => [
    period.samples.map((it) => it.at),
    ...spec.lines.map(([field]) => period.samples.map((it) => it[field])),
  ];
  /** @param {uPlot} plot */
  const describe = (plot) => refresh(legend, legendOf(spec, plot));
  /** @param {uPlot} plot */
  const mark = (plot) => drawMarks(plot, period.leaderChanges);
  const hooks = { setCursor: [describe], setData: [describe], draw: [mark] };
  const plot = new uPlot({ ...options(spec, () => period), hooks }, columns(), area);

  const resize = new ResizeObserver(() => plot.setSize({ width: area.clientWidth, height: HEIGHT }));
  resize.observe(area);
  addEventListener("themechange", () => plot.redraw(), { signal });
  signal.addEventListener("abort", () => {
    resize.disconnect();
    plot.destroy();
  });

  /** @param {Period} next */
  const draw = (next) => {
    period = next;
    plot.setData(columns());
    const marks = next.leaderChanges.map((it) => `; ${visible(it.to)} leads from ${clock(it.at)}`);
    area.ariaLabel = `Chart: ${spec.title}${marks.join("")}`;
  };
  return { element: card(spec.title, introduction, legend, area), draw };
}
