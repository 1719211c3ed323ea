// The list of topics, and one topic's details.

import { bytes, duration, number } from "../format.js";
import { parentOf } from "../navigation.js";
import { PAGE_SIZE, emptyPage, numberedPager, offsetOf } from "../pager.js";
import { sizesNote, topicSizes } from "../sizes.js";
import { topicState } from "../states.js";
import { badge, card, facts, link, note, table } from "../widgets.js";
import { recentEventsCard } from "./events.js";
import { partitionsCard } from "./partitions.js";
import { settingsCard } from "./settings.js";

/** @import { Read } from "../api.js" */
/** @import { View } from "../main.js" */
/** @import { Route } from "../route.js" */
/** @import { DeletedTopic, Summary, Topic, TopicSize } from "../types.js" */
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
    cell: replicas,
  },
];

/** @type {Column<DeletedTopic>[]} */
const DELETED_COLUMNS = [
  { title: "Name", style: "name", cell: ({ topicName: topic }) => link({ topic }, topic) },
  { title: "Partitions", style: "number", cell: (row) => number(row.numPartitions) },
  { title: "Time left", style: "number", cell: (row) => duration(row.purgeInMs) },
];

/** @param {Topic} topic */
function replicas({ replicationFactor, range }) {
  return range ? badge("warn", `${range.min}–${range.max}`) : number(replicationFactor);
}

/**
 * Adds the range of replica counts to the topics whose partitions differ in it.
 * @param {Read} read
 * @param {Topic[]} topics
 * @param {string} [prefix] With which all their names start.
 * @returns {Promise<Topic[]>}
 */
async function withRanges(read, topics, prefix) {
  const ranges = new Map(Object.entries((await read("replica-ranges", { prefix })).topics));
  return topics.map((topic) => ({ ...topic, range: ranges.get(topic.topicName) }));
}

/**
 * @param {Map<string, TopicSize>} sizes
 * @returns {Column<Topic>[]}
 */
function sizeColumns(sizes) {
  if (!sizes.size) return [];
  const of = (/** @type {Topic} */ { topicName }) => sizes.get(topicName);
  return [
    { title: "Size", style: "number", cell: (row) => bytes(of(row)?.bytes) },
    { title: "With replicas", style: "number", cell: (row) => bytes(of(row)?.replicaBytes) },
  ];
}

/**
 * @param {Summary} summary
 * @param {Route | undefined} route Without one, the table has only names and states.
 * @param {Map<string, TopicSize>} sizes
 */
export function topicTable({ topics, totalTopics }, route, sizes = new Map()) {
  const none = totalTopics ? "No matching topics." : "There are no topics.";
  const empty = route ? emptyPage(route, none) : none;
  const columns = route ? [...COLUMNS, ...sizeColumns(sizes)] : COLUMNS.slice(0, 2);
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
  const [topics, sizes, deleted] = await Promise.all([
    withRanges(read, summary.topics),
    topicSizes(summary.topics, false),
    read("deleted-topics", { limit: PAGE_SIZE }),
  ]);
  const top = { id: "topics", title: "Topics", isWide: true, tools };
  const live = card(top, topicTable({ ...summary, topics }, route, sizes.known), sizesNote(sizes));
  return deleted.total ? [live, deletedCard(deleted)] : [live];
}

/** @param {{topics: DeletedTopic[], total: number}} deleted */
function deletedCard({ topics, total }) {
  const top = { id: "deleted", title: "Deleted topics", isWide: true };
  const rows = table({
    label: top.title,
    columns: DELETED_COLUMNS,
    rows: topics,
    key: (row) => row.topicName,
    empty: "",
  });
  const more = total > topics.length ? `These are the first of ${number(total)}. ` : "";
  return card(top, rows, note(`${more}To bring one back, run: dmqctl topics undelete NAME`));
}

/** @type {View} */
export async function topicView(route, read) {
  const topic = await findTopic(read, route.topic ?? "");
  const tools = [link(parentOf(route), "Close")];
  const top = { id: "topic", title: `Topic ${route.topic}`, isWide: true, tools };
  const events = await recentEventsCard(read, route);
  if (!topic) return [card(top, note(await absence(read, route.topic ?? ""))), events];
  const size = (await topicSizes([topic], true)).known.get(topic.topicName);
  const total = (/** @type {number | undefined} */ value) =>
    size?.partitionBytes.includes(null) ? `at least ${bytes(value)}` : bytes(value);
  const details = facts({
    "Partitions": number(topic.numPartitions),
    "Replication factor": replicas(topic),
    "Size": total(size?.bytes),
    "With replicas": total(size?.replicaBytes),
    "ID": topic.topicId,
  });
  const cards = await Promise.all([
    partitionsCard(route, read, topic.numPartitions),
    settingsCard(read, `topics/${encodeURIComponent(topic.topicName)}`, "Settings"),
  ]);
  return [card(top, details), ...cards, events];
}

/**
 * Explains why there is no live topic with this name.
 * @param {Read} read
 * @param {string} name
 */
async function absence(read, name) {
  const [first] = (await read("deleted-topics", { prefix: name, limit: 1 })).topics;
  if (first?.topicName !== name) return "This topic does not exist.";
  const undo = `To bring it back, run: dmqctl topics undelete ${name}`;
  return `This topic is deleted, and will be purged in ${duration(first.purgeInMs)}. ${undo}`;
}

/**
 * Looks the topic up in the list, because `GET /topics/{topic}` returns all its partitions.
 * @param {Read} read
 * @param {string} name
 * @returns {Promise<Topic | null>}
 */
async function findTopic(read, name) {
  const [first] = (await read("topics", { prefix: name, limit: 1 })).topics;
  return first?.topicName === name ? (await withRanges(read, [first], name))[0] : null;
}
