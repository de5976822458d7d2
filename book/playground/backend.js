// The page's connection to the WebAssembly module. It replaces src/teaching/playground/page/backend.js in the
// static build.
//
//   request ──▶ an idle worker, or a new one ──response──▶ idle again
//                                            └─trap or cancel──▶ terminated
//
// WebAssembly cannot be interrupted, and a panic leaves its memory inconsistent. Requests carry all
// their state, so replacing a worker loses nothing.

/** The number of requests that run at the same time. Others wait. */
const WORKERS_MAX = 4;

/**
 * @typedef {object} RequestOptions
 * @property {AbortSignal} [signal] Cancels the work.
 * @property {(progress: {done: number, total: number}) => void} [onProgress]
 */

/** @type {Worker[]} */
const idle = [];
/** @type {Set<Promise<string>>} */
const running = new Set();
/** @type {Promise<WebAssembly.Module> | undefined} */
let compiled;

export function connect() {
  return { kind: "wasm", request };
}

/**
 * @param {object} message
 * @param {RequestOptions} [options]
 * @returns {Promise<any>}
 */
async function request(message, options = {}) {
  const module = await (compiled ??= compile());
  while (running.size >= WORKERS_MAX) await Promise.race(running).catch(() => {});
  options.signal?.throwIfAborted();
  const call = callWorker(module, JSON.stringify(message), options).finally(() => running.delete(call));
  running.add(call);
  const response = JSON.parse(await call);
  if (response.error) throw new Error(response.error);
  return response;
}

async function compile() {
  try {
    // Unlike `compileStreaming`, this works whatever media type the web server reports.
    const reply = await fetch(new URL("splitbrain.wasm", import.meta.url));
    return await WebAssembly.compile(await reply.arrayBuffer());
  } catch (cause) {
    compiled = undefined;
    throw new Error(`failed to load splitbrain.wasm: ${cause}`, { cause });
  }
}

/**
 * @param {WebAssembly.Module} module
 * @param {string} request
 * @param {RequestOptions} options
 * @returns {Promise<string>}
 */
function callWorker(module, request, { signal, onProgress }) {
  const worker = idle.pop() ?? new Worker(new URL("worker.js", import.meta.url), { type: "module" });
  return new Promise((resolve, reject) => {
    const cancel = () => discard(signal?.reason);
    const detach = () => {
      signal?.removeEventListener("abort", cancel);
      worker.onmessage = worker.onerror = null;
    };
    /** @param {unknown} reason */
    const discard = (reason) => {
      detach();
      worker.terminate();
      reject(reason);
    };
    signal?.addEventListener("abort", cancel);
    worker.onerror = (event) => discard(new Error(event.message || "failed to start worker.js"));
    worker.onmessage = ({ data }) => {
      if (data.progress) return onProgress?.(data.progress);
      if (data.trap) return discard(new Error(data.trap));
      detach();
      idle.push(worker);
      resolve(data.response);
    };
    worker.postMessage({ module, request });
  });
}
