// The timeline: the story's numbered steps, the faults over a histogram of events, and the playhead.
//
// Its coordinates are pixels at the base font size, so it grows with the page's text.

import { assign, byId, pageScale, seconds, svg } from "./dom.js";
import { narration } from "./narration.js";
import { player } from "./player.js";
import { Timescale, contains } from "./timescale.js";

/** @import { Trace } from "./trace.js" */

/** @typedef {{left: number, right: number}} Extent */

const DISC = 20, BAND = 30, BAR = 14, AXIS = 15;
const COLUMN = 3, TICK_DISTANCE = 64, LETTER_WIDTH = 6.6;
/** A shorter doubt is part of every commit. */
const DOUBT_WIDTH_MIN = 60;
const SPAN_WORDS = /** @type {const} */ ([["down", "down"], ["paused", "paused"], ["cuts", "partition"], ["doubts", "in doubt"]]);

const timeline = byId("timeline"), root = byId("periods", SVGSVGElement), scrub = byId("scrub", HTMLInputElement);
/** @type {Timescale | null} */
let scale = null;
let width = 0, frame = 0;

/** @param {number} time */
const xOf = (time) => (scale?.placeOf(time) ?? 0) * width;
/** @param {number} x */
const timeAt = (x) => scale?.timeAt(x / width) ?? 0;
/** @param {number} time */
const isFolded = (time) => scale?.folds.some((fold) => contains(fold, time));

/**
 * Adds an extent to a row, unless it would touch another. Returns whether it did.
 * @param {Extent[]} row
 * @param {Extent} extent
 */
function claim(row, extent) {
  const isFree = row.every(({ left, right }) => right <= extent.left || extent.right <= left);
  if (isFree) row.push(extent);
  return isFree;
}

/** @param {Trace} trace */
function drawHistogram({ run, events, viewer }) {
  const { counts, slices, until } = run.page.overview;
  /** @type {(from: number, to: number) => number} A long run has only the counts of its slices. */
  const count = (from, to) => {
    if (events.n === run.page.about.total) return viewer.lastAt(to) - viewer.lastAt(from);
    return (counts.reduce((sum, row) => sum + (row[Math.floor((from * slices) / until)] ?? 0), 0) * (to - from) * slices) / until;
  };
  const columns = Array.from({ length: Math.floor(width / COLUMN) }, (_, index) => {
    const from = timeAt(index * COLUMN), to = timeAt((index + 1) * COLUMN);
    return isFolded(from) || isFolded(to) ? 0 : Math.sqrt(count(from, to));
  });
  const most = Math.max(2, ...columns);
  return svg("path", { class: "events", d: columns.map((value, index) => (value ? `M${index * COLUMN + 1.5} ${BAND}v${(-(BAND - 4) * value / most).toFixed(1)}` : "")).join("") });
}

/**
 * Returns the periods to name. Nodes that share a condition for the same period share a bar.
 * @param {Trace} trace
 */
function barsOf(trace) {
  /** @type {(Extent & {kind: string, word: string, names: Set<string>})[]} */
  const bars = [];
  for (const [kind, word] of SPAN_WORDS) {
    for (const { node, since, until } of trace.run.page.background[kind]) {
      const left = xOf(since), right = Math.max(left + 2, xOf(until ?? Infinity));
      if (kind === "doubts" && right - left < DOUBT_WIDTH_MIN) continue;
      let bar = bars.find((other) => other.kind === kind && Math.abs(other.left - left) + Math.abs(other.right - right) < 12);
      if (!bar) bars.push(bar = { kind, word, left, right, names: new Set() });
      if (kind !== "cuts") bar.names.add(trace.name(node));
    }
  }
  const tail = xOf(trace.run.faults_until);
  return tail < width - 2 ? [...bars, { kind: "tail", word: "quiet tail", left: tail, right: width, names: new Set() }] : bars;
}

/**
 * Shades each period, and names it in one of two rows if there is room.
 * @param {Trace} trace
 */
function drawBars(trace) {
  /** @type {Extent[][]} */
  const rows = [[], []];
  const washes = [], bars = [];
  for (const bar of barsOf(trace)) {
    const { kind, word, left, right, names } = bar, row = rows.findIndex((taken) => claim(taken, bar)), y = 1 + row * BAR;
    if (kind !== "doubts") washes.push(svg("rect", { class: `wash ${kind}`, x: left, width: right - left, height: BAND }));
    if (row < 0) continue;
    const label = [`${[...names].join(", ")} ${word}`.trim(), word].find((text) => text.length * LETTER_WIDTH + 4 < right - left);
    if (!label && kind === "tail") continue;
    const shape = svg("rect", { x: left, y, width: right - left, height: BAR - 1, rx: 2 });
    bars.push(svg("g", { class: `period ${kind}` }, shape, label && svg("text", { x: (left + right) / 2, y: y + BAR / 2 - 0.5 }, label)));
  }
  return [...washes, ...bars];
}

