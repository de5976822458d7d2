// The page's connection to `splitbrain play`. The static build replaces this file with
// book/playground/backend.js, which has the same interface.
//
//   request ──POST api──▶ lines of JSON: progress, progress, …, the response

/**
 * @typedef {object} RequestOptions
 * @property {AbortSignal} [signal] Cancels the work.
 * @property {(progress: {done: number, total: number}) => void} [onProgress]
 *
 * @typedef {object} Backend
 * @property {"server" | "wasm"} kind
 * @property {(request: {type: string, [field: string]: unknown}, options?: RequestOptions) => Promise<any>} request
 *   Resolves with the response. Rejects with the back end's message, or with the signal's reason.
 */

const UNREACHABLE = "the server does not respond: start `splitbrain play` again and open its address";

/** @returns {Backend} */
export function connect() {
  return { kind: "server", request };
}

/** @type {Backend["request"]} */
async function request(message, { signal, onProgress } = {}) {
  let response;
  try {
    const reply = await fetch("api", { method: "POST", body: JSON.stringify(message), signal });
    for await (const line of lines(reply)) {
      const value = JSON.parse(line);
      if (value.progress) onProgress?.(value.progress);
      else response = value;
    }
  } catch (cause) {
    signal?.throwIfAborted();
    throw new Error(UNREACHABLE, { cause });
  }
  signal?.throwIfAborted();
  if (!response) throw new Error(UNREACHABLE);
  if (response.error) throw new Error(response.error);
  return response;
}

/**
 * Yields the complete lines of a body as they arrive.
 * @param {Response} reply
 * @returns {AsyncGenerator<string>}
 */
async function* lines(reply) {
  if (!reply.body) return;
  const reader = reply.body.pipeThrough(new TextDecoderStream()).getReader();
  let partial = "";
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const parts = chunk.value.split("\n");
    parts[0] = partial + parts[0];
    partial = parts.pop() ?? "";
    yield* parts;
  }
}
