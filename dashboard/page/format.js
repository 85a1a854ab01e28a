// Formats numbers, times and keys for people. A revision is never formatted, because `--revision` takes only digits.

const whole = new Intl.NumberFormat("en");
const halfToEven = new Intl.NumberFormat("en", { maximumFractionDigits: 0, roundingMode: "halfEven" });
const short = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });

/** @param {number} value */
export const count = (value) => whole.format(value);

/** @param {number} value */
export const rate = (value) => `${short.format(value)}/s`;

/** @param {number} share */
export const percent = (share) => `${Number((share * 100).toFixed(1))} %`;

/** Rounds down, so that a period with an outage never shows 100 %. @param {number} share */
export const availability = (share) => `${(Math.floor(share * 1e5 + 1e-6) / 1e3).toFixed(3)} %`;

/** @param {number} seconds */
export const latency = (seconds) => (seconds < 1 ? `${short.format(seconds * 1000)} ms` : `${short.format(seconds)} s`);

/** A distance or a lag, or a dash if it is not known. @param {number | null | undefined} seconds */
export function measured(seconds) {
  if (seconds === null || seconds === undefined) return "–";
  return seconds < 60 ? latency(Number(seconds.toFixed(4))) : duration(seconds);
}

/** RFC 3339, as `--to` and `--at` take it. @param {number} milliseconds */
export const time = (milliseconds) => new Date(milliseconds).toISOString();

/** The date and the second in UTC. @param {number} milliseconds */
export const utc = (milliseconds) => `${time(milliseconds).slice(0, 19).replace("T", " ")} UTC`;

/** The time of day in the browser's zone. @param {number} milliseconds */
export const clock = (milliseconds) => new Date(milliseconds).toTimeString().slice(0, 8);

/** As `clock`, with the date unless it is today. @param {number} milliseconds */
export function moment(milliseconds) {
  const date = new Date(milliseconds);
  if (date.toDateString() === new Date().toDateString()) return clock(milliseconds);
  return `${date.toLocaleDateString("en", { month: "short", day: "numeric" })}, ${clock(milliseconds)}`;
}

/** @type {(value: number, noun: string) => string} */
export const plural = (value, noun) => `${count(value)} ${noun}${value === 1 ? "" : "s"}`;

/** As the commands and etcdctl write a size: in powers of 1,000, with a decimal below 10. @param {number} value */
export function bytes(value) {
  if (value < 10) return `${Math.round(value)} B`;

  const power = Math.floor(Math.log10(value) / 3);
  const amount = Math.round((value / 1000 ** power) * 10) / 10;
  const unit = ["B", "kB", "MB", "GB", "TB", "PB", "EB"][power];
  return `${amount < 10 ? amount.toFixed(1) : halfToEven.format(amount)} ${unit}`;
}

/** @param {number} seconds */
export function duration(seconds) {
  const s = Math.ceil(seconds);
  if (s < 60) return `${s} s`;
  /** @type {(value: number, unit: string) => string} */
  const rest = (value, unit) => (value > 0 ? ` ${value} ${unit}` : "");
  if (s < 3600) return `${Math.floor(s / 60)} min${rest(s % 60, "s")}`;
  if (s < 172_800) return `${Math.floor(s / 3600)} h${rest(Math.floor(s / 60) % 60, "min")}`;
  return plural(Math.floor(s / 86_400), "day");
}

/** Escapes the characters that are invisible or reorder the text around them. @param {string} text */
export function visible(text) {
  return text.replace(/(?![\t\u200d])[\p{Cc}\p{Cf}]/gu, (it) => `\\u{${it.codePointAt(0)?.toString(16)}}`);
}

/** One argument of a command that the user pastes into a shell. @param {string} text */
export const quoted = (text) => (/^[\w./:,@=-]+$/.test(text) ? text : `'${visible(text).replaceAll("'", "'\\''")}'`);

/** The text of a percent-encoded key. Bytes that are not UTF-8 appear as `\xFF`. @param {string} key */
export function keyText(key) {
  try {
    return visible(decodeURIComponent(key));
  } catch {
    return visible(
      key.replace(/%([0-9A-F]{2})/g, (byte, hex) => (hex < "80" ? decodeURIComponent(byte) : `\\x${hex}`)),
    );
  }
}
