// The list of topics, and one topic's details.

import { number } from "../format.js";
import { parentOf } from "../navigation.js";
import { PAGE_SIZE, emptyPage, numberedPager, offsetOf } from "../pager.js";
import { topicState } from "../states.js";
import { card, facts, link, note, table } from "../widgets.js";
import { partitionsCard } from "./partitions.js";
import { settingsCard } from "./settings.js";

/** @import { Read } from "../api.js" */
/** @import { View } from "../main.js" */
/** @import { Route } from "../route.js" */
/** @import { Summary, Topic } from "../types.js" */
/** @import { Column } from "../widgets.js" */

/** @type {Column<Topic>[]} */
const COLUMNS = [
  {
    title: "Name",
    sort: "name",
    style: "name",
    cell: ({ topicName: topic }) => link({ topic }, topic),
  },
  { title: "State", sort: "health", cell: topicState },
  {
    title: "Partitions",
    sort: "partitions",
    style: "number",
    cell: (row) => number(row.numPartitions),
  },
  {
    title: "Replicas",
    sort: "replicationFactor",
    style: "number",
    cell: (row) => row.replicationFactor,
  },
];

/**
 * @param {Summary} summary
 * @param {Route | undefined} route Without one, the table has only names and states.
 */
export function topicTable({ topics, totalTopics }, route) {
  const none = totalTopics ? "No matching topics." : "There are no topics.";
  const empty = route ? emptyPage(route, none) : none;
  const columns = route ? COLUMNS : COLUMNS.slice(0, 2);
  return table({
    label: "Topics",
    columns,
    rows: topics,
    key: (row) => row.topicName,
    empty,
    route,
  });
}

/** @type {View} */
export async function topicsView(requested, read) {
  const sort = COLUMNS.find((column) => column.sort === requested.sort)?.sort ?? "health";
  const route = { ...requested, sort };
  /** @type {Summary} */
  const summary = await read("summary", {
    search: route.search,
    sort,
    descending: route.order === "desc",
    offset: offsetOf(route),
    limit: PAGE_SIZE,
  });
  const tools = [numberedPager(route, summary.matchingTopics)];
  return [card({ id: "topics", title: "Topics", isWide: true, tools }, topicTable(summary, route))];
}

/** @type {View} */
export async function topicView(route, read) {
  const topic = await findTopic(read, route.topic ?? "");
  const tools = [link(parentOf(route), "Close")];
  const top = { id: "topic", title: `Topic ${route.topic}`, isWide: true, tools };
  if (!topic) return [card(top, note("This topic does not exist."))];
  const details = facts({
    "Partitions": number(topic.numPartitions),
    "Replication factor": number(topic.replicationFactor),
    "ID": topic.topicId,
  });
  const cards = await Promise.all([
    partitionsCard(route, read, topic.numPartitions),
    settingsCard(read, `topics/${encodeURIComponent(topic.topicName)}`, "Settings"),
  ]);
  return [card(top, details), ...cards];
}

/**
 * Looks the topic up in the list, because `GET /topics/{topic}` returns all its partitions.
 * @param {Read} read
 * @param {string} name
 * @returns {Promise<Topic & {topicId: string} | null>}
 */
async function findTopic(read, name) {
  const [first] = (await read("topics", { prefix: name, limit: 1 })).topics;
  return first?.topicName === name ? first : null;
}
