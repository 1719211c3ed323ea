// What an interrupted drain or rebalance leaves behind, and the command that deals with it. This
// comes from the metadata alone, so it shows even when sizes cannot be loaded.

import { element } from "../dom.js";
import { byteRate, counted } from "../format.js";
import { command } from "../widgets.js";

/** @import { Read } from "../api.js" */
/** @import { Child } from "../dom.js" */
/** @import { Load, Throttles } from "../types.js" */

/** More would push the rest of the page out of sight. */
const BROKERS_MAX = 5;

/**
 * @param {Read} read
 * @param {number} moving The number of partitions that are moving.
 * @param {Child} more
 * @returns {Promise<Child>} Empty if there is nothing to report.
 */
export async function unfinishedNotice(read, moving, more = "") {
  /** @type {[{brokers: Load[]}, Throttles]} */
  const [load, throttles] = await Promise.all([read("load"), read("reassignments/throttles")]);
  const cordoned = load.brokers.filter(({ cordoned, replicas }) => cordoned && replicas);
  const lines = cordoned.slice(0, BROKERS_MAX).map((broker) => cordonLine(broker, moving));
  const unlisted = cordoned.length - lines.length;
  if (unlisted) lines.push(line(`And ${counted(unlisted, "more cordoned broker")}.`));
  if (!moving && throttleOf(throttles)) lines.push(throttleLine(throttles));
  if (!lines.length) return "";
  const tone = moving ? "info" : "warn";
  const attributes = { id: "unfinished", "data-key": "unfinished", class: `wide notice ${tone}` };
  return element("section", attributes, element("div", {}, ...lines), more);
}

/**
 * A cordon does not tell whether the broker was drained, drained of some topics or only demoted.
 * @param {Load} broker
 * @param {number} moving
 */
function cordonLine({ id, replicas }, moving) {
  const held = `Cordoned broker ${id} still has ${counted(replicas, "replica")}`;
  return line(
    moving ? `${held}.` : `${held}, and nothing is moving.`,
    " If its drain was interrupted, repeat ",
    command(`brokers drain ${id}`),
    " with the same flags. If it was only demoted or cordoned, and is ready again, run ",
    command(`brokers uncordon ${id}`),
  );
}

/** @param {Throttles} throttles */
function throttleLine(throttles) {
  return line(
    `A throttle is set although nothing is moving: ${throttleOf(throttles)}.`,
    " If dmqctl set it, a resumed command keeps it. To remove it, run ",
    command("reassignments wait"),
    ". Remove any other with ",
    command("configs unset"),
  );
}

/**
 * @param {string} headline
 * @param {Child[]} advice
 */
const line = (headline, ...advice) => element("p", {}, element("b", {}, headline), ...advice);

/**
 * Describes the replication throttles, or returns an empty string if there are none.
 * @param {Throttles} throttles
 */
export function throttleOf({ brokers, topics }) {
  const rates = brokers
    .flatMap(({ leaderRate, followerRate }) => [leaderRate, followerRate])
    .filter((rate) => rate !== null);
  const lists = counted(topics.length, "topic");
  if (!rates.length) return topics.length ? `${lists}, with no rate on any broker` : "";
  const range = new Set([Math.min(...rates), Math.max(...rates)].map(byteRate));
  const scope = `${counted(brokers.length, "broker")} and ${lists}`;
  return `${[...range].join(" to ")} per broker, on ${scope}`;
}
