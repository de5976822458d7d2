// Tells the messages of the story from the traffic around it.
//
//   a step ◀──causes── messages that led to it ──▶ others sent by the same handlers ──▶ the replies to all of them

import { narration } from "./narration.js";

/** @import { Message, Trace } from "./trace.js" */
/** @import { Step } from "./types.js" */

/** How long before its first step a story begins, in message latencies. */
const LEAD_LATENCIES = 4;

/** @type {{trace: Trace, steps: Step[], sends: Set<number>} | null} */
let known = null;

/**
 * Returns the send events of the story's messages.
 * @param {Trace} trace
 * @param {Step[]} steps
 */
function sendsOf({ events: { first, n, cause, who, arrivals }, messages, viewer }, steps) {
  const causes = new Set(), sends = new Set();
  for (const step of steps) {
    for (let event = (step.event ?? -1) - first; event >= 0 && event < n && !causes.has(event); event = cause[event]) causes.add(event);
  }
  for (const { sent, to } of messages) {
    let request = cause[sent];
    while (request >= 0 && !arrivals.has(request) && viewer.codeOf(request) !== "Timer") request = cause[request];
    if (causes.has(sent) || causes.has(cause[sent]) || (sends.has(request) && who[request] === to)) sends.add(sent);
  }
  return sends;
}

/**
 * Returns whether a message is in flight during the story, and is no part of it.
 * @param {Trace} trace
 * @param {Message} message
 * @param {number} time
 */
export function isBackground(trace, message, time) {
  const { steps } = narration;
  if (steps.length === 0 || time < steps[0].at - LEAD_LATENCIES * trace.latency || time > steps[steps.length - 1].at) return false;
  if (known?.trace !== trace || known.steps !== steps) known = { trace, steps, sends: sendsOf(trace, steps) };
  return !known.sends.has(message.sent);
}
