// Lays out a system as the architecture diagram of its report, with each node inside its component.
//
//   the report's grid ──stretch each column and row to its contents──▶ frames · wires · node boxes
//
// The diagram is scaled to the view, less some room for the contents. On a phone the grid is transposed,
// so requests flow downwards.

import { cards } from "./cards.js";
import { byId, pageScale, svg } from "./dom.js";
import { addLayout } from "./layout.js";
import { player } from "./player.js";

/** @import { Box, Point, Size } from "./geometry.js" */
/** @import { Placement } from "./layout.js" */
/** @import { Trace } from "./trace.js" */
/** @import { Architecture, Component, Pair } from "./types.js" */

const NARROW_WIDTH = 560, NARROW_LETTERS_MAX = 9, NARROW_GAP = 14;
/** The bounds of the diagram's scale. The upper one, and the room for the contents, grow with the page's text. */
const SCALE = { min: 0.91, max: 1.5 }, CONTENTS_HEIGHT = 150, CONTENTS_WIDTH = 280;
/** The least scale of the gaps between the report's columns. */
const GAP_SCALE = 0.5;
/** Follows `CURVE_SEGMENTS` in src/report/architecture/layout.rs. */
const CURVE_POINTS = 13;
/** A frame has a name and a kind above its nodes, and a summary below them. */
const HEAD = 33, FOOT = 18, PADDING = 4, NODE_GAP = 3, LINE = 13;
const TITLE_LETTER_WIDTH = 8, LETTER_WIDTH = 6.7, SMALL_LETTER_WIDTH = 5.7;
/** The room for a role beside a node's name. */
const ROLE_WIDTH = 64;
const FRAME_WIDTH = { min: 84, max: 200 };

/** @type {{component: Component, element: SVGTextElement, letters: number}[]} */
let summaries = [];

/**
 * Returns the nodes whose cards stand for a component: the selected one, its leaders, or all instances.
 * @param {Component} component
 */
export function representatives({ nodes }) {
  const { selection, trace, cursor } = player, toneOf = (/** @type {number} */ node) => cards.current[node]?.role?.tone;
  if (!nodes.some((node) => toneOf(node) === "active" || toneOf(node) === "plain")) return nodes;
  if (selection?.kind === "node" && nodes.includes(selection.node)) return [selection.node];
  const leaders = nodes.filter((node) => toneOf(node) === "active"), down = trace?.active("down", cursor.time) ?? [];
  return leaders.length ? leaders : [nodes.find((node) => down.every((span) => span.node !== node)) ?? nodes[0]];
}

/**
 * Returns a function that maps the report's coordinates on one axis, and the length of the result.
 * @param {number[]} starts Where each component begins in the report.
 * @param {number} extent The length of a component in the report.
 * @param {number[]} lengths The length that each component needs.
 * @param {{total: number, room?: number, scale: [number, number]}} gaps Gaps fill `room`, within the bounds of `scale`.
 */
function stretch(starts, extent, lengths, { total, room = 0, scale: [least, most] }) {
  const tracks = [...new Set(starts)].sort((a, b) => a - b);
  const sizes = tracks.map((start) => Math.max(...lengths.filter((_, index) => starts[index] === start)));
  const filled = sizes.reduce((sum, size) => sum + size, 0), between = total - tracks.length * extent;
  const scale = Math.max(least, Math.min(most, (room - filled) / between)), length = filled + between * scale;
  const margin = Math.max(0, (room - length) / 2);
  const map = (/** @type {number} */ value) => tracks.reduce((sum, start, index) => {
    const inside = Math.max(0, Math.min(extent, value - start));
    return sum + inside * (sizes[index] / extent - scale);
  }, margin + value * scale);
  return { map, length: Math.floor(length + 2 * margin) };
}

/**
 * Returns the boxes inside each component. A broker's nodes go into its first topic, and the clients into the gateway.
 * @param {Trace} trace
 * @param {Architecture} architecture
 */
