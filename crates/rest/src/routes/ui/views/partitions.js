// The partitions of the cluster, of a topic or of a broker.

import { element } from "../dom.js";
import { bytes, capitalised } from "../format.js";
import { PAGE_SIZE, cursorPager, emptyPage, numberedPager, offsetOf } from "../pager.js";
import { hashOf, isDetail } from "../route.js";
import { sizesNote, topicSizes } from "../sizes.js";
import { PARTITION_STATES, partitionState, replicaStates } from "../states.js";
import { card, link, table } from "../widgets.js";

/** @import { Read } from "../api.js" */
/** @import { View } from "../main.js" */
/** @import { Route } from "../route.js" */
/** @import { Partition, PartitionList, Registration, TopicSize } from "../types.js" */
/** @import { Column } from "../widgets.js" */

/** @type {Column<Partition>} */
const TOPIC_COLUMN = {
  title: "Topic",
  style: "name",
  cell: ({ topicName: topic }) => link({ topic }, topic),
};

/**
 * @param {Registration[]} brokers
 * @param {Map<string, TopicSize>} sizes
 */
function columnsFor(brokers, sizes) {
  const online = new Set(brokers.filter(({ fenced }) => !fenced).map(({ id }) => id));
  /** @type {Column<Partition>[]} */
  const columns = [
    { title: "Partition", cell: ({ partitionId }) => partitionId },
    { title: "State", cell: partitionState },
    { title: "Leader", cell: ({ leaderId }) => leaderId },
    { title: "Replicas", cell: (row) => replicaStates(row, online) },
    { title: "In sync", cell: inSync },
  ];
  const size = (/** @type {Partition} */ { topicName, partitionId }) =>
    bytes(sizes.get(topicName)?.partitionBytes[partitionId]);
  return sizes.size ? [...columns, { title: "Size", style: "number", cell: size }] : columns;
}

/** @param {{topicName: string, partitionId: number}} partition */
export const partitionKey = ({ topicName, partitionId }) => `${topicName}:${partitionId}`;

/** @param {Partition} partition */
function inSync({ isr, eligibleLeaderReplicas: eligible }) {
  return (isr.join(", ") || "–") + (eligible ? ` (eligible: ${eligible.join(", ")})` : "");
}

/** @type {View} */
export const partitionsView = async (route, read) => [await partitionsCard(route, read)];

/**
 * @param {Route} route
 * @param {Read} read
 * @param {number} [count] The number of partitions of the route's topic.
 */
export async function partitionsCard(route, read, count) {
  const { topic } = route;
  const state = PARTITION_STATES.find(({ filter }) => filter === route.filter);
  // A topic's partitions are numbered without gaps, so the cursor of any page is known.
  const isNumbered = count !== undefined && !state;
  const numberedCursor = offsetOf(route) ? `${topic}:${offsetOf(route) - 1}` : undefined;
  /** @type {PartitionList} */
  const { partitions: rows, next } = await read("partitions", {
    ...(topic ? { topic } : { broker: route.broker }),
    ...(state && { [state.filter]: true }),
    after: isNumbered ? numberedCursor : route.after,
    limit: PAGE_SIZE,
  });
  const tools = [isNumbered ? numberedPager(route, count) : cursorPager(route, next)];
  const [brokers, sizes] = await Promise.all([read("brokers"), topicSizes(rows, true)]);
  const columns = [...(topic ? [] : [TOPIC_COLUMN]), ...columnsFor(brokers, sizes.known)];
  const none = state ? `No partitions are ${state.label}.` : "There are no partitions.";
  const empty = emptyPage(route, none);
  return card(
    { id: "partitions", title: "Partitions", isWide: !isDetail(route), tools },
    filters(route, state?.filter),
    table({ label: "Partitions", columns, rows, key: partitionKey, empty }),
    sizesNote(sizes),
  );
}

/**
 * @param {Route} route
 * @param {string | undefined} active
 */
function filters(route, active) {
  const links = [{ filter: undefined, label: "all" }, ...PARTITION_STATES].map(
    ({ filter, label }) => {
      const href = hashOf({ ...route, filter, page: undefined, after: undefined });
      const current = filter === active ? "true" : undefined;
      return element("a", { href, "aria-current": current }, capitalised(label));
    },
  );
  return element("nav", { class: "filters", "aria-label": "Partition states" }, ...links);
}
