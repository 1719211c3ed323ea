// Links between the pages of a long list.

import { element } from "./dom.js";
import { number } from "./format.js";
import { hashOf, pageOf } from "./route.js";

/** @import { Route } from "./route.js" */

export const PAGE_SIZE = 100;

/** @param {Route} route */
export const offsetOf = (route) => (pageOf(route) - 1) * PAGE_SIZE;

/**
 * Explains a page without rows. A list can shrink while the user is on a later page, and an empty
 * later page does not mean that the list is empty.
 * @param {Route} route
 * @param {string} emptyList
 */
export const emptyPage = (route, emptyList) =>
  route.after || offsetOf(route) ? "This page is past the end of the list." : emptyList;

/**
 * A disabled step stays focusable, so that reaching the last page does not drop the focus.
 * @param {string} text
 * @param {Route | false} target
 */
function step(text, target) {
  const attributes = target ? { href: hashOf(target) } : { tabindex: -1, "aria-disabled": "true" };
  return element("a", { ...attributes, "data-key": text }, text);
}

/** @param {HTMLElement[]} parts */
const pager = (...parts) => element("nav", { class: "pager", "aria-label": "Pages" }, ...parts);

/**
 * Pages through a list of known length.
 * @param {Route} route
 * @param {number} total
 */
export function numberedPager(route, total) {
  const [page, last, offset] = [pageOf(route), Math.ceil(total / PAGE_SIZE) || 1, offsetOf(route)];
  if (page === 1 && last === 1) return "";
  const to = (/** @type {number} */ target) => ({ ...route, page: String(target) });
  const range = `${number(offset + 1)}–${number(Math.min(offset + PAGE_SIZE, total))}`;
  return pager(
    element("span", {}, `${offset < total ? range : 0} of ${number(total)}`),
    step("First", page > 1 && to(1)),
    step("Previous", page > 1 && to(Math.min(page - 1, last))),
    step("Next", page < last && to(page + 1)),
    step("Last", page !== last && to(last)),
  );
}

/**
 * Pages through a list that the server returns with a cursor.
 * @param {Route} route
 * @param {string | null} next
 */
export function cursorPager(route, next) {
  if (!route.after && !next) return "";
  return pager(
    step("First", route.after ? { ...route, after: undefined } : false),
    step("Next", next ? { ...route, after: next } : false),
  );
}
