// Chooses the place and size of each box of the cluster view.
//
// The default is a ring, or two columns on a phone. `addLayout` puts another layout before it.

import { areApart, ring } from "./geometry.js";

/** @import { Box, Size } from "./geometry.js" */
/** @import { Trace } from "./trace.js" */

/**
 * @typedef {object} Placement
 * @property {Box[]} boxes One per node, then one for all clients if there are any.
 * @property {Size} size The size of the drawing. The view scrolls if it is larger than the area.
 * @property {SVGElement} [backdrop] Drawn behind the links and boxes.
 */

/** @typedef {(index: number, width: number) => number} Measure Returns the height that a box needs at a width. */
/** @typedef {(trace: Trace, area: Size, measure: Measure) => Placement | null} Layout Returns null to leave a run to the next layout. */

const MARGIN = 8;
const NARROW_WIDTH = 560;
/** The least distance between two cards, which leaves room for a link. */
const GAP = 44;
/** With more boxes, cards shrink to a name and a role. */
const DETAILED_BOXES_MAX = 14;
const SMALL = { width: 96, height: 36 };

/** @type {Layout[]} */
const layouts = [];

/** @param {Layout} layout */
export function addLayout(layout) {
  layouts.unshift(layout);
}

/**
 * @param {Trace} trace
 * @param {Size} area
 * @param {Measure} measure
 * @returns {Placement}
 */
export function place(trace, area, measure) {
  for (const layout of layouts) {
    const placement = layout(trace, area, measure);
    if (placement) return placement;
  }
  const nodes = Array.from({ length: trace.nodes }, (_, node) => node);
  const order = trace.endpoints.length > trace.nodes ? [trace.nodes, ...nodes] : nodes;
  const sizesAt = (/** @type {number} */ width) => order.map((index) => ({ width, height: measure(index, width) }));
  let placement;
  if (order.length > DETAILED_BOXES_MAX) placement = inRows(order.map(() => SMALL), area, Math.floor(area.width / (SMALL.width + 24)), 24);
  else if (area.width >= NARROW_WIDTH) placement = inRing(order.length, area, sizesAt);
  else if (order.length <= 2) placement = inRows(sizesAt(Math.min(320, area.width - 2 * MARGIN)), area, 1, 2 * GAP);
  else placement = inRows(sizesAt(Math.floor(area.width / 2 - MARGIN - 16)), area, 2, GAP);
  const { boxes, size } = placement;
  return { boxes: order.map((_, index) => boxes[order.indexOf(index)]), size };
}

/**
 * Finds the widest cards and the roundest ring that fit. If none does, the drawing grows downwards.
 * @param {number} count
 * @param {Size} area
 * @param {(width: number) => Size[]} sizesAt
 * @returns {Placement}
 */
function inRing(count, area, sizesAt) {
  const widths = [...(count <= 2 ? [340] : []), 250, 220, 190].filter((width) => 2 * (width + MARGIN) + GAP <= area.width);
  const choices = widths.map(sizesAt);
  for (let height = area.height; ; height += 20) {
    for (const sizes of choices) {
      for (const squareness of [2, 3, 6]) {
        const size = { width: area.width, height }, boxes = ring(sizes, size, MARGIN, squareness);
        const fits = sizes.every((box) => box.height + 2 * MARGIN <= height);
        if (fits && boxes.every((a, i) => boxes.every((b, j) => i >= j || areApart(a, b, GAP)))) return { boxes, size };
      }
    }
  }
}

/**
 * Fills rows from edge to edge. If the boxes do not divide evenly, the first row is the shorter one.
 * @param {Size[]} sizes
 * @param {Size} area
 * @param {number} columns
 * @param {number} gap
 * @returns {Placement}
 */
function inRows(sizes, area, columns, gap) {
  const boxes = [];
  let top = MARGIN;
  for (let start = 0, length = sizes.length % columns || columns; start < sizes.length; start += length, length = columns) {
    const row = sizes.slice(start, start + length), height = Math.max(...row.map((size) => size.height));
    const pitch = columns > 1 ? (area.width - 2 * MARGIN - row[0].width) / (columns - 1) : 0;
    boxes.push(...row.map((size, column) => ({ ...size, x: area.width / 2 + pitch * (column - (length - 1) / 2), y: top + height / 2 })));
    top += height + gap;
  }
  return { boxes, size: { width: area.width, height: top - gap + MARGIN } };
}
