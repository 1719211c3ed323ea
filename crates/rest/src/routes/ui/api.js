// Reads from the REST API. URLs are relative, so the UI works behind a proxy.

/** @import { Quorum } from "./types.js" */
/** @typedef {Record<string, string | number | boolean | undefined>} Query */
/** @typedef {(path: string, query?: Query) => Promise<any>} Read */
/** @typedef {{body: any, index: string | null}} Reply */

const TIMEOUT_MS = 10000;

/** An error response from the node, as opposed to no response at all. */
export class ApiError extends Error {
  /**
   * @param {number} status
   * @param {string} message
   */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/**
 * Encodes the parameters that have a value.
 * @param {Query} query
 */
export function encode(query) {
  const present = Object.entries(query).filter(([, value]) => (value ?? "") !== "");
  return new URLSearchParams(present.map(([name, value]) => [name, String(value)])).toString();
}

/** @param {unknown} error */
export const messageOf = (error) => (error instanceof Error ? error.message : String(error));

/**
 * @param {string} path
 * @param {Query} query
 */
const urlOf = (path, query) => [path, encode(query)].filter(Boolean).join("?");

/**
 * @param {string} url
 * @param {RequestInit} options
 * @returns {Promise<Reply>}
 */
async function request(url, options = {}) {
  const headers = new Headers({ Accept: "application/vnd.dmq.v1+json" });
  if (sessionStorage.token) headers.set("Authorization", `Bearer ${sessionStorage.token}`);
  if (options.body) headers.set("Content-Type", "application/json");
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const response = await fetch(`api/v1/metadata/${url}`, { headers, signal, ...options });
  const body = await response.json();
  if (!response.ok) throw new ApiError(response.status, body.detail ?? response.statusText);
  return { body, index: response.headers.get("X-Metadata-Index") };
}

/** @type {Read} */
export const get = async (path, query = {}) => (await request(urlOf(path, query))).body;

/**
 * Sends a read that has a body. The UI never writes.
 * @param {string} path
 * @param {object} body
 * @param {number} timeoutMs
 */
export async function post(path, body, timeoutMs) {
  const signal = AbortSignal.timeout(timeoutMs);
  return (await request(path, { method: "POST", body: JSON.stringify(body), signal })).body;
}

/**
 * The responses that the previous refresh used.
 * @type {Map<string, Reply & {at: number}>}
 */
let recent = new Map();

/**
 * Returns the function through which one refresh reads metadata. Several routes scan all
 * partitions, so a response is reused until the node applies another log entry.
 * @param {Quorum} quorum
 * @returns {Read}
 */
export function metadataReader(quorum) {
  const [previous, current] = [recent, new Map()];
  recent = current;
  return async (path, query = {}) => {
    const url = urlOf(path, query);
    const key = `${quorum.incarnation} ${url}`;
    const known = previous.get(key);
    const isValid = known?.index === String(quorum.appliedIndex) && !hasExpired(known);
    const reply =
      current.get(key) ?? (isValid ? known : { ...(await request(url)), at: performance.now() });
    current.set(key, reply);
    return reply.body;
  };
}

const OBSERVATION_MAX_AGE_MS = 10000;

/**
 * The brokers' disks, the warnings and the time until a purge can change without a new index.
 * @param {{body: any, at: number}} reply
 */
function hasExpired({ body, at }) {
  const isObserved =
    body.logDirectories?.length || body.warnings?.length || body.topics?.[0]?.purgeInMs;
  return Boolean(isObserved) && performance.now() - at > OBSERVATION_MAX_AGE_MS;
}