/** Labels the folds with their lengths, and then round times where there is room. */
function drawAxis() {
  /** @type {Extent[]} */
  const taken = [];
  /** @type {(x: number, text: string, isTick: boolean) => SVGElement[]} */
  const label = (x, text, isTick) => {
    const half = (text.length * LETTER_WIDTH) / 2, middle = Math.max(half, Math.min(width - half, x));
    if (!claim(taken, { left: middle - half - 5, right: middle + half + 5 })) return [];
    return [svg("path", { class: "tick", d: isTick && `M${x} ${BAND}v3` }), svg("text", { x: middle, y: BAND + AXIS / 2 + 2 }, text)];
  };
  const parts = (scale?.folds ?? []).flatMap(({ since, until }) => {
    const length = until - since, text = length < 1e9 ? `${Number((length / 1e6).toPrecision(2))} ms` : seconds(length, length < 1e10 ? 1 : 0);
    return label((xOf(since) + xOf(until)) / 2, `${text} folded`, false);
  });
  for (let x = 0; x + TICK_DISTANCE / 4 <= width; x += TICK_DISTANCE / 4) {
    const span = Math.max(1e3, 4 * (timeAt(x + TICK_DISTANCE / 4) - timeAt(x))), power = 10 ** Math.floor(Math.log10(span));
    const step = power * ([1, 2, 5].find((factor) => factor * power >= span) ?? 10), time = Math.ceil(timeAt(x) / step) * step;
    if (!isFolded(time) && time <= timeAt(width)) parts.push(...label(xOf(time), `${time / 1e9} s`, true));
  }
  return parts;
}

/** Draws a disc per step, moved aside as far as its neighbours need. Too many steps get only their marks. */
function drawSteps() {
  const { steps } = narration, pitch = DISC + 3, y = -DISC / 2 - 5, hasDiscs = steps.length * pitch <= width;
  const xs = steps.map(({ at }) => xOf(at));
  for (let index = 0; index < xs.length; index++) xs[index] = Math.max(xs[index], (xs[index - 1] ?? -pitch / 2) + pitch);
  for (let index = xs.length - 1; index >= 0; index--) xs[index] = Math.min(xs[index], (xs[index + 1] ?? width + pitch / 2) - pitch);
  return steps.map((step, index) => svg(
    "g",
    { class: `told ${narration.classOf(index)}`, click: () => narration.go(index) },
    svg("title", {}, step.text),
    svg("path", { d: hasDiscs ? `M${xs[index]} ${y + DISC / 2}L${xOf(step.at)} 0` : `M${xOf(step.at)} ${y}V0` }),
    hasDiscs && svg("circle", { cx: xs[index], cy: y, r: DISC / 2 - 1 }),
    hasDiscs && svg("text", { x: xs[index], y }, narration.markOf(index)),
  ));
}

function showCursor() {
  const place = scale?.placeOf(player.cursor.time) ?? 0;
  byId("playhead").style.left = `${100 * place}%`;
  scrub.valueAsNumber = Number(scrub.max) * place;
  scrub.setAttribute("aria-valuetext", seconds(player.cursor.time, 4));
  root.querySelectorAll(".told").forEach((disc, index) => disc.classList.toggle("current", index === narration.index));
}

/** Makes room for the steps. It does not wait for `draw`, because the view above gets the remaining height. */
function resize() {
  const top = narration.steps.length > 0 ? DISC + 7 : 0;
  if (player.trace && width) assign(root, { viewBox: `0 ${-top} ${width} ${top + BAND + AXIS}` });
}

function draw() {
  const { trace } = player;
  if (!trace || !width) return;
  scale = new Timescale(trace, narration.steps);
  resize();
  const folds = scale.folds.map(({ since, until }) => svg("path", { class: "fold", d: `M${xOf(since)} ${BAND / 2}H${xOf(until)}` }));
  root.replaceChildren(svg("rect", { class: "band", width, height: BAND, rx: 3 }), ...folds, drawHistogram(trace), ...drawBars(trace), ...drawAxis(), ...drawSteps());
  showCursor();
}

function drawSoon() {
  cancelAnimationFrame(frame);
  frame = requestAnimationFrame(draw);
}

player.loaded.listen(drawSoon);
narration.loaded.listen(resize);
narration.loaded.listen(drawSoon);
narration.moved.listen(showCursor);
new ResizeObserver(() => {
  const before = width;
  width = timeline.clientWidth / pageScale();
  if (width !== before) drawSoon();
}).observe(timeline);
scrub.addEventListener("input", () => player.seek(Math.round(scale?.timeAt(scrub.valueAsNumber / Number(scrub.max)) ?? 0)));
