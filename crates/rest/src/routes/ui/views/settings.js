// Effective settings, and where each value comes from.

import { element } from "../dom.js";
import { badge, card, table } from "../widgets.js";

/** @import { Read } from "../api.js" */
/** @import { View } from "../main.js" */
/** @import { Config } from "../types.js" */
/** @import { Column } from "../widgets.js" */

/** The most specific source comes first, so that overrides are at the top of the table. */
const SOURCES = ["TOPIC", "BROKER", "CLUSTER_DEFAULT", "DEFAULT"];

/** @type {Column<Config>[]} */
const COLUMNS = [
  { title: "Name", style: "name", cell: breakableName },
  { title: "Value", cell: valueBox },
  { title: "Source", cell: source },
];

/**
 * Lets the name wrap after a dot instead of in the middle of a word.
 * @param {Config} config
 */
function breakableName({ name }) {
  const parts = name.split(/(?<=\.)/).flatMap((part) => [part, element("wbr", {})]);
  return element("span", {}, ...parts);
}

/**
 * A long value, such as a list of throttled replicas, scrolls within its own box.
 * @param {Config} config
 */
function valueBox({ sensitive, value }) {
  if (sensitive) return "(hidden)";
  return value ? element("span", { class: "value" }, value) : null;
}

/** @param {Config} config */
function source(config) {
  const text = config.source.toLowerCase().replace("_", " ");
  return config.source === "DEFAULT" ? text : badge("info", text);
}

/** @type {View} */
export const settingsView = async (_route, read) => [
  await settingsCard(read, "brokers/default", "Cluster defaults", true),
];

/**
 * @param {Read} read
 * @param {string} resource The path below `/configs`.
 * @param {string} title
 * @param {boolean} isWide
 */
export async function settingsCard(read, resource, title, isWide = false) {
  /** @type {{configs: Config[]}} */
  const { configs } = await read(`configs/${resource}`);
  const rows = [...configs].sort((a, b) => SOURCES.indexOf(a.source) - SOURCES.indexOf(b.source));
  const empty = "There are no settings.";
  return card(
    { id: "settings", title, isWide },
    table({ label: title, columns: COLUMNS, rows, key: ({ name }) => name, empty }),
  );
}
