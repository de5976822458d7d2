// Encodes a run in a URL fragment, which browsers do not send to a server.
//
//   #v=1&scenario=NAME&seed=7&t=NANOSECONDS&event=ID&step=NUMBER&view=TAB&key=FIELD=VALUE&near=NANOSECONDS&hash=PREFIX&text=DEFLATE_BASE64URL
//
// Without `text`, NAME is a shipped scenario. `key` is followed from the time `near`. Events and steps can
// share the time `t`, so `event` and `step` choose among them. Only `scenario` is required.

/** @import { Draft } from "./types.js" */

/** @typedef {{key: string, near: number}} Key */
/** @typedef {{time?: number, event?: number, step?: number, view?: string, followed?: Key | null}} Position */
/** @typedef {{name: string, seed: string, text: string | null, hash: string} & Position} Link */

/** A short link can inflate to any size, so decoding stops here. */
export const TEXT_BYTES_MAX = 1 << 20;
const HASH_DIGITS = 12;
const FORMAT = "1";

/** @param {string} text */
async function compress(text) {
  const stream = new Blob([text]).stream().pipeThrough(new CompressionStream("deflate"));
  const bytes = new Uint8Array(await new Response(stream).arrayBuffer());
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join("")).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
}

/** @param {string} encoded */
async function decompress(encoded) {
  const bytes = Uint8Array.from(atob(encoded.replaceAll("-", "+").replaceAll("_", "/")), (letter) => letter.charCodeAt(0));
  const reader = new Blob([bytes]).stream().pipeThrough(new DecompressionStream("deflate")).getReader();
  const chunks = [];
  for (let size = 0; ; ) {
    const { done, value } = await reader.read();
    if (done) return new Blob(chunks).text();
    size += value.length;
    if (size > TEXT_BYTES_MAX) throw new RangeError("The scenario in this link is larger than 1 MiB.");
    chunks.push(value);
  }
}

/**
 * Returns a seed in canonical form, or throws if the text is none.
 * @param {string} text
 */
export function parseSeed(text) {
  if (/^\d{1,20}$/.test(text) && BigInt(text) < 2n ** 64n) return String(BigInt(text));
  throw new Error(`The seed "${text.slice(0, 40)}" is not a whole number from 0 to ${2n ** 64n - 1n}.`);
}

/**
 * @param {Draft} draft
 * @param {string | undefined} hash
 * @param {Position} position
 */
export async function encodeFragment({ name, text, seed, shipped }, hash, { time, event, step, view, followed } = {}) {
  const fields = new URLSearchParams({ v: FORMAT, scenario: name, seed });
  if (time !== undefined) fields.set("t", String(Math.round(time)));
  for (const [field, value] of Object.entries({ event, step, view })) if (value) fields.set(field, String(value));
  if (followed) {
    fields.set("key", followed.key);
    fields.set("near", String(followed.near));
  }
  if (hash) fields.set("hash", hash.slice(0, HASH_DIGITS));
  if (!shipped) fields.set("text", await compress(text));
  return `#${String(fields).replaceAll("%2F", "/")}`;
}

/**
 * Decodes the fragment of a URL, or of a command that quotes one. Returns null if it names no scenario.
 * @param {string} url
 * @returns {Promise<Link | null>}
 */
export async function decodeFragment(url) {
  const fields = new URLSearchParams(url.slice(url.indexOf("#") + 1).trim().replace(/"$/, "")), name = fields.get("scenario"), encoded = fields.get("text");
  if ((fields.get("v") ?? FORMAT) !== FORMAT) throw new Error("This link has a newer format. Open it with a newer splitbrain.");
  if (!name) return null;
  const text = encoded === null ? null : await decompress(encoded).catch((error) => {
    throw error instanceof RangeError ? error : new Error("The scenario in this link is damaged. Check that the whole link was copied.");
  });
  const [time, event, step] = ["t", "event", "step"].map((field) => Number(fields.get(field) ?? NaN)).map((number) => (Number.isFinite(number) ? number : undefined));
  const view = fields.get("view") ?? undefined, key = fields.get("key"), near = Number(fields.get("near"));
  const followed = key ? { key, near: Number.isSafeInteger(near) && near > 0 ? near : 0 } : null;
  return { name, text, seed: parseSeed(fields.get("seed") ?? "1"), time, event, step, view, followed, hash: fields.get("hash") ?? "" };
}
