// A line chart of samples, drawn by uPlot, with a mark at each event, such as a change of leader. Its legend gives the values as text.

/** @import { RecordPoint, Sample } from "./types.js" */
import { h, refresh } from "./dom.js";
import { clock, time } from "./format.js";
import { uPlot } from "./vendor/libraries.js";
import { card } from "./widgets.js";

/** @typedef {Partial<Sample & RecordPoint> & { at: number }} Point */

/**
 * @typedef {object} Chart
 * @property {string} title
 * @property {(value: number) => string} format
 * @property {number} floor the shortest span of the axis
 * @property {boolean} [isFromTop] the axis reaches down from 1, and not up from 0
 * @property {[field: keyof Point, label: string, color: "accent" | "second" | "third" | "critical"][]} lines
 * @property {number[]} [steps] the distances that the axis may have between its labels
 * @property {boolean} [isDaily] each point is a day in UTC
 */

/** @typedef {{ at: number, label: string }} Mark */

/**
 * What a chart shows: the time from `start` to `end`.
 * @typedef {{ start: number, end: number, samples: Point[], marks: Mark[] }} Period
 */

export const DAY_MS = 86_400_000;
const HEIGHT = 150;
const FONT = "Inter, system-ui, sans-serif";
const color = (name = "") => getComputedStyle(document.body).getPropertyValue(`--${name}`);

/** @type {uPlot.Axis.DynamicValues} */
const clockLabels = (_plot, times, _axis, _space, step) => times.map((at) => clock(at).slice(0, step < 60_000 ? 8 : 5));

/** The days of a chart end one day before its axis, and every seventh has a label. @type {Partial<uPlot.Axis>} */
const DAY_AXIS = {
  splits: (_plot, _axis, start, end) => {
    const weeks = Math.ceil((end - start) / (7 * DAY_MS));
    const days = Array.from({ length: weeks }, (_, week) => end - (7 * week + 1) * DAY_MS);
    return days.filter((at) => at > start).reverse();
  },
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
const options = ({ format, floor, lines, steps, isDaily, isFromTop }, period) => {
  const axis = { stroke: () => color("muted"), ticks: { show: false }, font: `11px ${FONT}` };
  const grid = { stroke: () => color("line"), width: 1 };
  const series = lines.map(([, , name]) => ({
    stroke: () => color(name),
    ...(!isFromTop && { fill: () => `${color(name)}14` }),
    width: 1.75,
    points: { show: false, size: isDaily ? 7 : 4, fill: () => color(name), filter: isolatedValues },
  }));
  /** @type {uPlot.Range.Function} */
  const range = (_plot, min, max) =>
    isFromTop ? [Math.max(1 - Math.max((1 - (min ?? 1)) * 1.15, floor), 0), 1] : [0, Math.max(max * 1.15, floor)];
  return {
    width: 0,
    height: HEIGHT,
    ms: 1,
    legend: { show: false },
    cursor: { y: false, drag: { x: false }, sync: { key: "charts" } },
    scales: {
      x: { range: () => [period().start, period().end] },
      y: { range },
    },
    axes: [
      { ...axis, grid: { show: false }, size: 22, space: 70, values: clockLabels, ...(isDaily && DAY_AXIS) },
      {
        ...axis,
        grid,
        size: isFromTop ? 74 : 62,
        space: 26,
        ...(steps && { incrs: steps }),
        values: (_plot, ticks) => ticks.map(format),
      },
    ],
    series: [{}, ...series],
  };
};

/** Draws a dashed line at each mark, below its label. @type {(plot: uPlot, marks: Mark[]) => void} */
function drawMarks(plot, marks) {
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

  // The newest mark comes first, so that its label is the one that stays where two would overlap.
  let freeUpTo = Number.POSITIVE_INFINITY;
  for (const { at, label } of marks.toSorted((a, b) => b.at - a.at)) {
    const x = plot.valToPos(at, "x", true);
    ctx.beginPath();
    ctx.moveTo(x, bbox.top);
    ctx.lineTo(x, bbox.top + bbox.height);
    ctx.stroke();
    if (x > freeUpTo) continue;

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
  let period = { start: Date.now() - 60_000, end: Date.now(), samples: [], marks: [] };

  /** @type {() => uPlot.AlignedData} */
  const columns = () => [
    period.samples.map((it) => it.at),
    ...spec.lines.map(([field]) => period.samples.map((it) => it[field])),
  ];
  /** @param {uPlot} plot */
  const describe = (plot) => refresh(legend, legendOf(spec, plot));
  /** @param {uPlot} plot */
  const mark = (plot) => drawMarks(plot, period.marks);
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
    const marks = next.marks.map((it) => `; ${it.label} from ${clock(it.at)}`);
    area.ariaLabel = `Chart: ${spec.title}${marks.join("")}`;
  };
  return { element: card(spec.title, introduction, legend, area), draw };
}
