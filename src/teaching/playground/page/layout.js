// Chooses the place and size of each box of the cluster view.
//
// The default is a ring or a star in three columns, and two columns on a phone. It is laid out for a
// laptop, and then scaled to its area.
// `addLayout` puts another layout before it.

/** @import { Box, Point, Size } from "./geometry.js" */
/** @import { Trace } from "./trace.js" */

/**
 * @typedef {object} Placement
 * @property {Box[]} boxes One per node, then one for all clients if there are any.
 * @property {Size} size The size of the drawing.
 * @property {number} [scale] Its magnification. The view scrolls if the result is higher than the area.
 * @property {(from: number, to: number) => Point[] | undefined} [wire] The way of messages between two boxes, instead of their link.
 * @property {SVGElement} [backdrop] Drawn behind the links and boxes.
 */

/** @typedef {(index: number, width: number) => number} Measure Returns the height that a box needs at a width. */
/** @typedef {(trace: Trace, area: Size, measure: Measure) => Placement | null} Layout Returns null to leave a run to the next layout. */

const MARGIN = 8;
const NARROW_WIDTH = 620;
/** The widths that two and three columns are laid out for, and the least scale at which their text can be read. */
const NATURAL_WIDTH = { two: 620, three: 820 }, SCALE_MIN = 0.91;
/** The least distances between two cards, which leave room for a link and its messages. */
const GAP = 44, COLUMN_GAP = 96;
const CARD_WIDTH_MAX = 260, PAIR_WIDTH_MAX = 360;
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
  const all = trace.endpoints.length > trace.nodes ? [trace.nodes, ...nodes] : nodes;
  const hub = area.width >= NARROW_WIDTH ? hubOf(trace, all) : undefined;
  const order = hub === undefined ? all : [...all.filter((index) => index !== hub), hub];
  const sizesAt = (/** @type {number} */ width) => order.map((index) => ({ width, height: measure(index, width) }));
  const isDetailed = order.length <= DETAILED_BOXES_MAX;
  /** @type {(room: Size) => Placement} */
  const arrange = (room) => {
    if (!isDetailed) return inRows(order.map(() => SMALL), room, Math.floor(room.width / (SMALL.width + 24)), 24);
    if (area.width >= NARROW_WIDTH) return inColumns(columnsOf(order.length, hub !== undefined), room, sizesAt);
    if (order.length <= 2) return inRows(sizesAt(Math.min(PAIR_WIDTH_MAX, room.width - 2 * MARGIN)), room, 1, 2 * GAP);
    return inRows(sizesAt(Math.min(CARD_WIDTH_MAX, Math.floor(room.width / 2 - MARGIN - 16))), room, 2, GAP);
  };
  const { boxes, size, scale } = area.width < NARROW_WIDTH ? arrange(area) : fitted(arrange, area, order.length <= 3 ? NATURAL_WIDTH.two : NATURAL_WIDTH.three);
  return { boxes: order.map((_, index) => boxes[order.indexOf(index)]), size, scale };
}

/**
 * Scales a layout to the area's width, or further down if it is then too high. That gives its cards more width.
 * @param {(room: Size) => Placement} arrange
 * @param {Size} area
 * @param {number} naturalWidth
 * @returns {Placement}
 */
function fitted(arrange, area, naturalWidth) {
  const at = (/** @type {number} */ scale) => ({ ...arrange({ width: area.width / scale, height: area.height / scale }), scale });
  const wide = at(Math.max(SCALE_MIN, area.width / naturalWidth)), scale = Math.max(SCALE_MIN, area.height / wide.size.height);
  return scale < wide.scale - 0.001 ? at(scale) : wide;
}

/**
 * Returns the node that all links but one end at, such as a coordinator or a broker.
 * @param {Trace} trace
 * @param {number[]} boxes
 */
function hubOf(trace, boxes) {
  const pairs = new Map();
  for (const message of trace.messages) {
    const from = Math.min(message.from, trace.nodes), to = Math.min(message.to, trace.nodes);
    pairs.set(Math.min(from, to) * boxes.length + Math.max(from, to), [from, to]);
  }
  const degree = (/** @type {number} */ index) => [...pairs.values()].filter((pair) => pair.includes(index)).length;
  return boxes.find((index) => index < trace.nodes && degree(index) >= Math.max(3, pairs.size - 1) && boxes.length > 4);
}

/**
 * Deals boxes to columns, clockwise from the left. A hub is the last box, and is alone in the middle.
 * @param {number} count
 * @param {boolean} hasHub
 * @returns {number[][]} Each column's boxes from top to bottom.
 */
function columnsOf(count, hasHub) {
  /** @type {(from: number, to: number) => number[]} */
  const range = (from, to) => Array.from({ length: to - from }, (_, index) => from + index);
  if (count <= 3) return [[0], range(1, count)].filter((column) => column.length > 0);
  const left = Math.floor((count - (hasHub ? 1 : 2)) / 2);
  if (hasHub) return [range(0, left), [count - 1], range(left, count - 1)];
  return [range(0, left).reverse(), [left, count - 1], range(left + 1, count - 1)];
}

/**
 * Spreads columns over the area. In a ring, the outer ones are drawn in from the top and bottom.
 * @param {number[][]} columns
 * @param {Size} area
 * @param {(width: number) => Size[]} sizesAt
 * @returns {Placement}
 */
function inColumns(columns, area, sizesAt) {
  const inner = Math.min(area.width - 2 * MARGIN, columns.length * 400), gaps = columns.length - 1;
  const widthMax = columns.flat().length <= 2 ? PAIR_WIDTH_MAX : CARD_WIDTH_MAX;
  const width = Math.floor(Math.min(widthMax, (inner - gaps * COLUMN_GAP) / columns.length)), sizes = sizesAt(width);
  const filled = columns.map((column) => column.reduce((sum, index) => sum + sizes[index].height, 0));
  const height = Math.max(area.height, ...columns.map((column, nth) => filled[nth] + (column.length - 1) * (column.length > 2 ? GAP / 2 : GAP) + 2 * MARGIN));
  /** @type {Box[]} */
  const boxes = [];
  columns.forEach((column, nth) => {
    const free = height - 2 * MARGIN - filled[nth], between = column.length - 1, isOuter = nth !== 1 && columns[1]?.length === 2;
    const gap = between && (isOuter ? Math.min(free / between, Math.max(GAP, free / (between + 1))) : free / between);
    let top = MARGIN + (free - gap * between) / 2;
    for (const index of column) {
      const x = area.width / 2 + (gaps && ((nth - gaps / 2) * (inner - width)) / gaps);
      boxes[index] = { ...sizes[index], x, y: top + sizes[index].height / 2 };
      top += sizes[index].height + gap;
    }
  });
  return { boxes, size: { width: area.width, height } };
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
