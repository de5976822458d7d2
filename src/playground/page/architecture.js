// Lays out a system as the architecture diagram of its report, with each node inside its component.
//
//   the report's grid ──stretch each column and row to its contents──▶ frames · wires · node boxes
//
// On a phone the grid is transposed, so requests flow downwards.

import { cards } from "./cards.js";
import { byId, svg } from "./dom.js";
import { addLayout } from "./layout.js";
import { player } from "./player.js";

/** @import { Box, Point, Size } from "./geometry.js" */
/** @import { Placement } from "./layout.js" */
/** @import { Trace } from "./trace.js" */
/** @import { Architecture, Component } from "./types.js" */

const NARROW_WIDTH = 560;
/** A frame has a name and a kind above its nodes, and a summary below them. */
const HEAD = 32, FOOT = 18, PADDING = 4, NODE_GAP = 3;
const LETTER_WIDTH = 6.7, SMALL_LETTER_WIDTH = 5.7;
/** The room for a role beside a node's name. */
const ROLE_WIDTH = 56;
const FRAME_WIDTH = { min: 84, max: 170 };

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
 */
function drawFrame({ viewer }, component, { x, y, width, height }) {
  const { name, kind, is_storage: isStorage } = component, letters = Math.floor((width - PADDING) / SMALL_LETTER_WIDTH);
  const summary = svg("text", { class: "summary", x: width / 2, y: height - FOOT / 2 - 1 });
  summaries.push({ component, element: summary, letters });
  return svg(
    "g",
    { class: "component", "data-component": name, transform: `translate(${x} ${y})` },
    svg("title", {}, `${name}: ${kind}`),
    svg("rect", { width, height, rx: isStorage ? 14 : 4 }),
    svg("text", { class: "title", x: width / 2, y: 11 }, viewer.clip(name, Math.floor(width / LETTER_WIDTH))),
    svg("text", { class: "kind", x: width / 2, y: 24 }, viewer.clip(kind, letters)),
    summary,
  );
}

/**
 * @param {Trace} trace
 * @param {Size} area
 * @returns {Placement | null}
 */
function layOut(trace, area) {
  const { architecture } = trace.run, isNarrow = area.width < NARROW_WIDTH, view = byId("cluster-view");
  view.dataset.layout = architecture ? (isNarrow ? "system narrow" : "system") : "";
  summaries = [];
  if (!architecture) return null;
  const { components, links, box, size } = architecture, members = membersOf(trace, architecture), [across, down] = isNarrow ? [1, 0] : [0, 1];
  const isReplicated = (/** @type {Component} */ { kind, is_topic: isTopic }) => isTopic || kind === "database" || kind === "broker";
  const nodeHeight = (/** @type {Component} */ component) => (isNarrow && isReplicated(component) ? 32 : 19);
  const widths = components.map((component, index) => {
    const names = members[index].map((node) => trace.name(node).length * LETTER_WIDTH + (isReplicated(component) ? ROLE_WIDTH : 0) + 16);
    const needed = Math.max(FRAME_WIDTH.min, component.name.length * 8 + 8, component.kind.length * SMALL_LETTER_WIDTH + 6, ...names);
    const columns = new Set(components.map(({ corner }) => corner[across])).size;
    return Math.min(FRAME_WIDTH.max, isNarrow ? Math.max(FRAME_WIDTH.min, area.width / columns - 14) : Math.max(needed, area.width / columns - 120));
  });
  const heights = components.map((component, index) => HEAD + members[index].length * (nodeHeight(component) + NODE_GAP) + FOOT - 2);
  const startsOn = (/** @type {number} */ axis) => components.map(({ corner }) => corner[axis]);
  const xs = stretch(startsOn(across), box[across], widths, { total: size[across], room: area.width, scale: [isNarrow ? 0.3 : 0.5, 2.4] });
  const ys = stretch(startsOn(down), box[down], heights, { total: size[down], scale: [0.6, 0.6] });
  const at = (/** @type {number[]} */ point) => ({ x: xs.map(point[across]), y: ys.map(point[down]) });
  /** @type {Box[]} */
  const boxes = [];
  const frames = components.map((component, index) => {
    const { corner } = component, { x, y } = at(corner), far = at([corner[0] + box[0], corner[1] + box[1]]);
    const width = far.x - x, height = nodeHeight(component);
    members[index].forEach((node, nth) => {
      boxes[node] = { x: x + width / 2, y: y + HEAD + nth * (height + NODE_GAP) + height / 2, width: width - 2 * PADDING, height };
    });
    return drawFrame(trace, component, { x, y, width, height: far.y - y });
  });
  showSummaries();
  const backdrop = svg("g", {}, ...links.map((link) => drawWire(link, link.points.map(at))), ...frames);
  return { boxes, size: { width: xs.length, height: ys.length }, backdrop };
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
