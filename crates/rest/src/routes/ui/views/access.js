// Kafka's ACLs and client quotas. Every role may read them.

import { get } from "../api.js";
import { latest } from "../background.js";
import { element } from "../dom.js";
import { byteRate, number } from "../format.js";
import { PAGE_SIZE, emptyPage, numberedPager, offsetOf } from "../pager.js";
import { badge, card, joined, note, table } from "../widgets.js";

/** @import { View } from "../main.js" */
/** @import { Acl, Quota } from "../types.js" */
/** @import { Column } from "../widgets.js" */

/** The API matches only whole names, so a search for part of one needs the whole list. */
const ROWS_MAX = 100000;
const ROWS_PER_REQUEST = 1000;
const INTERVAL_MS = 3000;

/** @param {string} constant */
const words = (constant) => constant.toLowerCase().replaceAll("_", " ");

/** @type {Column<Acl>[]} */
const ACL_COLUMNS = [
  { title: "Principal", style: "name", cell: ({ principal }) => principal },
  {
    title: "Permission",
    cell: ({ permission }) => (permission === "DENY" ? badge("bad", "deny") : words(permission)),
  },
  { title: "Operation", cell: ({ operation }) => words(operation) },
  { title: "Resource", cell: ({ resourceType }) => words(resourceType) },
  { title: "Name", style: "name", cell: resourceName },
  { title: "Host", cell: ({ host }) => host },
];

/** @param {Acl} acl */
function resourceName({ resourceName: name, patternType }) {
  return patternType === "PREFIXED" ? joined([name, badge("info", "prefix")], " ") : name;
}

/**
 * @param {string} title
 * @param {string} kind
 * @returns {Column<Quota>}
 */
const entityColumn = (title, kind) => ({
  title,
  style: "name",
  cell: ({ entity }) => (entity[kind] === null ? badge("info", "default") : entity[kind]),
});

/** @type {Column<Quota>[]} */
const QUOTA_COLUMNS = [
  entityColumn("User", "user"),
  entityColumn("Client ID", "client-id"),
  entityColumn("IP address", "ip"),
  { title: "Quota", cell: ({ name }) => name },
  { title: "Limit", style: "number", cell: limit },
];

/** @param {Quota} quota */
function limit({ name, value }) {
  if (name.endsWith("_byte_rate")) return element("span", { title: value }, byteRate(value));
  return name === "request_percentage" ? `${value} %` : `${value}/s`;
}

export const aclsView = listView("acls", "ACLs", ACL_COLUMNS, (acl) =>
  [acl.permission, acl.operation, acl.resourceType, acl.patternType]
    .map(words)
    .concat(acl.principal, acl.resourceName, acl.host),
);

export const quotasView = listView("quotas", "client quotas", QUOTA_COLUMNS, ({ entity, name }) =>
  Object.values(entity)
    .map((part) => part ?? "default")
    .concat(name),
);

/**
 * @template Row
 * @param {string} id The list's name in the API.
 * @param {string} noun
 * @param {Column<Row>[]} columns
 * @param {(row: Row) => string[]} texts What a search looks at.
 * @returns {View}
 */
function listView(id, noun, columns, texts) {
  return async (route, _read, { quorum }) => {
    const version = `${quorum.incarnation} ${quorum.appliedIndex}`;
    const options = { key: id, intervalMs: INTERVAL_MS, version };
    const { body, failure } = await latest(options, () => readAll(id));
    if (failure !== undefined) throw new Error(failure);
    const top = { id, title: `Kafka ${noun}`, isWide: true };
    if (!body) return [card(top, note("Loading…"))];
    const terms = (route.search ?? "").toLowerCase().split(/\s+/).filter(Boolean);
    const matches = (/** @type {Row} */ row) => {
      const text = texts(row).join(" ").toLowerCase();
      return terms.every((term) => text.includes(term));
    };
    const matching = terms.length ? body.rows.filter(matches) : body.rows;
    const rows = matching.slice(offsetOf(route), offsetOf(route) + PAGE_SIZE);
    const empty = emptyPage(route, `${terms.length ? "No matching" : "There are no"} ${noun}.`);
    const cut = `Only the first ${number(ROWS_MAX)} are shown and searched. dmqctl lists them all.`;
    return [
      card(
        { ...top, tools: [numberedPager(route, matching.length)] },
        note(body.isComplete ? "" : cut),
        table({ label: top.title, columns, rows, key: (row) => JSON.stringify(row), empty }),
      ),
    ];
  };
}

/** @param {string} list */
async function readAll(list) {
  /** @type {any[]} */
  const rows = [];
  let after = "";
  do {
    const page = await get(`kafka/${list}`, { after, limit: ROWS_PER_REQUEST });
    rows.push(...page[list]);
    after = page.next;
  } while (after && rows.length < ROWS_MAX);
  return { rows, isComplete: !after };
}
