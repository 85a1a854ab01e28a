// The building blocks that several views share.

/** @import { Child } from "./dom.js" */
import { h } from "./dom.js";
import { bytes, keyText } from "./format.js";

/** @type {(title: string, ...children: Child[]) => HTMLElement} */
export const card = (title, ...children) => h("section", "card stack", title && h("h2", "", title), ...children);

/** @type {(title: string, ...controls: Child[]) => HTMLElement} */
export const heading = (title, ...controls) => h("div", "row spread", h("h1", "", title), ...controls);

/** @type {(text: string, tone?: string) => HTMLElement} */
export const badge = (text, tone = "") => h("span", `badge ${tone}`, text);

/** @param {string} text */
export const empty = (text) => h("p", "empty", text);

/** @param {string} text */
export const note = (text) => h("p", "muted", text);

/** A sentence of the server, with what it has in backticks as code. @param {string} text */
export const prose = (text) => text.split(/`([^`]*)`/).map((part, index) => (index % 2 ? h("code", "", part) : part));

/** @param {string} key */
export const keyName = (key) => h("code", "", keyText(key));

/** A link that `j` and `k` stop at. @type {(href: string, ...children: Child[]) => HTMLElement} */
export const item = (href, ...children) => h("a", { href, "data-item": true }, ...children);

/** @type {(label: string, value: number, max: number) => HTMLElement} */
export const bar = (label, value, max) => h("progress", { "aria-label": label, value, max: max || 1 });

/** How many of `max` bytes are taken, as a bar and in words. @type {(label: string, value: number, max: number, isFull: boolean) => HTMLElement} */
export const gauge = (label, value, max, isFull) =>
  h("span", isFull ? "gauge warning" : "gauge", bar(label, value, max), `${bytes(value)} of ${bytes(max)}`);

/** @param {unknown} error */
export function problem(error) {
  return h("p", { class: "notice critical", role: "alert" }, error instanceof Error ? error.message : String(error));
}

/** @type {(label: string, action: () => unknown, classes?: string) => HTMLButtonElement} */
export const button = (label, action, classes) => {
  const element = h("button", { type: "button", class: classes }, label);
  element.addEventListener("click", action);
  return element;
};

/**
 * @param {string} label
 * @param {[value: string | number, text: string][]} options
 * @param {string | number} selected
 * @param {(value: string) => unknown} change
 */
export function choice(label, options, selected, change) {
  const elements = options.map(([value, text]) => h("option", { value, selected: value === selected }, text));
  const select = h("select", { "aria-label": label }, ...elements);
  select.addEventListener("change", () => change(select.value));
  return h("label", "row", h("span", "muted", label), select);
}

/** @param {[title: string, figure: string, remark: string][]} all */
export function tiles(...all) {
  const cards = all.map(([title, figure, remark]) =>
    h("div", "card", h("dt", "muted", title), h("dd", "figure", figure), h("dd", "muted", remark)),
  );
  return h("dl", "tiles", ...cards);
}

/**
 * @template Row
 * @param {Row[]} rows
 * @param {string} ifEmpty
 * @param {([title: string, cell: (row: Row) => Child, classes?: string] | false)[]} wanted the columns; false is none
 */
export function table(rows, ifEmpty, wanted) {
  if (rows.length === 0) return empty(ifEmpty);
  const columns = wanted.filter((column) => column !== false);
  const titles = columns.map(([title, , classes]) => h("th", { scope: "col", class: classes }, title));
  const body = rows.map((row) =>
    h(
      "tr",
      "",
      ...columns.map(([title, cell, classes]) => h("td", { class: classes, "data-title": title }, cell(row))),
    ),
  );
  return h("table", "", h("thead", "", h("tr", "", ...titles)), h("tbody", "", ...body));
}

/**
 * Links to each folder of a prefix.
 * @param {string} prefix
 * @param {(prefix: string) => string} link
 */
export function crumbs(prefix, link) {
  const parts = prefix.match(/[^/]*\/|[^/]+/g) ?? [];
  const folders = parts.map((part, index) => h("a", { href: link(parts.slice(0, index + 1).join("")) }, keyName(part)));
  return h("nav", { class: "crumbs row", "aria-label": "Prefix" }, h("a", { href: link("") }, "All keys"), ...folders);
}
