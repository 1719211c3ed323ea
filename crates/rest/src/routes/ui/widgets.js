// The building blocks of the views: cards, tables, tiles and links.

import { element } from "./dom.js";
import { hashOf } from "./route.js";

/** @import { Child } from "./dom.js" */
/** @import { Route } from "./route.js" */
/** @typedef {"" | "good" | "info" | "warn" | "bad"} Tone */

/**
 * @template Row
 * @typedef {object} Column
 * @property {string} title
 * @property {(row: Row) => Child | number | null | undefined} cell
 * @property {string} [style] The class of the column's cells.
 * @property {string} [sort] The route's `sort` value for this column. Numbers start descending.
 */

/**
 * @param {Route} route
 * @param {string | number} text
 */
export const link = (route, text) => element("a", { href: hashOf(route) }, String(text));

/**
 * @param {Tone} tone
 * @param {string} text
 */
export const badge = (tone, text) => element("span", { class: `badge ${tone}` }, text);

/** @param {Child[]} content */
export const note = (...content) => element("p", { class: "note" }, ...content);

/**
 * Shows what a message from the server has in backticks as code.
 * @param {string} text
 */
export const message = (text) =>
  text.split(/`([^`]+)`/).map((part, at) => (at % 2 ? element("code", {}, part) : part));

/** @param {string} args */
export const command = (args) => element("code", {}, `dmqctl ${args}`);

/**
 * @param {number} value
 * @param {number} max
 * @param {string} text Says the same to screen readers.
 */
export function bar(value, max, text) {
  const style = `width: ${(100 * Math.min(1, max ? value / max : 0)).toFixed(1)}%`;
  const track = element("span", { class: "bar" }, element("span", { style }));
  return element("span", {}, track, text);
}

/**
 * Joins items with a separator.
 * @param {Child[]} items
 * @param {string} separator
 */
export const joined = (items, separator) =>
  element("span", {}, ...items.flatMap((item, at) => (at ? [separator, item] : [item])));

/**
 * @param {{id: string, title: string, isWide?: boolean, tools?: Child[]}} options
 * @param {Child[]} content
 */
export function card({ id, title, isWide, tools = [] }, ...content) {
  const heading = element("h2", { tabindex: -1 }, title);
  const top = element("div", { class: "heading" }, heading, ...tools);
  return element(
    "section",
    { id, "data-key": id, class: isWide ? "wide" : undefined },
    top,
    ...content,
  );
}

/** @param {Record<string, Child | null | undefined>} values Those without a value are left out. */
export function facts(values) {
  const pairs = Object.entries(values).map(([name, value]) =>
    value ? element("div", {}, element("dt", {}, name), element("dd", {}, value)) : "",
  );
  return element("dl", { class: "facts" }, ...pairs);
}

/**
 * @template Row
 * @param {object} options
 * @param {string} options.label The name that screen readers announce.
 * @param {Column<Row>[]} options.columns
 * @param {Row[]} options.rows
 * @param {(row: Row) => string | number} options.key
 * @param {string} options.empty Shown instead of a table without rows.
 * @param {Route} [options.route] Makes the columns that have `sort` sortable.
 */
export function table({ label, columns, rows, key, empty, route }) {
  if (!rows.length) return note(empty);
  const cells = (/** @type {Row} */ row) =>
    columns.map(({ cell, style }) => {
      const content = cell(row) ?? "–";
      return element("td", { class: style }, content instanceof Node ? content : String(content));
    });
  const head = element("tr", {}, ...columns.map((column) => columnHeading(column, route)));
  const body = rows.map((row) => element("tr", { "data-key": key(row) }, ...cells(row)));
  const whole = element("table", {}, element("thead", {}, head), element("tbody", {}, ...body));
  const scroll = { class: "scroll", role: "group", "aria-label": label, tabindex: 0 };
  return element("div", { ...scroll, "data-key": "table" }, whole);
}

/**
 * @param {Column<any>} column
 * @param {Route} [route]
 */
function columnHeading({ title, style, sort }, route) {
  if (!sort || !route) return element("th", { class: style }, title);
  const isDescending = route.order === "desc";
  const direction = route.sort !== sort ? undefined : isDescending ? "descending" : "ascending";
  const willDescend = direction ? !isDescending : style === "number";
  const sorted = { ...route, sort, order: willDescend ? "desc" : undefined, page: undefined };
  return element("th", { class: style, "aria-sort": direction }, link(sorted, title));
}
