// The tabs, the search box and the keyboard, and where the focus goes when the view changes.

import { byId, element, fill } from "./dom.js";
import { currentRoute, hashOf, isDetail, sectionOf, viewOf } from "./route.js";

/** @import { Route } from "./route.js" */

const TABS = {
  overview: "Overview",
  brokers: "Brokers",
  topics: "Topics",
  partitions: "Partitions",
  reassignments: "Reassignments",
  events: "Events",
  acls: "ACLs",
  quotas: "Quotas",
  settings: "Settings",
};
/** The lists that have a search of their own. Everywhere else, the box searches topics. */
const SEARCHED = ["brokers", "acls", "quotas"];
const search = /** @type {HTMLInputElement} */ (byId("search"));

/**
 * The route on the screen.
 * @type {Route | undefined}
 */
let shown;
/**
 * The list from which the user opened a topic or broker.
 * @type {Route | undefined}
 */
let opener;

/** @param {Route} route */
const searchedBy = (route) => SEARCHED.find((view) => view === sectionOf(route)) ?? "topics";

/**
 * Returns the route that closes a detail view.
 * @param {Route} route
 * @returns {Route}
 */
export const parentOf = (route) => opener ?? { view: sectionOf(route) };

function showToolbar() {
  const route = currentRoute();
  const tabs = Object.entries(TABS).map(([view, title]) => {
    const current = view === sectionOf(route) ? "page" : undefined;
    return element("a", { href: hashOf({ view }), "aria-current": current }, title);
  });
  fill("tabs", ...tabs);
  search.ariaLabel = `Search ${searchedBy(route).replace("acl", "ACL")}`;
  search.placeholder = `${search.ariaLabel} ( / )`;
  if (search.value.trim() !== (route.search ?? "")) search.value = route.search ?? "";
}

/**
 * Moves the focus and the scroll positions after a route was rendered. A refresh of the same route
 * moves nothing.
 * @param {Route} route
 */
export function arrive(route) {
  const previous = shown;
  shown = route;
  if (!isDetail(route)) opener = route;
  if (!previous || hashOf(previous) === hashOf(route)) return;
  const view = byId("view");
  for (const list of view.querySelectorAll(".scroll")) list.scrollTop = 0;
  const subject = (/** @type {Route} */ { topic, broker }) => hashOf({ topic, broker });
  const isSameView = viewOf(previous) === viewOf(route) && subject(previous) === subject(route);
  if (isSameView || byId("toolbar").contains(document.activeElement)) return;
  const links = /** @type {NodeListOf<HTMLAnchorElement>} */ (view.querySelectorAll("td a"));
  const origin = isDetail(route) ? null : [...links].find(({ hash }) => hash === subject(previous));
  scrollTo(0, 0);
  (origin ?? view.querySelector("h2"))?.focus();
}

/** @param {KeyboardEvent} event */
function handleKey(event) {
  if (event.ctrlKey || event.metaKey || event.altKey) return;
  const route = currentRoute();
  if (event.target === search && event.key === "Enter") {
    /** @type {HTMLElement | null} */ (byId("view").querySelector("td a"))?.focus();
    // Otherwise the same key press would also follow the link.
    event.preventDefault();
  } else if (event.target instanceof HTMLInputElement) {
    return;
  } else if (event.key === "Escape" && isDetail(route)) {
    location.hash = hashOf(parentOf(route));
  } else if (event.key === "/") {
    event.preventDefault();
    search.focus();
    search.select();
  }
}

/** @param {() => void} onRoute Called whenever the route has changed. */
export function handleNavigation(onRoute) {
  const changed = () => {
    showToolbar();
    onRoute();
  };
  search.addEventListener("input", () => {
    const route = currentRoute();
    const view = searchedBy(route);
    const isListed = viewOf(route) === view;
    const kept = isListed ? route : {};
    const hash = hashOf({ ...kept, view, search: search.value.trim(), page: undefined });
    // A search is one entry in the browser's history, however many keys it takes.
    history[isListed ? "replaceState" : "pushState"](null, "", hash);
    changed();
  });
  addEventListener("hashchange", changed);
  addEventListener("keydown", handleKey);
  showToolbar();
}
