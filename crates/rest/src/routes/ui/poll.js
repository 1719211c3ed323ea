// Runs a task repeatedly while the tab is visible.

const INTERVAL_MS = 1000;
const BACKOFF_MAX_MS = 10000;

/**
 * Starts polling, and returns a function that triggers the next run early. Runs never overlap.
 * @param {() => Promise<void>} task Must handle its own failures.
 * @param {number} backoff The pause after a slow run, as a multiple of its duration.
 */
export function poll(task, backoff) {
  let wake = () => {};
  (async () => {
    for (;;) {
      const woken = new Promise((resolve) => (wake = () => resolve(null)));
      const began = performance.now();
      if (!document.hidden) await task();
      const pause = Math.min(backoff * (performance.now() - began), BACKOFF_MAX_MS);
      setTimeout(wake, Math.max(INTERVAL_MS, pause));
      await woken;
    }
  })();
  return () => wake();
}
