// The Web Worker that runs the simulator, so that the page stays responsive.
//
//   {module, request} ──▶ {progress}, {progress}, … ──▶ {response} │ {trap}

import { instantiate } from "./module.js";

const PROGRESS_INTERVAL_MS = 50;

/** @type {((request: string) => string) | undefined} */
let respond;
let reportedAt = -Infinity;

/** @param {{done: number, total: number}} progress */
function report(progress) {
  if (performance.now() - reportedAt < PROGRESS_INTERVAL_MS) return;
  reportedAt = performance.now();
  postMessage({ progress });
}

/** @param {MessageEvent<{module: WebAssembly.Module, request: string}>} event */
onmessage = async ({ data }) => {
  try {
    respond ??= await instantiate(data.module, report);
    reportedAt = -Infinity;
    postMessage({ response: respond(data.request) });
  } catch (error) {
    postMessage({ trap: error instanceof Error ? error.message : String(error) });
  }
};
