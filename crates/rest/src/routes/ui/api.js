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

/**
 * @param {string} url
 * @returns {Promise<Reply>}
 */
async function request(url) {
  const headers = new Headers({ Accept: "application/vnd.dmq.v1+json" });
  if (sessionStorage.token) headers.set("Authorization", `Bearer ${sessionStorage.token}`);
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const response = await fetch(`api/v1/metadata/${url}`, { headers, signal });
  const body = await response.json();
  if (!response.ok) throw new ApiError(response.status, body.detail ?? response.statusText);
  return { body, index: response.headers.get("X-Metadata-Index") };
}

/** @param {string} path */
export const get = async (path) => (await request(path)).body;

/**
 * The responses that the previous refresh used.
 * @type {Map<string, Reply>}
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
    const url = [path, encode(query)].filter(Boolean).join("?");
    const key = `${quorum.incarnation} ${url}`;
    const known = previous.get(key);
    const reply = known?.index === String(quorum.appliedIndex) ? known : await request(url);
    current.set(key, reply);
    return reply.body;
  };
}
