// Draws a node's card as HTML. It mirrors `Card` in src/engine/api/card.rs.

import { html } from "./dom.js";

/**
 * @typedef {"plain" | "muted" | "active" | "good" | "warning" | "bad" | {series: number}} Tone
 * @typedef {{text: string, tone: Tone}} Badge
 * @typedef {{label: string, value: number, max: number, is_countdown: boolean, tone: Tone}} Gauge
 * @typedef {{text: string, caption: string, tone: Tone, is_tentative: boolean}} Cell
 * @typedef {{label: string, omitted: number, cells: Cell[], wraps: boolean}} Strip
 * @typedef {{role: Badge | null, badges: Badge[], gauge: Gauge | null, strips: Strip[], fields: [string, string][]}} Card
 */

/**
 * @typedef {object} Heading What the trace knows about a node.
 * @property {string} name
 * @property {string} role Its role in the topology; empty for the clients.
 * @property {string} status `up`, `down`, `paused` or `in-doubt`.
 */

const SERIES = 5;
const BADGES_MAX = 4;
/** These follow card.css. */
const PADDING = 16, TEXT_LETTER = 7.25, CAPTION_LETTER = 6.65, CELL_EXTRA = 11;
/** A narrower card has only its name and role. */
const DETAILED_WIDTH_MIN = 120;

/** @param {Tone} tone */
const toneClass = (tone) => (typeof tone === "string" ? `tone-${tone}` : `tone-series${tone.series % SERIES}`);

/**
 * @param {Badge} badge
 * @param {string} kind
 */
const drawBadge = ({ text, tone }, kind = "badge") => html("span", { class: `${kind} ${toneClass(tone)}` }, text);

/**
 * @param {Cell} cell
 * @param {boolean} isSubject
 */
const drawCell = ({ text, caption, tone, is_tentative }, isSubject) => html(
  "span",
  { class: `cell ${toneClass(tone)} ${is_tentative ? "tentative" : ""} ${isSubject ? "subject" : ""}`, title: `${caption} ${text}`.trim() },
  html("small", {}, caption),
  html("b", {}, text),
);

/**
 * Returns the position of the first subject that a cell names, or else the number of subjects.
 * @param {Cell} cell
 * @param {string[]} subjects
 */
function rankOf({ caption, text }, subjects) {
  const words = ` ${caption} ${text} `.replaceAll("=", " ");
  const rank = subjects.findIndex((subject) => words.includes(` ${subject} `));
  // The entries of a log are captioned by their position, and must stay in order.
  return rank < 0 || /^\d/.test(caption) ? subjects.length : rank;
}

/**
 * Draws the story's subjects and then the last cells, as many as fit, and counts the others.
 * @param {Strip} strip
 * @param {number} width
 * @param {string[]} subjects
 */
function drawStrip({ label, omitted, cells, wraps }, width, subjects) {
  const byRank = (/** @type {Cell} */ a, /** @type {Cell} */ b) => rankOf(a, subjects) - rankOf(b, subjects);
  const fitting = new Set();
  let left = width - PADDING;
  for (const cell of [...cells].reverse().sort(byRank)) {
    left -= Math.max(cell.text.length * TEXT_LETTER, cell.caption.length * CAPTION_LETTER) + CELL_EXTRA;
    if (left >= 0 || fitting.size === 0) fitting.add(cell);
  }

  const shown = wraps ? cells : cells.filter((cell) => fitting.has(cell)).sort(byRank);
  const drawn = shown.map((cell) => drawCell(cell, rankOf(cell, subjects) < subjects.length));
  const hidden = omitted + cells.length - shown.length;
  return html(
    "div",
    { class: "strip" },
    html("div", { class: "label" }, html("span", { title: label }, label), hidden > 0 && html("span", {}, `+${hidden}`)),
    html("div", { class: "cells" }, ...drawn, cells.length === 0 && html("i", {}, "none")),
  );
}

/** @param {Gauge} gauge */
const drawGauge = ({ label, tone }) => html(
  "div",
  { class: `gauge ${toneClass(tone)}` },
  html("span", {}, label),
  html("span", { class: "track" }, html("span")),
  html("b"),
);

/**
 * Sets the gauge of a drawn card. A countdown moves between events.
 * @param {Element} element
 * @param {Card | undefined} card
 * @param {number} time
 */
export function updateGauge(element, card, time) {
  const bar = element.querySelector(".gauge .track span"), number = element.querySelector(".gauge b");
  if (!card?.gauge || !(bar instanceof HTMLElement) || !number) return;
  const { value, max, is_countdown } = card.gauge, level = is_countdown ? Math.max(0, value - time) : value;
  bar.style.width = `${Math.min(100, (100 * level) / (max || 1)).toFixed(1)}%`;
  number.textContent = is_countdown ? `in ${Math.ceil(level / 1e6)} ms` : level.toLocaleString("en");
}

/**
 * Returns the role that a node shows. A node that is down has none.
 * @param {Heading} heading
 * @param {Card | undefined} card
 * @returns {Badge | null}
 */
export function roleOf({ status }, card) {
  if (status === "down") return { text: "crashed", tone: "bad" };
  if (card?.role) return card.role;
  return status === "up" ? null : { text: status.replace("-", " "), tone: "warning" };
}

/**
 * @param {Heading} heading
 * @param {Card | undefined} card
 * @param {number} width
 * @param {string[]} subjects What the story is about, such as `t15`, the most important first.
 */
export function drawCard(heading, card, width, subjects = []) {
  const { name, status } = heading, role = roleOf(heading, card);
  const hasKind = !name.startsWith(heading.role) && (!card?.role || status === "down") && heading.role !== role?.text;
  const label = html("b", { title: name }, name);
  const head = html("div", { class: "head" }, label, hasKind && html("span", { class: "kind" }, heading.role), role && drawBadge(role, "role"));
  if (!card || width < DETAILED_WIDTH_MIN) return html("div", { class: `face ${card ? "small" : ""}` }, head);
  /** @type {Badge[]} */
  const badges = status === "paused" && card.role ? [{ text: "paused", tone: "warning" }, ...card.badges] : card.badges;
  return html(
    "div",
    { class: "face" },
    head,
    badges.length > 0 && html("div", { class: "badges" }, ...badges.slice(0, BADGES_MAX).map((badge) => drawBadge(badge))),
    // A crash cancels the timers of a node.
    card.gauge && !(status === "down" && card.gauge.is_countdown) && drawGauge(card.gauge),
    ...card.strips.map((strip) => drawStrip(strip, width, subjects)),
    ...card.fields.map(([field, value]) => html("div", { class: "field", title: `${field}: ${value}` }, html("span", {}, field), html("b", {}, value))),
  );
}
