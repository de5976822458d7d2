// Runs the user's commands one after another, with progress, cancellation and error messages.
//
// `<html data-state>` is "busy" while a command is queued or running or the picture is loading, and "ready" otherwise.

import { assign, byId, fill, prose } from "./dom.js";

/** @typedef {{signal: AbortSignal, progress: (label: string, done?: number, total?: number) => void}} Task */

const NOTICE_MS = 8000;
/** Most commands end before their progress appears. Its animation would cost them a repaint in every frame. */
const PROGRESS_DELAY_MS = 400;

let queue = Promise.resolve();
let pending = 0, holds = 0;
let controller = new AbortController();
let noticeTimer = 0, progressTimer = 0;

/**
 * Announces a text to screen readers.
 * @param {string} text
 */
export function announce(text) {
  byId("live").textContent = text;
}

/**
 * Shows a message. An error stays until it is dismissed or the next command starts.
 * @param {string} text
 * @param {"info" | "error"} kind
 */
export function notify(text, kind = "info") {
  clearTimeout(noticeTimer);
  fill(byId("notice-text"), ...prose(text));
  assign(byId("notice"), { hidden: false, "data-kind": kind });
  announce(text);
  if (kind === "info") noticeTimer = setTimeout(dismiss, NOTICE_MS);
}

export function dismiss() {
  byId("notice").hidden = true;
}

/** @type {Task["progress"]} */
function progress(label, done, total) {
  byId("activity-label").textContent = label;
  assign(byId("progress"), { value: done, max: total });
}

/** @param {unknown} error */
export const messageOf = (error) => (error instanceof Error ? error.message : String(error));

/** Marks the page as busy until the returned function is called. */
export function hold() {
  holds++;
  document.documentElement.dataset.state = "busy";
  return () => {
    if (--holds === 0) document.documentElement.dataset.state = "ready";
  };
}

/**
 * Queues a command, so that it sees the result of every earlier one. The promise never rejects.
 * @param {string} label
 * @param {(task: Task) => Promise<unknown>} command
 * @param {{startsIfCancelled?: boolean}} options A command that holds the user's input must start, to store it.
 */
export function perform(label, command, { startsIfCancelled = false } = {}) {
  const { signal } = controller;
  if (pending++ === 0) progressTimer = setTimeout(() => (byId("activity").hidden = false), PROGRESS_DELAY_MS);
  const release = hold();
  queue = queue.then(async () => {
    try {
      if (!startsIfCancelled) signal.throwIfAborted();
      dismiss();
      progress(label);
      await command({ signal, progress });
    } catch (error) {
      if (signal.aborted) notify("Cancelled.");
      else notify(messageOf(error), "error");
    }
    if (--pending === 0) {
      clearTimeout(progressTimer);
      byId("activity").hidden = true;
    }
    release();
  });
  return queue;
}

/** Cancels the running command and the queued ones. Returns whether there were any. */
export function cancel() {
  controller.abort();
  controller = new AbortController();
  return pending > 0;
}

byId("cancel").addEventListener("click", cancel);
byId("dismiss").addEventListener("click", dismiss);
