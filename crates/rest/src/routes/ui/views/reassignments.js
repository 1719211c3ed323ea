// The partitions that are moving, with their progress.

import { element } from "../dom.js";
import { number } from "../format.js";
import { PAGE_SIZE, cursorPager, emptyPage } from "../pager.js";
import { partitionState } from "../states.js";
import { badge, card, joined, link, table } from "../widgets.js";
import { TOPIC_COLUMN, partitionKey } from "./partitions.js";

/** @import { View } from "../main.js" */
/** @import { Partition, PartitionList, Registration } from "../types.js" */
/** @import { Column } from "../widgets.js" */

/**
 * @param {number[]} ids
 * @param {number[]} excluded
 */
const without = (ids, excluded = []) => ids.filter((id) => !excluded.includes(id));

/** @param {Partition} partition */
const target = ({ replicas, removingReplicas }) => without(replicas, removingReplicas);

/** @type {View} */
export async function reassignmentsView(route, read, _status, summary) {
  /** @type {[PartitionList, Registration[]]} */
  const [{ partitions: rows, next }, brokers] = await Promise.all([
    read("reassignments", { after: route.after, limit: PAGE_SIZE }),
    read("brokers"),
  ]);
  const byId = new Map(brokers.map((broker) => [broker.id, broker]));
  /** @type {Column<Partition>[]} */
  const columns = [
    TOPIC_COLUMN,
    { title: "Partition", cell: ({ partitionId }) => partitionId },
    { title: "New replicas in sync", cell: progress },
    { title: "Waiting for", cell: (row) => waitingFor(row, byId) },
    { title: "From", cell: (row) => without(row.replicas, row.addingReplicas).join(", ") },
    { title: "To", cell: (row) => target(row).join(", ") },
    { title: "State", cell: partitionState },
  ];
  const empty = emptyPage(route, "No partitions are being reassigned.");
  const tools = [cursorPager(route, next)];
  const total = summary?.reassigningPartitions;
  const title = total ? `Reassignments (${number(total)})` : "Reassignments";
  return [
    card(
      { id: "reassignments", title, isWide: true, tools },
      table({ label: "Reassignments", columns, rows, key: partitionKey, empty }),
    ),
  ];
}

/** @param {Partition} partition */
function progress({ addingReplicas: adding = [], isr }) {
  if (!adding.length) return null;
  const done = adding.length - without(adding, isr).length;
  const bar = element("progress", { value: done, max: adding.length, "aria-hidden": "true" });
  return element("span", {}, bar, `${done} of ${adding.length}`);
}

/**
 * Once the new replicas are in sync, a move can still wait for a replica that stays.
 * @param {Partition} partition
 * @param {Map<number, Registration>} brokers
 */
function waitingFor(partition, brokers) {
  const added = without(partition.addingReplicas ?? [], partition.isr);
  const awaited = added.length ? added : without(target(partition), partition.isr);
  const named = awaited.map((id) => {
    const broker = brokers.get(id);
    const name = link({ broker: String(id) }, `broker ${id}`);
    if (broker && !broker.fenced) return name;
    return joined([name, badge("bad", broker ? "fenced" : "not registered")], " ");
  });
  if (partition.leaderId === null) named.unshift(badge("bad", "a leader"));
  return named.length ? joined(named, ", ") : null;
}
