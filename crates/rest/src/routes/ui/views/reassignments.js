// The jobs, and the partitions that are moving, with their progress.

import { get } from "../api.js";
import { latest } from "../background.js";
import { byteRate, counted, duration, number } from "../format.js";
import { PAGE_SIZE, emptyPage, numberedPager, offsetOf } from "../pager.js";
import { whyUnknown } from "../sizes.js";
import { partitionState } from "../states.js";
import { badge, card, facts, joined, link, message, note, table } from "../widgets.js";
import { copied, jobsCard } from "./jobs.js";
import { partitionKey } from "./partitions.js";
import { previewCard } from "./preview.js";

/** @import { Child } from "../dom.js" */
/** @import { View } from "../main.js" */
/** @import { Route } from "../route.js" */
/** @import { Copy, Move, Partition, PartitionList, Progress } from "../types.js" */
/** @import { Column } from "../widgets.js" */
/** @typedef {Partial<Move> & Partial<Partition> & Pick<Move, "topicName" | "partitionId">} Row */

/** As many as `GET /reassignments/progress` lists. */
const MOVES_MAX = 1000;
/** Progress that is older than this says so. */
const LATE_MS = 5000;
/** A throttled broker copies in bursts, so a new move can wait this long for its first bytes. */
const WARM_UP_MS = 30000;

/** @type {View} */
export async function reassignmentsView(route, read, _status, summary) {
  const moving = summary?.reassigningPartitions ?? 0;
  /** @type {() => Promise<Progress>} */
  const readProgress = () => get("reassignments/progress");
  const [response, jobs, list] = await Promise.all([
    latest({ key: "progress", intervalMs: 0 }, readProgress),
    jobsCard(),
    /** @type {Promise<PartitionList>} */ (read("reassignments", { limit: MOVES_MAX })),
  ]);
  const progress = response.body;
  const partitions = new Map(list.partitions.map((row) => [partitionKey(row), row]));
  // Without the progress, the metadata still tells which partitions move.
  const rows =
    progress?.moves.map((move) => ({ ...move, ...partitions.get(partitionKey(move)) })) ??
    list.partitions;
  const total = progress?.movingPartitions ?? moving;
  const isLate = progress && response.heldMs > LATE_MS;
  const caveat = isLate ? `This is ${duration(response.heldMs)} old.` : whyUnknown(response);
  const notes = [caveat, progress?.waitingFor?.[0]?.remedy ?? ""].map((it) => note(...message(it)));
  const totals = total ? [totalFacts(total, progress), ...notes] : [];
  return [jobs, movesCard(route, rows, total, totals), previewCard(summary?.totalPartitions ?? 0)];
}

/**
 * @param {number} total
 * @param {Progress | undefined} progress
 */
function totalFacts(total, progress) {
  const { moves = [], bytesPerSecond = null } = progress ?? {};
  const stuck = moves.filter(({ downBrokers }) => downBrokers.length).length;
  const more = stuck === moves.length && stuck < total ? " or more" : "";
  const isPredictable = !stuck && moves.every(({ copiedBytes }) => copiedBytes !== null);
  return facts({
    "Moving": counted(total, "partition"),
    "Stuck": stuck ? badge("bad", number(stuck) + more) : undefined,
    "Copied": progress && copied(progress),
    "Rate": bytesPerSecond === null ? undefined : byteRate(bytesPerSecond),
    "Time left": isPredictable ? timeLeft({ ...progress, ageMs: moves[0]?.ageMs }) : undefined,
    "Throttle": progress && throttleOf(progress),
  });
}

/** @param {Progress} progress */
function throttleOf({ throttles }) {
  const all = throttles.flatMap(({ leaderRate, followerRate }) => [leaderRate, followerRate]);
  const rates = all.filter((rate) => rate !== null);
  if (!rates.length) return "none";
  const range = new Set([Math.min(...rates), Math.max(...rates)].map(byteRate));
  return `${[...range].join(" to ")} per broker`;
}

/** @param {Partial<Copy> & {ageMs?: number}} copy */
function timeLeft({ remainingMs = null, bytesPerSecond = null, ageMs = 0, ...copy }) {
  if (remainingMs !== null) return duration(remainingMs);
  const isBehind = bytesPerSecond !== null && copy.copiedBytes !== copy.bytes;
  return isBehind && ageMs > WARM_UP_MS ? badge("warn", "not gaining") : undefined;
}

/**
 * @param {Route} route
 * @param {Row[]} moves
 * @param {number} total
 * @param {HTMLElement[]} totals
 */
function movesCard(route, moves, total, totals) {
  /** @type {Column<Row>[]} */
  const sizeColumns = [
    { title: "Copied", cell: copied },
    { title: "Time left", style: "number", cell: (row) => (isStuck(row) ? null : timeLeft(row)) },
  ];
  /** @type {Column<Row>[]} */
  const columns = [
    { title: "Partition", style: "name", cell: nameAndState },
    ...(moves.some(copied) ? sizeColumns : []),
    { title: "Waiting for", cell: (row) => row.waiting || null },
    { title: "Age", style: "number", cell: age },
    { title: "From", cell: (row) => named(row.removingReplicas) },
    { title: "To", cell: (row) => named(row.addingReplicas) },
  ];
  const rows = moves.slice(offsetOf(route), offsetOf(route) + PAGE_SIZE);
  const empty = emptyPage(route, "No partitions are being reassigned.");
  const tools = [numberedPager(route, moves.length)];
  const all = link({ view: "partitions", filter: "reassigning" }, "List all");
  return card(
    { id: "reassignments", title: "Reassignments", isWide: true, tools },
    ...totals,
    table({ label: "Reassignments", columns, rows, key: partitionKey, empty }),
    total > MOVES_MAX ? note(`These are the first ${number(MOVES_MAX)} moves. `, all) : "",
  );
}

/** @param {Row} row */
const age = ({ ageMs }) => (ageMs === undefined ? null : duration(ageMs));

/** @param {Row} row */
const isStuck = ({ downBrokers }) => Boolean(downBrokers?.length);

/** @param {Row} row */
function nameAndState(row) {
  /** @type {Child[]} */
  const parts = [link({ topic: row.topicName }, partitionKey(row))];
  if (isStuck(row)) parts.push(badge("bad", "stuck"));
  if (row.state && row.state !== "REASSIGNING") parts.push(partitionState({ state: row.state }));
  return joined(parts, " ");
}

/** @param {number[]} ids */
const named = (ids = []) => ids.map((id) => `broker ${id}`).join(", ") || null;
