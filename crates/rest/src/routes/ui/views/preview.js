// What a rebalance would do. Planning is expensive, so it runs only when the user asks.

import { messageOf, post } from "../api.js";
import { byId, element } from "../dom.js";
import { bytes, capitalised, dateTime, duration, number } from "../format.js";
import { whyUnknown } from "../sizes.js";
import { card, command, facts, link, message, note, table } from "../widgets.js";

/** @import { BrokerChange, Plan } from "../types.js" */
/** @import { Column } from "../widgets.js" */

/** The response lists every move, and the browser has to hold all of it. */
const PARTITIONS_MAX = 200000;
/** A node makes one plan at a time, and lets a request wait for a minute. */
const TIMEOUT_MS = 90000;

let isPlanning = false;
let failure = "";
/** @type {Omit<Plan, "moves"> & {moves: number, plannedAt: number} | undefined} */
let preview;

/** @param {() => void} onChange */
export function handlePreview(onChange) {
  byId("view").addEventListener("click", async ({ target }) => {
    if (!(target instanceof Element) || target.id !== "plan" || isPlanning) return;
    [isPlanning, failure] = [true, ""];
    onChange();
    try {
      /** @type {Plan} */
      const plan = await post("reassignments:plan", { goal: "REBALANCE" }, TIMEOUT_MS);
      preview = { ...plan, moves: plan.moves.length, plannedAt: Date.now() };
    } catch (error) {
      [preview, failure] = [undefined, `Failed to plan: ${messageOf(error)}`];
    }
    isPlanning = false;
    onChange();
  });
}

/** @param {number} partitions The number of partitions in the cluster. */
export function previewCard(partitions) {
  const top = { id: "preview", title: "Rebalance preview", isWide: true };
  if (partitions > PARTITIONS_MAX) {
    const text = `With more than ${number(PARTITIONS_MAX)} partitions, run `;
    return card(top, note(text, command("rebalance --dry-run")));
  }
  const label = isPlanning ? "Planning…" : preview ? "Plan again" : "Plan a rebalance";
  const tools = [element("button", { id: "plan", "aria-disabled": String(isPlanning) }, label)];
  if (failure) return card({ ...top, tools }, element("p", { class: "bad" }, failure));
  if (!preview) return card({ ...top, tools }, note("A preview moves nothing."));
  return card({ ...top, tools }, ...details(preview));
}

/** @param {NonNullable<typeof preview>} plan */
function details({ moves, brokers, skipped, warnings, checks, plannedAt, ...plan }) {
  const item = (/** @type {string} */ text) => element("li", {}, ...message(capitalised(text)));
  const columns = plan.bytes === null ? COUNT_COLUMNS : [...COUNT_COLUMNS, ...SIZE_COLUMNS];
  return [
    facts({
      "Partitions to move": number(moves),
      "Cannot move now": skipped ? number(skipped) : undefined,
      "To copy": bytes(plan.bytes) ?? "unknown",
      "Planned": dateTime(plannedAt),
      "Age of the sizes": plan.sizesAgeMs === null ? undefined : duration(plan.sizesAgeMs),
    }),
    note(...message(whyUnknown({ body: plan }))),
    element("ul", { class: "warn problems" }, ...[...new Set([...checks, ...warnings])].map(item)),
    table({ label: "Plan", columns, rows: brokers, key: ({ id }) => id, empty: "" }),
    moves ? note("To plan again and execute it, run ", command("rebalance --throttle RATE")) : "",
  ];
}

/**
 * @param {string | null} before
 * @param {string | null} after
 */
const change = (before, after) => (before === after ? before : `${before} → ${after}`);

/**
 * @param {string} title
 * @param {"replicas" | "leaders"} field
 * @returns {Column<BrokerChange>}
 */
const countColumn = (title, field) => ({
  title,
  style: "number",
  cell: ({ before, after }) => change(number(before[field]), number(after[field])),
});

/** @type {Column<BrokerChange>[]} */
const COUNT_COLUMNS = [
  { title: "Broker", cell: ({ id }) => link({ broker: String(id) }, id) },
  countColumn("Replicas", "replicas"),
  countColumn("Preferred leaders", "leaders"),
];

/** @type {Column<BrokerChange>[]} */
const SIZE_COLUMNS = [
  {
    title: "Size",
    style: "number",
    cell: ({ bytesBefore, bytesAfter }) => change(bytes(bytesBefore), bytes(bytesAfter)),
  },
  {
    title: "Fullest directory after",
    cell: ({ fullestDirectory: path, fullestDirectoryPercent: percent = null }) =>
      percent === null ? null : `${percent} % ${path ?? ""}`,
  },
];
