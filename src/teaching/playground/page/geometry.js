// The geometry of the cluster view: the routes of the links between boxes.

/** @typedef {{x: number, y: number}} Point */
/** @typedef {{width: number, height: number}} Size */
/** @typedef {Point & Size} Box Its point is its centre. */
/** @typedef {{start: Point, control: Point, end: Point}} Route A quadratic Bézier curve. */

const ROUTE_SAMPLES = 24;
/** The distances by which a route may bend around other boxes. */
const BENDS = [24, 60, 120];

/**
 * @param {Box} a
 * @param {Box} b
 * @param {number} gap
 */
export const areApart = (a, b, gap) => Math.abs(a.x - b.x) >= (a.width + b.width) / 2 + gap || Math.abs(a.y - b.y) >= (a.height + b.height) / 2 + gap;

/**
 * Returns the point at which a ray from a box's centre leaves the box.
 * @param {Box} box
 * @param {number} dx
 * @param {number} dy
 * @returns {Point}
 */
function edge(box, dx, dy) {
  const scale = dx || dy ? Math.min(box.width / 2 / Math.abs(dx), box.height / 2 / Math.abs(dy)) : 0;
  return { x: box.x + dx * scale, y: box.y + dy * scale };
}

/**
 * Returns the simplest route between the edges of two boxes that crosses the other boxes least.
 * @param {Box} a
 * @param {Box} b
 * @param {Box[]} boxes
 * @param {Size} area
 * @returns {Route}
 */
export function route(a, b, boxes, area) {
  const length = Math.hypot(b.x - a.x, b.y - a.y) || 1, dx = (b.x - a.x) / length, dy = (b.y - a.y) / length;
  /** @type {(start: Point, end: Point, bend?: number) => Route} */
  const curve = (start, end, bend = 0) => ({ start, control: { x: (start.x + end.x) / 2 - dy * bend, y: (start.y + end.y) / 2 + dx * bend }, end });
  const candidates = [[dx, dy], [dx, dy / 6], [dx / 6, dy]].map(([x, y]) => curve(edge(a, x, y), edge(b, -x, -y)));
  for (const bend of BENDS.flatMap((size) => [size, -size])) {
    const x = -dy * Math.sign(bend), y = dx * Math.sign(bend);
    candidates.push(curve(edge(a, x + dx / 3, y + dy / 3), edge(b, x - dx / 3, y - dy / 3), bend));
  }
  const isBlocked = (/** @type {Point} */ { x, y }) => x < 6 || y < 6 || x > area.width - 6 || y > area.height - 6
    || boxes.some((box) => !areApart(box, { x, y, width: 0, height: 0 }, box === a || box === b ? -1 : 3));
  let best = candidates[0], least = Infinity;
  for (const candidate of candidates) {
    const crossings = Array.from({ length: ROUTE_SAMPLES }, (_, index) => along(candidate, (index + 0.5) / ROUTE_SAMPLES)).filter(isBlocked).length;
    if (crossings < least) [best, least] = [candidate, crossings];
    if (least === 0) break;
  }
  return best;
}

/**
 * @param {Route} path
 * @returns {Route}
 */
export const reversed = ({ start, control, end }) => ({ start: end, control, end: start });

/**
 * Returns a point of a route, and the route's direction there in radians.
 * @param {Route} path
 * @param {number} share From 0 to 1.
 * @param {number} offset The distance to the right of the route.
 * @returns {Point & {angle: number}}
 */
export function along({ start, control, end }, share, offset = 0) {
  /** @type {(from: Point, to: Point) => Point} */
  const between = (from, to) => ({ x: from.x + (to.x - from.x) * share, y: from.y + (to.y - from.y) * share });
  const first = between(start, control), second = between(control, end), { x, y } = between(first, second);
  const angle = Math.atan2(second.y - first.y, second.x - first.x);
  return { x: x - Math.sin(angle) * offset, y: y + Math.cos(angle) * offset, angle };
}

/**
 * Returns the point at a share of a polyline's length.
 * @param {Point[]} points
 * @param {number} share
 * @returns {Point}
 */
export function alongLine(points, share) {
  const lengths = points.slice(1).map(({ x, y }, index) => Math.hypot(x - points[index].x, y - points[index].y));
  let rest = share * lengths.reduce((sum, length) => sum + length, 0), index = 0;
  while (index < lengths.length - 1 && rest > lengths[index]) rest -= lengths[index++];
  const from = points[index], to = points[index + 1], part = rest / (lengths[index] || 1);
  return { x: from.x + (to.x - from.x) * part, y: from.y + (to.y - from.y) * part };
}

/** @typedef {{first: number, last: number, offset: number}} Lane A range of shares of a route, at a distance to its right. */

/**
 * Returns the longest lane in which a label covers no box and stays in the area, at the first offset that has one.
 * @param {Route} path
 * @param {Size} label
 * @param {{boxes: Box[], size: Size}} stage
 * @param {number[]} offsets
 * @returns {Lane | null}
 */
export function freeLane(path, label, { boxes, size }, offsets) {
  for (const offset of offsets) {
    let best = null;
    for (let index = 0, start = 0; index <= ROUTE_SAMPLES; index++) {
      const box = { ...along(path, index / ROUTE_SAMPLES, offset), ...label };
      const isInside = Math.abs(2 * box.x - size.width) + box.width <= size.width && Math.abs(2 * box.y - size.height) + box.height <= size.height;
      const lane = { first: start / ROUTE_SAMPLES, last: index / ROUTE_SAMPLES, offset };
      if (!isInside || !boxes.every((other) => areApart(box, other, 3))) start = index + 1;
      else if (!best || lane.last - lane.first > best.last - best.first) best = lane;
    }
    if (best) return best;
  }
  return null;
}