function membersOf(trace, { components }) {
  const clients = trace.endpoints.length > trace.nodes ? [trace.nodes] : [];
  return components.map(({ nodes }, index) => {
    const isFirst = components.findIndex((other) => other.nodes[0] === nodes[0]) === index;
    return [...(index === 0 ? clients : []), ...(isFirst ? nodes : [])];
  });
}

/**
 * @param {Architecture["links"][number]} link
 * @param {Point[]} points
 */
function drawWire({ kind, title }, points) {
  const [before, tip] = points.slice(-2), angle = (Math.atan2(tip.y - before.y, tip.x - before.x) * 180) / Math.PI;
  return svg(
    "g",
    { class: `connection ${kind}` },
    svg("title", {}, title),
    svg("polyline", { points: points.map(({ x, y }) => `${x.toFixed(1)},${y.toFixed(1)}`).join(" ") }),
    svg("path", { d: "M0 0-7-4V4z", transform: `translate(${tip.x} ${tip.y}) rotate(${angle})` }),
  );
}

/**
 * @param {Trace} trace
 * @param {Component} component
 * @param {Point & Size} frame Its point is its top left corner.
 * @param {string[]} titles The lines of its name.
 */
function drawFrame({ viewer }, component, { x, y, width, height }, titles) {
  const { name, kind, is_storage: isStorage } = component, letters = Math.floor((width - PADDING) / SMALL_LETTER_WIDTH);
  const summary = svg("text", { class: "summary", x: width / 2, y: height - FOOT / 2 - 1 });
  summaries.push({ component, element: summary, letters });
  /** @type {(role: string, y: number, text: string, letter: number) => SVGElement} Condenses a long text by up to a third. */
  const line = (role, y, text, letter) => {
    const room = width - 2 * PADDING, fit = text.length * letter > room && { textLength: room, lengthAdjust: "spacingAndGlyphs" };
    return svg("text", { class: role, x: width / 2, y, ...fit }, viewer.clip(text, Math.floor((1.5 * room) / letter)));
  };
  return svg(
    "g",
    { class: "component", "data-component": name, transform: `translate(${x} ${y})` },
    svg("title", {}, `${name}: ${kind}`),
    svg("rect", { width, height, rx: isStorage ? 14 : 4 }),
    ...titles.map((title, index) => line("title", 11 + LINE * index, title, TITLE_LETTER_WIDTH)),
    line("kind", 11 + LINE * titles.length, kind, SMALL_LETTER_WIDTH),
    summary,
  );
}

/**
 * Maps the points of a wire. A single curve is stretched evenly between its ends, so that it stays smooth.
 * @param {Pair[]} points
 * @param {(point: number[]) => Point} at
 * @param {boolean} isTransposed
 */
function stretchWire(points, at, isTransposed) {
  if (points.length !== CURVE_POINTS) return points.map(at);
  const first = points[0], last = points[points.length - 1], [start, end] = [first, last].map(at);
  const shares = points.map((point) => point.map((value, axis) => (value - first[axis]) / (last[axis] - first[axis] || 1)));
  return shares.map((share) => (isTransposed ? share.reverse() : share)).map(([x, y]) => ({ x: start.x + x * (end.x - start.x), y: start.y + y * (end.y - start.y) }));
}

/**
 * Breaks a name after its underscores, into lines of at most so many letters if it can.
 * @param {string} name
 * @param {number} letters
 */
function linesOf(name, letters) {
  const lines = [""];
  for (const word of name.split(/(?<=_)/)) {
    const last = lines.length - 1;
    if (lines[last] && lines[last].length + word.length > letters) lines.push(word);
    else lines[last] += word;
  }
  return lines;
}

/** @param {Component} component */
const isReplicated = ({ kind, is_topic: isTopic }) => isTopic || kind === "database" || kind === "broker";

