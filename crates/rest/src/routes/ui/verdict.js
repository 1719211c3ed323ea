// The banner at the top of every view, which shows the controller's verdict on the quorum and the
// partitions that need attention.

import { byId, element, fill } from "./dom.js";
import { capitalised, counted } from "./format.js";
import { PARTITION_STATES } from "./states.js";

/** @import { Health, Status, Summary } from "./types.js" */
/** @import { Tone } from "./widgets.js" */
/** @typedef {{tone: Tone, headline: string, problems?: string[], context?: string}} Verdict */

/** @param {Verdict} verdict */
export function showVerdict({ tone, headline, problems = [], context = "" }) {
  byId("verdict").className = tone;
  const items = problems.map((problem) => element("li", {}, capitalised(problem)));
  fill(
    "verdict",
    element("strong", {}, headline),
    element("ul", {}, ...items),
    element("p", {}, context),
  );
}

/**
 * @param {Status} status
 * @param {Summary | null | undefined} summary Undefined while it is loading.
 * @param {string[]} failures What the UI itself failed to load.
 * @returns {Verdict}
 */
export function verdictOf({ quorum, health }, summary, failures) {
  if (quorum.state === "UNINITIALIZED") {
    return { tone: "warn", headline: "This node is not part of a quorum yet." };
  }
  const problems = [...health.problems, ...failures];
  if (health.status === "UNAVAILABLE") {
    // A node that is cut off cannot tell whether the others still have a controller.
    const headline = health.fromController
      ? "The quorum is unavailable."
      : "This node has no controller. Its data may be stale.";
    return { tone: "bad", headline, problems };
  }
  if (health.status === "UNKNOWN" || !health.fromController || health.failuresTolerated === null) {
    const context = "This node has no verdict from the controller, and its data may be stale.";
    return { tone: "bad", headline: "The quorum's health is unknown.", problems, context };
  }
  const term = quorum.leaderId === health.controllerId ? ` in term ${quorum.term}` : "";
  const partitions = partitionProblems(summary);
  problems.push(...partitions.map(({ text }) => text));
  const isBad = partitions.some(({ tone }) => tone === "bad");
  const isWell = health.status === "HEALTHY" && !problems.length;
  return {
    tone: isBad ? "bad" : !isWell ? "warn" : summary ? "good" : "",
    headline: tolerance(health),
    problems,
    context:
      `Node ${health.controllerId} is the controller${term}. ` +
      `The quorum has ${counted(health.voters, "voter")} at feature level ${health.featureLevel}.`,
  };
}

/**
 * As in `dmqctl check`, a partition that is only being reassigned is not a problem.
 * @param {Summary | null | undefined} summary
 * @returns {{tone: Tone, text: string}[]}
 */
function partitionProblems(summary) {
  if (summary === undefined) return [];
  if (summary === null) return [{ tone: "warn", text: "this node cannot report on partitions" }];
  const found = PARTITION_STATES.filter(({ count, tone }) => summary[count] && tone !== "info");
  return found.map(({ count, label, tone }) => {
    const verb = summary[count] === 1 ? "is" : "are";
    return { tone, text: `${counted(summary[count], "partition")} ${verb} ${label}` };
  });
}

/** @param {Health} health */
function tolerance({ failuresTolerated, status }) {
  const noun = status === "HEALTHY" ? "failure" : "more failure";
  const failures = failuresTolerated ? counted(failuresTolerated, noun) : `no ${noun}s`;
  return `The quorum tolerates ${failures}.`;
}
