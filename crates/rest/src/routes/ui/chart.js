// A column chart of the replicas and leaders on each broker.

import { element } from "./dom.js";
import { counted, number } from "./format.js";
import { hashOf } from "./route.js";
import { brokerConditions } from "./states.js";
import { note } from "./widgets.js";

/** @import { Broker } from "./types.js" */

/** With more brokers than this, the columns are thin and only some have a label. */
const LABELLED_MAX = 24;
const THIN_LABELS = 10;

/**
 * The columns share one scale, and wrap into more rows instead of becoming too thin to see.
 * @param {Broker[]} brokers
 */
export function loadChart(brokers) {
  if (!brokers.length) return note("No brokers are registered.");
  const most = Math.max(1, ...brokers.map(({ replicas }) => replicas));
  const isDense = brokers.length > LABELLED_MAX;
  const spacing = isDense ? Math.ceil(brokers.length / THIN_LABELS) : 1;
  // Unlabelled columns can only be identified if they are in the order of their IDs.
  const ordered = isDense ? [...brokers].sort((a, b) => a.id - b.id) : brokers;
  const columns = ordered.map((broker, at) => column(broker, most, at % spacing === 0));
  const kind = isDense ? "chart dense" : "chart";
  // The broker table has the same numbers for keyboards and screen readers.
  const plot = element("div", { class: kind, "aria-hidden": "true" }, ...columns);
  return element("figure", {}, plot, legend(brokers));
}

/** @param {Broker} broker */
const isDown = ({ fenced, registered }) => fenced || !registered;

/**
 * @param {Broker} broker
 * @param {number} most
 * @param {boolean} isLabelled
 */
function column(broker, most, isLabelled) {
  const { id, replicas, leaders, cordoned } = broker;
  const conditions = brokerConditions(broker).map(([, text]) => text);
  const details = [counted(replicas, "replica"), counted(leaders, "leader"), ...conditions];
  const bar = (/** @type {string} */ kind, /** @type {number} */ count) => {
    const style = `height: ${((100 * count) / most).toFixed(1)}%`;
    return element("span", { class: kind, style }, element("b", {}, number(count)));
  };
  const attributes = {
    href: hashOf({ broker: String(id) }),
    title: `Broker ${id}: ${details.join(", ")}`,
    class: isDown(broker) ? "down" : cordoned ? "cordoned" : undefined,
    tabindex: -1,
    "data-key": id,
  };
  return element(
    "a",
    attributes,
    element("span", { class: "bars" }, bar("replicas", replicas), bar("leaders", leaders)),
    element("span", { class: "label" }, isLabelled ? String(id) : ""),
  );
}

/** @param {Broker[]} brokers */
function legend(brokers) {
  const entry = (/** @type {string} */ kind, /** @type {string} */ text) =>
    element("span", { class: `key ${kind}` }, text);
  const range = (/** @type {"replicas" | "leaders"} */ field) => {
    const counts = brokers.map((broker) => broker[field]);
    return [...new Set([Math.min(...counts), Math.max(...counts)])].map(number).join(" to ");
  };
  return element(
    "figcaption",
    {},
    entry("replicas", `Replicas (${range("replicas")})`),
    entry("leaders", `Leaders (${range("leaders")})`),
    brokers.some(({ cordoned }) => cordoned) ? entry("cordoned", "Cordoned") : "",
    brokers.some(isDown) ? entry("down", "Fenced or not registered") : "",
  );
}
