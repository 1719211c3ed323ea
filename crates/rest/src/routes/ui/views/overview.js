// The first view: totals, members, events, broker load and the topics that need attention.

import { ApiError } from "../api.js";
import { loadChart } from "../chart.js";
import { element } from "../dom.js";
import { bytes, capitalised, number } from "../format.js";
import { hashOf } from "../route.js";
import { PARTITION_STATES } from "../states.js";
import { unfinishedNotice } from "../verdict.js";
import { badge, card, facts, link, note } from "../widgets.js";
import { timelineCard } from "./events.js";
import { membersCard } from "./members.js";
import { topicTable } from "./topics.js";

/** @import { Read } from "../api.js" */
/** @import { View } from "../main.js" */
/** @import { Route } from "../route.js" */
/** @import { Load, Quorum, Summary } from "../types.js" */
/** @import { Tone } from "../widgets.js" */

const TOPICS_SHOWN = 5;

/** @type {View} */
export async function overview(_route, read, { quorum, health }, summary) {
  const [events, load] = await Promise.all([timelineCard(read), summary && read("load")]);
  const [members, node] = [membersCard(health), nodeCard(quorum)];
  if (!summary) return [members, events, node];
  /** @type {{brokers: Load[]}} */
  const { brokers } = load;
  const more = (/** @type {string} */ view) => [link({ view }, `All ${view}`)];
  return [
    unfinishedNotice(),
    tiles(summary, brokers),
    members,
    events,
    card({ id: "load", title: "Broker load", tools: more("brokers") }, loadChart(brokers)),
    card(
      { id: "topics", title: "Topics by health", tools: more("topics") },
      topicTable(summary, undefined),
    ),
    node,
  ];
}

/**
 * Returns null if the node has no metadata to serve, which is when its members matter most.
 * @param {Read} read
 * @returns {Promise<Summary | null>}
 */
export async function readSummary(read) {
  try {
    return await read("summary", { limit: TOPICS_SHOWN });
  } catch (error) {
    if (error instanceof ApiError && error.status === 503) return null;
    throw error;
  }
}

/**
 * @param {Summary} summary
 * @param {Load[]} brokers
 */
function tiles(summary, brokers) {
  const registered = brokers.filter((broker) => broker.registered);
  const fenced = registered.filter((broker) => broker.fenced);
  return element(
    "div",
    { id: "totals", class: "wide", "data-key": "totals" },
    tile("brokers", registered.length, "", { view: "brokers" }),
    tile("fenced", fenced.length, "warn", { view: "brokers", sort: "state" }),
    tile("topics", summary.totalTopics, "", { view: "topics" }),
    tile("partitions", summary.totalPartitions, "", { view: "partitions" }),
    ...PARTITION_STATES.map(({ label, count, tone, filter }) => {
      const isMoving = filter === "reassigning";
      const route = isMoving ? { view: "reassignments" } : { view: "partitions", filter };
      return tile(label, summary[count], tone, route);
    }),
  );
}

/**
 * @param {string} label
 * @param {number} count
 * @param {Tone} tone Applies unless the count is 0.
 * @param {Route} route
 */
function tile(label, count, tone, route) {
  const value = element("strong", {}, number(count));
  const attributes = { href: hashOf(route), class: (count && tone) || "plain" };
  return element("a", attributes, element("span", {}, capitalised(label)), value);
}

/** @param {Quorum} quorum */
function nodeCard({ nodeId, commitIndex, appliedIndex, projection, disk, alarms }) {
  return card(
    { id: "facts", title: `This node (${nodeId})`, isWide: true },
    facts({
      "Commit index": number(commitIndex),
      "Applied index": number(appliedIndex),
      "SQL index": number(projection.index),
      "SQL projection": projection.healthy ? "healthy" : badge("warn", "unhealthy"),
      "Alarms": alarms.length ? element("span", { class: "bad" }, alarms.join(", ")) : "none",
      "Free disk": disk ? `${bytes(disk.availableBytes)} of ${bytes(disk.sizeBytes)}` : "–",
    }),
    note(projection.error ?? ""),
  );
}
