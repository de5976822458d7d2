// Maps simulated time to a place on the timeline, piecewise linearly.
//
//   time      |·story·|······ requests ······|··················· idle ···················|
//   timeline  |····· story ·····|············ requests ············|▒▒|
//
// A period is idle if it has no client event, no start or end of a fault, and no step of the story.

/** @import { Trace } from "./trace.js" */
/** @import { Step } from "./types.js" */

/** @typedef {{since: number, until: number}} Period */

/** A period is folded only if it lasts this share of the run, and this many message latencies. */
const IDLE_SHARE_MIN = 0.15, IDLE_LATENCIES_MIN = 40;
/** Shares of the timeline. */
const FOLD_SHARE = 0.08, STORY_SHARE_MIN = 0.45;

/**
 * @param {Period} period
 * @param {number} time
 */
export const contains = ({ since, until }, time) => since <= time && time <= until;

/**
 * @param {Trace} trace
 * @param {Step[]} steps
 * @param {number} end
 * @returns {Period[]}
 */
function idlePeriods({ run, nodes, latency }, steps, end) {
  const { overview: { counts, slices, until }, background: { down, paused, cuts } } = run.page;
  const ofClients = counts.slice(nodes).flatMap((row) => row.flatMap((count, slice) => (count ? [((slice + 0.5) * until) / slices] : [])));
  if (ofClients.length === 0) return [];
  const ofFaults = [...down, ...paused, ...cuts].flatMap((span) => [span.since, span.until ?? 0]);
  const moments = [0, ...ofClients, ...ofFaults, ...steps.map(({ at }) => at), end].filter((time) => time <= end).sort((a, b) => a - b);
  const gaps = moments.slice(1).map((time, index) => ({ since: moments[index], until: time }))
    .filter((gap) => gap.until - gap.since > Math.max(IDLE_SHARE_MIN * end, IDLE_LATENCIES_MIN * latency));
  // The consequences of a request or a fault follow it, so each gap keeps its start.
  const busy = gaps.reduce((rest, gap) => rest - (gap.until - gap.since), end), margin = Math.max(5 * latency, busy / 8, until / slices);
  return gaps.map((gap) => ({ since: gap.since + margin, until: gap.until === end ? end : gap.until - margin / 3 }))
    .filter((fold) => fold.until - fold.since > IDLE_SHARE_MIN * end);
}

/**
 * @param {number[]} from Ascending.
 * @param {number[]} to
 * @param {number} value
 */
function interpolate(from, to, value) {
  const next = from.findIndex((knot) => knot > value);
  if (next <= 0) return to[next === 0 ? 0 : to.length - 1];
  return to[next - 1] + ((value - from[next - 1]) / (from[next] - from[next - 1])) * (to[next] - to[next - 1]);
}

export class Timescale {
  /**
   * @param {Trace} trace
   * @param {Step[]} steps
   */
  constructor(trace, steps) {
    const first = steps[0]?.at ?? 0, last = steps.at(-1)?.at ?? 0, padding = Math.max(trace.latency, (last - first) / 10);
    const end = Math.max(1, trace.run.page.overview.until, last);
    const story = steps.length > 0 ? [{ since: Math.max(0, first - padding), until: Math.min(end, last + padding) }] : [];
    this.folds = idlePeriods(trace, steps, end);
    this.times = [...new Set([0, end, ...[...story, ...this.folds].flatMap(({ since, until }) => [since, until])])].sort((a, b) => a - b);
    const parts = this.times.slice(1).map((until, index) => {
      const length = until - this.times[index], middle = until - length / 2;
      return { length, fold: this.folds.find((fold) => contains(fold, middle)), isTold: story.some((period) => contains(period, middle)) };
    });
    const lengthOf = (/** @type {boolean} */ isTold) => parts.reduce((sum, part) => sum + (!part.fold && part.isTold === isTold ? part.length : 0), 0);
    const told = lengthOf(true), untold = lengthOf(false), open = 1 - FOLD_SHARE * this.folds.length;
    const storyShare = told && Math.max(STORY_SHARE_MIN, told / (told + untold));
    this.places = [0];
    for (const { length, fold, isTold } of parts) {
      const density = fold ? FOLD_SHARE / (fold.until - fold.since) : open * (isTold ? storyShare / told : (1 - storyShare) / untold);
      this.places.push(this.places[this.places.length - 1] + length * density);
    }
  }

  /**
   * Returns a place from 0 to 1.
   * @param {number} time
   */
  placeOf(time) {
    return interpolate(this.times, this.places, time);
  }

  /** @param {number} place */
  timeAt(place) {
    return interpolate(this.places, this.times, place);
  }
}