/**
 * Returns the width at which a component's texts fit.
 * @param {Trace} trace
 * @param {Component} component
 * @param {number[]} members
 */
function widthOf(trace, component, members) {
  const names = members.map((node) => trace.name(node).length * LETTER_WIDTH + (isReplicated(component) ? ROLE_WIDTH : 6) + 16);
  const texts = [component.name.length * TITLE_LETTER_WIDTH, component.kind.length * SMALL_LETTER_WIDTH].map((width) => width + 2 * PADDING);
  return Math.min(FRAME_WIDTH.max, Math.max(FRAME_WIDTH.min, ...texts, ...names));
}

/**
 * Returns the way between two boxes: along a connection of their components, or along the frame that has both.
 * @param {Architecture} architecture
 * @param {number[][]} members
 * @param {Box[]} boxes
 * @param {Point[][]} wires One per connection.
 * @returns {NonNullable<Placement["wire"]>}
 */
function wiring({ components, links }, members, boxes, wires) {
  /** @type {(component: number, node: number) => boolean} */
  const has = (component, node) => members[component].includes(node) || components[component].nodes.includes(node);
  /** @type {(from: number, to: number) => Point[] | undefined} */
  const between = (from, to) => wires[links.findIndex((link) => has(link.from, from) && has(link.to, to))];
  return (from, to) => {
    if (members.some((nodes) => nodes.includes(from) && nodes.includes(to))) return [boxes[from], boxes[to]].map(({ x, y, width }) => ({ x: x + width / 2 + PADDING, y }));
    return between(from, to) ?? between(to, from)?.slice().reverse();
  };
}

/**
 * Moves the contents into the empty lower right corner of the diagram, if that has more room than is left below.
 * @param {Point[]} points The lower right corners of the frames, and the points of the wires, in the view's pixels.
 * @param {Size} area
 * @param {number} height The diagram's.
 */
function placeContents(points, area, height) {
  const view = byId("cluster-view"), roomAt = (/** @type {Point} */ { x, y }) => (area.width - x) * (area.height - y);
  // The legend stays to the left of the contents.
  const corners = points.map(({ x }) => Math.max(x, area.width / 3)).map((x) => ({ x, y: Math.max(0, ...points.filter((other) => other.x > x).map(({ y }) => y)) }));
  const [corner] = corners.filter(({ x }) => area.width - x >= CONTENTS_WIDTH * pageScale()).sort((a, b) => roomAt(b) - roomAt(a));
  if (!corner || roomAt(corner) < 1.3 * roomAt({ x: 0, y: height })) return;
  view.dataset.layout += " corner";
  view.style.setProperty("--corner-left", `${corner.x}px`);
  view.style.setProperty("--corner-top", `${corner.y}px`);
}

/**
 * @param {Trace} trace
 * @param {Size} area
 * @returns {Placement | null}
 */
