// Draws a scenario's text as numbered lines, with its syntax in colour and its problems underlined.
//
// The lines have exactly the characters of the text, so that they lie under those of the text area.

import { html } from "./dom.js";

/** @import { Diagnostic } from "./types.js" */

/** @typedef {{start: number, end: number, kind: string}} Token */

/** Beyond this offset the text stays plain, which bounds the time of a keystroke. */
const HIGHLIGHTED_MAX = 100_000;
/** An unfinished string or comment lasts to the end. */
const RON = new RegExp([
  /(?<comment>\/\/.*|\/\*[^]*?(?:\*\/|$))/,
  /(?<string>r(?<hashes>#*)"[^]*?(?:"\k<hashes>|$)|"(?:\\[^]|[^"\\])*"?)/,
  /(?<number>-?\b\d[\w.]*|\b(?:true|false)\b)/,
  /(?<field>\b[a-z_]\w*(?=\s*:))/,
  /(?<variant>\b[A-Z]\w*)/,
].map(({ source }) => source).join("|"), "g");
/** Within a string: SQL's keywords as they are usually written, and references to fields. */
const EMBEDDED = /(?<keyword>\b[A-Z]{2,}\b)|(?<reference>\$\w+)/g;
const SQL = /\b(?:SELECT|INSERT|UPDATE|DELETE|CREATE|ALTER|LOCK|SET)\b|\$\w/;

/**
 * @param {string} text
 * @param {RegExp} pattern Its first named group that matches is the kind of a token.
 * @param {number} offset
 * @returns {Token[]}
 */
const scan = (text, pattern, offset) => [...text.matchAll(pattern)].map(({ 0: token, index, groups = {} }) => (
  { start: offset + index, end: offset + index + token.length, kind: Object.keys(groups).find((name) => groups[name]) ?? "" }
));

/**
 * Returns the kind of each character, where it has one.
 * @param {string} text
 */
function kindsOf(text) {
  /** @type {string[]} */
  const kinds = Array(Math.min(text.length, HIGHLIGHTED_MAX));
  for (const { start, end, kind } of scan(text.slice(0, HIGHLIGHTED_MAX), RON, 0)) {
    kinds.fill(kind, start, end);
    if (kind !== "string" || !SQL.test(text.slice(start, end))) continue;
    for (const inner of scan(text.slice(start, end), EMBEDDED, start)) kinds.fill(inner.kind, inner.start, inner.end);
  }
  return kinds;
}

/**
 * Returns an element per line. Each ends with its line break.
 * @param {string} source
 * @param {Diagnostic[]} diagnostics
 */
export function highlight(source, diagnostics) {
  const text = `${source}\n`, kinds = kindsOf(source);
  /** @type {string[]} */
  const severities = Array(diagnostics.length && text.length);
  for (const { start, end, severity } of diagnostics) severities.fill(severity, start.offset, Math.max(end.offset, start.offset + 1));
  const lines = [html("span", { class: "line", "data-line": 1 })];
  for (let start = 0, end = 1; start < text.length; end++) {
    const kind = kinds[start], severity = severities[start], endsLine = text[end - 1] === "\n", line = lines[lines.length - 1];
    if (!endsLine && kinds[end] === kind && severities[end] === severity) continue;
    const part = kind ? html("span", { class: kind }, text.slice(start, end)) : text.slice(start, end);
    line.append(severity ? html("mark", { class: severity }, part) : part);
    if (severity) line.dataset.severity = severity;
    if (endsLine && end < text.length) lines.push(html("span", { class: "line", "data-line": lines.length + 1 }));
    start = end;
  }
  return lines;
}
