// The banner at the top of every view, which shows the verdicts on the quorum and on the brokers.

import { byId, element, fill } from "./dom.js";
import { capitalised, counted } from "./format.js";

/** @import { BrokerHealth, Health, Status } from "./types.js" */
/** @import { Tone } from "./widgets.js" */
/** @typedef {{tone: Tone, headline: string, problems?: string[], context?: string}} Verdict */

const UNKNOWN_BROKERS = { message: "this node cannot report on partitions", isCritical: false };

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
 * @param {BrokerHealth | null | undefined} brokers Undefined while it is loading.
 * @param {string[]} failures What the UI itself failed to load.
 * @returns {Verdict}
 */
export function verdictOf({ quorum, health }, brokers, failures) {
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
  const found = brokers === null ? [UNKNOWN_BROKERS] : (brokers?.problems ?? []);
  problems.push(...found.map(({ message }) => message));
  const isBad = found.some(({ isCritical }) => isCritical);
  const isWell = health.status === "HEALTHY" && !problems.length;
  problems.push(...(brokers?.warnings ?? []).map(({ message }) => `Warning: ${message}`));
  return {
    tone: isBad ? "bad" : !isWell ? "warn" : brokers ? "good" : "",
    headline: tolerance(health),
    problems,
    context:
      `Node ${health.controllerId} is the controller${term}. ` +
      `The quorum has ${counted(health.voters, "voter")} at feature level ${health.featureLevel}.`,
  };
}

/** @param {Health} health */
function tolerance({ failuresTolerated, status }) {
  const noun = status === "HEALTHY" ? "failure" : "more failure";
  const failures = failuresTolerated ? counted(failuresTolerated, noun) : `no ${noun}s`;
  return `The quorum tolerates ${failures}.`;
}
