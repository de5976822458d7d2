// Places the boxes of the cluster view on an ellipse, and finds the lines between them.

/** @typedef {{x: number, y: number}} Point */
/** @typedef {{width: number, height: number}} Size */

const SAMPLES = 720;
const MARGIN = 14;
/** On a wide screen, a small cluster stays compact. */
const ASPECT_MAX = 2.1;

/**
 * Returns the size of a box when `count` of them share an area.
 * @param {number} count
 * @param {Size} area
 * @returns {Size}
 */
export function boxSize(count, area) {
  const isNarrow = area.width < 560;
  if (count <= 8) return isNarrow ? { width: 104, height: 48 } : { width: 140, height: 58 };
  if (count <= 24) return { width: isNarrow ? 92 : 108, height: 36 };
  return { width: 52, height: 22 };
}

/**
 * Returns the centres of `count` boxes, clockwise from the left. Distances along the ellipse are
 * measured in box sizes, so that wide boxes overlap neither at the top nor at the sides.
 * @param {number} count
 * @param {Size} area
 * @param {Size} box
 * @returns {Point[]}
 */
export function ring(count, area, box) {
  const ry = Math.max(1, (area.height - box.height) / 2 - MARGIN);
  const rx = Math.max(1, Math.min((area.width - box.width) / 2 - MARGIN, count <= 8 ? ry * ASPECT_MAX : Infinity));
  const points = Array.from({ length: SAMPLES + 1 }, (_, index) => {
    const angle = Math.PI * (1 + (2 * index) / SAMPLES);
    return { x: area.width / 2 + rx * Math.cos(angle), y: area.height / 2 + ry * Math.sin(angle) };
  });
  let length = 0;
  const distances = points.map(({ x, y }, index) => {
    const before = points[index - 1] ?? points[0];
    return (length += Math.max(Math.abs(x - before.x) / box.width, Math.abs(y - before.y) / box.height));
  });
  return Array.from({ length: count }, (_, index) => points[distances.findIndex((distance) => distance >= (length * index) / count)]);
}

/**
 * Returns a point on the line from the edge of one box to the edge of another.
 * @param {Point} from
 * @param {Point} to
 * @param {Size} box
 * @param {number} share From 0 to 1.
 * @param {number} offset The distance to the right of the line.
 * @returns {Point}
 */
export function along(from, to, box, share, offset = 0) {
  const dx = to.x - from.x, dy = to.y - from.y, length = Math.hypot(dx, dy) || 1;
  const inside = Math.min(0.5, box.width / 2 / Math.abs(dx), box.height / 2 / Math.abs(dy));
  const part = inside + share * (1 - 2 * inside);
  return { x: from.x + dx * part - (dy / length) * offset, y: from.y + dy * part + (dx / length) * offset };
}
