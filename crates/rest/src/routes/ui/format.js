// Formats numbers and times.

const NUMBERS = new Intl.NumberFormat("en");

/** @param {number} value */
export const number = (value) => NUMBERS.format(value);

/**
 * @param {number} count
 * @param {string} noun
 */
export const counted = (count, noun) => `${number(count)} ${noun}${count === 1 ? "" : "s"}`;

/** @param {number} bytes */
export const gibibytes = (bytes) => `${(bytes / 2 ** 30).toFixed(1)} GiB`;

/**
 * Returns the local time as `YYYY-MM-DD hh:mm:ss`, which is the Swedish format.
 * @param {number} unixMs
 */
export const dateTime = (unixMs) => new Date(unixMs).toLocaleString("sv");

/** @param {string} text */
export const capitalised = (text) => text.charAt(0).toUpperCase() + text.slice(1);
