// Loads data that may be slow or unavailable, so that no view and no verdict has to wait for it.

import { messageOf } from "./api.js";

/**
 * @template Body
 * @typedef {object} Latest
 * @property {Body} [body] Absent until the first load has ended, and after a failure.
 * @property {string} [failure]
 * @property {number} heldMs How long ago it was loaded.
 */

/**
 * @typedef {object} Entry
 * @property {{body?: any, failure?: string}} result
 * @property {string} [version]
 * @property {number} loadedAt
 * @property {number} dueAt Infinite while it is loading.
 */

/** A view waits this long for a load, so that it is usually drawn once and complete. */
const GRACE_MS = 250;
/** The pause after a slow load, as a multiple of its duration. */
const BACKOFF = 4;
const BACKOFF_MAX_MS = 10000;
/** An entry is dropped if no view has asked for it for this long after it was due. */
const UNUSED_MS = 15000;

/** @type {Map<string, Entry>} */
const entries = new Map();

/**
 * Returns the latest result of `load`, and runs it again if that is due. Never fails.
 * @template Body
 * @param {object} options
 * @param {string} options.key
 * @param {number} options.intervalMs
 * @param {string} [options.version] If given, a body is kept for as long as this is the same.
 * @param {() => Promise<Body>} load
 * @returns {Promise<Latest<Body>>}
 */
export async function latest({ key, intervalMs, version }, load) {
  const began = performance.now();
  for (const [name, { dueAt }] of entries) if (began > dueAt + UNUSED_MS) entries.delete(name);
  const entry = entries.get(key) ?? { result: {}, loadedAt: began, dueAt: began };
  entries.set(key, entry);
  if (began >= entry.dueAt) {
    const isCurrent = version !== undefined && version === entry.version && entry.result.body;
    entry.dueAt = isCurrent ? began : Infinity;
    if (!isCurrent) {
      const grace = new Promise((resolve) => setTimeout(resolve, GRACE_MS));
      await Promise.race([reload(entry, load, intervalMs, version), grace]);
    }
  }
  return { ...entry.result, heldMs: performance.now() - entry.loadedAt };
}

/**
 * @param {Entry} entry
 * @param {() => Promise<unknown>} load
 * @param {number} intervalMs
 * @param {string | undefined} version
 */
async function reload(entry, load, intervalMs, version) {
  const began = performance.now();
  const result = await load().then(
    (body) => ({ body }),
    (error) => ({ failure: messageOf(error) }),
  );
  const loadedAt = performance.now();
  const pause = Math.max(intervalMs, Math.min(BACKOFF * (loadedAt - began), BACKOFF_MAX_MS));
  Object.assign(entry, { result, version, loadedAt, dueAt: loadedAt + pause });
}
