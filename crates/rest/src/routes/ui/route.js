// Keeps what the user is looking at in the URL's hash, so that every view can be linked to.

import { encode } from "./api.js";

/**
 * @typedef {object} Route
 * @property {string} [view]
 * @property {string} [topic] Shows this topic instead of `view`.
 * @property {string} [broker] Shows this broker instead of `view`.
 * @property {string} [search]
 * @property {string} [sort]
 * @property {string} [order] `desc` for descending order.
 * @property {string} [page] The page of a list whose length is known, starting at 1.
 * @property {string} [after] The cursor in a list whose length is unknown.
 * @property {string} [filter] The partition filter, as named by the REST API.
 * @property {string} [kind] Lists only the events of this kind.
 * @property {string} [actor]
 * @property {string} [ofTopic]
 * @property {string} [ofBroker]
 * @property {string} [hours] Lists only the events of this many hours.
 */

/** @returns {Route} */
export const currentRoute = () => Object.fromEntries(new URLSearchParams(location.hash.slice(1)));

/** @param {Route} route */
export const hashOf = (route) => `#${encode(route)}`;

/** @param {Route} route */
export const viewOf = (route) =>
  route.topic ? "topic" : route.broker ? "broker" : (route.view ?? "overview");

/** @param {Route} route */
export const isDetail = (route) => Boolean(route.topic || route.broker);

/**
 * Returns the list that a detail view belongs to, or else the view itself.
 * @param {Route} route
 */
export const sectionOf = (route) => viewOf(route) + (isDetail(route) ? "s" : "");

/** @param {Route} route */
export const pageOf = (route) => (/^[1-9]\d{0,5}$/.test(route.page ?? "") ? Number(route.page) : 1);