function layOut(trace, area) {
  const { architecture } = trace.run, view = byId("cluster-view");
  view.dataset.layout = "";
  summaries = [];
  if (!architecture) return null;
  const { components, links, box, size } = architecture, members = membersOf(trace, architecture);
  const startsOn = (/** @type {number} */ axis) => components.map(({ corner }) => corner[axis]);
  const needed = components.map((component, index) => widthOf(trace, component, members[index]));
  const widthScale = area.width / stretch(startsOn(0), box[0], needed, { total: size[0], scale: [GAP_SCALE, GAP_SCALE] }).length;
  const isNarrow = area.width < NARROW_WIDTH && widthScale < 1, [across, down] = isNarrow ? [1, 0] : [0, 1];
  // On a phone, a long name and a role take a further line each.
  const hasLongName = (/** @type {Component} */ { nodes }) => nodes.some((node) => trace.name(node).length > NARROW_LETTERS_MAX);
  const nodeHeight = (/** @type {Component} */ component) => 19 + (isNarrow ? LINE * (Number(isReplicated(component)) + Number(hasLongName(component))) : 0);
  const share = area.width / new Set(startsOn(across)).size - NARROW_GAP;
  const titles = components.map(({ name }) => (isNarrow ? linesOf(name, (Math.max(FRAME_WIDTH.min, share) - 2 * PADDING) / TITLE_LETTER_WIDTH) : [name]));
  const heads = titles.map(({ length }) => HEAD + LINE * (length - 1));
  const heights = components.map((component, index) => heads[index] + members[index].length * (nodeHeight(component) + NODE_GAP) + FOOT - 2);
  const ys = stretch(startsOn(down), box[down], heights, { total: size[down], scale: [0.6, 0.6] });
  const heightScale = Math.max(SCALE.min, (area.height - CONTENTS_HEIGHT * pageScale()) / ys.length);
  const wanted = isNarrow ? 1 : Math.min(widthScale, area.width < NARROW_WIDTH ? 1 : heightScale, SCALE.max * pageScale()), room = area.width / wanted;
  const pitch = room / new Set(startsOn(across)).size;
  const widths = needed.map((width) => Math.min(FRAME_WIDTH.max, isNarrow ? Math.max(FRAME_WIDTH.min, share) : Math.max(width, pitch - 120)));
  const xs = stretch(startsOn(across), box[across], widths, { total: size[across], room, scale: [isNarrow ? 0.3 : GAP_SCALE, 2.4] });
  const scale = Math.min(wanted, area.width / xs.length);
  view.dataset.layout = isNarrow ? "system narrow" : "system";
  view.style.setProperty("--text-scale", String(Math.max(pageScale(), 0.8 * scale)));
  const at = (/** @type {number[]} */ point) => ({ x: xs.map(point[across]), y: ys.map(point[down]) });
  /** @type {Box[]} */
  const boxes = [];
  const frames = components.map((component, index) => {
    const { corner } = component, { x, y } = at(corner), far = at([corner[0] + box[0], corner[1] + box[1]]);
    const width = far.x - x, height = nodeHeight(component);
    members[index].forEach((node, nth) => {
      boxes[node] = { x: x + width / 2, y: y + heads[index] + nth * (height + NODE_GAP) + height / 2, width: width - 2 * PADDING, height };
    });
    return drawFrame(trace, component, { x, y, width, height: far.y - y }, titles[index]);
  });
  showSummaries();
  const wires = links.map(({ points }) => stretchWire(points, at, isNarrow)), backdrop = svg("g", {}, ...links.map((link, index) => drawWire(link, wires[index])), ...frames);
  const extremes = [...components.map(({ corner }) => at([corner[0] + box[0], corner[1] + box[1]])), ...wires.flat()];
  if (!isNarrow) placeContents(extremes.map(({ x, y }) => ({ x: x * scale, y: y * scale })), area, ys.length * scale);
  return { boxes, size: { width: xs.length, height: ys.length }, scale, backdrop, wire: wiring(architecture, members, boxes, wires) };
}

/** Writes the most urgent figure of each component: a warning, or else the sum of its gauges, or else a badge. */
function showSummaries() {
  for (const { component, element, letters } of summaries) {
    const own = representatives(component).flatMap((node) => cards.current[node] ?? []);
    const figures = own.flatMap(({ badges, strips }) => (component.is_topic ? strips.find(({ label }) => label === component.name)?.cells ?? [] : badges));
    const urgent = figures.find(({ tone }) => tone === "warning" || tone === "bad");
    const gauges = own.flatMap(({ gauge }) => gauge ?? []), total = gauges.reduce((sum, { value }) => sum + value, 0);
    const text = urgent?.text ?? (total > 0 ? `${total} ${gauges[0].label}` : figures[0]?.text ?? "");
    element.textContent = player.trace?.viewer.clip(text, letters) ?? "";
    element.classList.toggle("urgent", Boolean(urgent));
  }
}

addLayout(layOut);
cards.changed.listen(showSummaries);
player.selected.listen(showSummaries);
