// The sizes that brokers report. They can be unknown, so every view must work without them.

import { get } from "./api.js";
import { latest } from "./background.js";
import { duration } from "./format.js";
import { message, note } from "./widgets.js";

/** @import { Query } from "./api.js" */
/** @import { BrokerSize, TopicSize } from "./types.js" */

/**
 * @template Key, Size
 * @typedef {object} Sizes
 * @property {Map<Key, Size>} known With ages that count until now.
 * @property {string} unknown A sentence that says why sizes are unknown, or empty.
 */

const INTERVAL_MS = 2000;
/** Proxies commonly reject a URL of more than 8 kB. */
const NAMES_LENGTH_MAX = 4000;

/**
 * @param {string} path
 * @param {Query} query
 */
function observe(path, query = {}) {
  const key = JSON.stringify([path, query]);
  return latest({ key, intervalMs: INTERVAL_MS }, () => get(path, query));
}

/** @param {{body?: {unknownReason: string | null}, failure?: string}} response */
export function whyUnknown({ body, failure }) {
  if (failure !== undefined) return `Failed to load sizes: ${failure}`;
  if (!body) return "Loading sizes…";
  return body.unknownReason ? `Sizes are unknown: ${body.unknownReason}` : "";
}

/**
 * Also returns the brokers without a size, because they have the error.
 * @returns {Promise<Sizes<number, BrokerSize>>}
 */
export async function brokerSizes() {
  const response = await observe("sizes");
  const unknown = whyUnknown(response);
  /** @type {BrokerSize[]} */
  const brokers = unknown ? [] : response.body.brokers;
  const aged = brokers.map((size) => ({
    ...size,
    ageMs: size.ageMs === null ? null : size.ageMs + response.heldMs,
  }));
  return { known: new Map(aged.map((size) => [size.id, size])), unknown };
}

/**
 * @param {{topicName: string}[]} rows
 * @param {boolean} partitions Whether to include the size of each partition.
 * @returns {Promise<Sizes<string, TopicSize>>}
 */
export async function topicSizes(rows, partitions) {
  const names = new Set(rows.map(({ topicName }) => topicName).sort());
  const responses = await Promise.all(
    batches(names).map((topic) => observe("sizes/topics", { topic, partitions })),
  );
  /** @type {Map<string, TopicSize>} */
  const known = new Map();
  for (const { body, heldMs } of responses) {
    for (const size of body?.topics ?? []) {
      known.set(size.topicName, { ...size, ageMs: size.ageMs + heldMs });
    }
  }
  const unreported = names.size && !known.size ? "No broker has reported these sizes yet." : "";
  return { known, unknown: responses.map(whyUnknown).find(Boolean) ?? unreported };
}

/**
 * Joins names into lists that each fit in a URL.
 * @param {Iterable<string>} names
 */
function batches(names) {
  /** @type {string[]} */
  const lists = [];
  for (const name of names) {
    const last = lists.at(-1);
    if (last && last.length + name.length < NAMES_LENGTH_MAX) lists[lists.length - 1] += `,${name}`;
    else lists.push(name);
  }
  return lists;
}

/**
 * Says how old the sizes are, or why they are unknown.
 * @param {Sizes<string, TopicSize>} sizes
 */
export function sizesNote({ known, unknown }) {
  if (unknown || !known.size) return note(...message(unknown));
  const oldest = Math.max(...[...known.values()].map(({ ageMs }) => ageMs));
  return note(`Sizes are up to ${duration(oldest)} old.`);
}
