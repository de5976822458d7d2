// The animated view: a card per node, a line per link that the run uses, and the messages in flight.
//
// All clients share one box. `build` runs for a new trace or size and when a card outgrows its box,
// and `update` for every frame.

import { drawCard, roleOf, updateGauge } from "./card.js";
import { cards, topologyOf } from "./cards.js";
import { assign, byId, html, plural, svg } from "./dom.js";
import { along, reversed, route } from "./geometry.js";
import { place } from "./layout.js";
import { player } from "./player.js";

/** @import { Card, Heading } from "./card.js" */
/** @import { Box, Point, Route, Size } from "./geometry.js" */
/** @import { Selection } from "./player.js" */
/** @import { Message, Trace } from "./trace.js" */

/** Beyond these counts, messages in flight lose their labels, and then are left out. */
const LABELS_MAX = 14, MESSAGES_MAX = 150;
/** Keeps a message clear of the boxes at both ends of its link. */
const LINK_MARGIN = 0.16;
const LANE_OFFSET = 12;
const LETTER_WIDTH = 7.4;

const view = byId("cluster-view"), root = byId("cluster", SVGSVGElement);
const messageLayer = svg("g");
/** Holds a card while it is measured. */
const probe = view.appendChild(html("div", { id: "probe", "aria-hidden": "true" }));
/** @type {{box: Box, element: SVGGElement, content: SVGForeignObjectElement, card?: Card, status?: string}[]} The nodes, then the clients. */
let nodes = [];
/** @type {Map<string, {from: number, to: number, path: Route, element: SVGGElement, sign: SVGGElement, cut?: string}>} */
let links = new Map();
/**
 * What runs of this scenario have needed so far. A link stays when a fault stops its traffic, and a
 * box keeps its height when its card shrinks, so that the picture stays still.
 */
let needed = { topology: "", links: /** @type {Set<string>} */ (new Set()), heights: /** @type {Map<string, number>} */ (new Map()) };
/** @type {Map<Message, SVGGElement>} */
const messages = new Map();

/**
 * Returns the endpoint whose box shows `endpoint`.
 * @param {Trace} trace
 * @param {number} endpoint
 */
const boxOf = (trace, endpoint) => Math.min(endpoint, trace.nodes);

/**
 * @param {Trace} trace
 * @param {number} a
 * @param {number} b
 */
const linkKey = (trace, a, b) => [boxOf(trace, a), boxOf(trace, b)].sort((x, y) => x - y).join(" ");

/** @param {Point} point */
const translate = ({ x, y }) => `translate(${x.toFixed(1)} ${y.toFixed(1)})`;

/**
 * Returns the attributes of a shape that can be selected. It responds to the press, because a
 * moving message is gone before the button is released.
 * @param {Selection} selection
 */
function selectable(selection) {
  return {
    role: "button",
    tabindex: 0,
    pointerdown: () => player.select(selection),
    keydown: (/** @type {KeyboardEvent} */ event) => {
      if (event.key !== "Enter" && event.key !== " ") return;
      event.preventDefault();
      player.select(selection);
      byId("actions").querySelector("button")?.focus();
    },
  };
}

/**
 * @param {Trace} trace
 * @param {number} index
 * @returns {Heading}
 */
function headingOf(trace, index) {
  const { name, role } = trace.endpoints[index], clients = trace.endpoints.length - trace.nodes;
  if (trace.isClient(index)) return { name: clients > 1 ? plural(clients, "client") : name, role: "", status: "up" };
  const is = (/** @type {"down" | "paused" | "doubts"} */ kind) => trace.active(kind, player.cursor.time).some((span) => span.node === index);
  return { name, role, status: is("down") ? "down" : is("paused") ? "paused" : is("doubts") ? "in-doubt" : "up" };
}

/**
 * Returns the greatest height that a box's card has had at a width.
 * @param {Trace} trace
 * @param {number} index
 * @param {number} width
 */
function measure(trace, index, width) {
  const key = `${index} ${width}`;
  probe.style.width = `${width}px`;
  probe.replaceChildren(drawCard(headingOf(trace, index), cards.current[index], width));
  const height = Math.max(needed.heights.get(key) ?? 0, probe.offsetHeight);
  probe.replaceChildren();
  needed.heights.set(key, height);
  return height;
}

/**
 * @param {Trace} trace
 * @param {number} index
 * @param {Box} box
 */
function buildBox(trace, index, box) {
  const { name } = headingOf(trace, index), isClient = trace.isClient(index), { width, height } = box;
  const content = svg("foreignObject", { width, height });
  const element = svg(
    "g",
    { class: isClient ? "clients" : "node", transform: translate({ x: Math.round(box.x - width / 2), y: Math.round(box.y - height / 2) }) },
    svg("title", {}, name),
    svg("rect", { width, height, rx: 8 }),
    content,
  );
  if (!isClient) assign(element, { "data-node": name, ...selectable({ kind: "node", node: index }) });
  return { box, element, content };
}

/**
 * @param {Trace} trace
 * @param {string} key
 * @param {Box[]} boxes
 * @param {Size} size
 */
function buildLink(trace, key, boxes, size) {
  const [from, to] = key.split(" ").map(Number), path = route(boxes[from], boxes[to], boxes, size);
  const d = `M${path.start.x} ${path.start.y}Q${path.control.x} ${path.control.y} ${path.end.x} ${path.end.y}`;
  // With the keyboard, a link is cut from the actions of its node.
  const element = svg(
    "g",
    { class: "link", "data-link": `${trace.name(from)} ${trace.name(to)}`, pointerdown: () => player.select({ kind: "link", from, to }) },
    svg("path", { class: "target", d }),
    svg("path", { class: "wire", d }),
  );
  return { from, to, path, element, sign: svg("g", { class: "cut-sign" }) };
}

function build() {
  const { trace } = player;
  if (!trace || !view.clientWidth) return;
  if (needed.topology !== topologyOf(trace)) needed = { topology: topologyOf(trace), links: new Set(), heights: new Map() };
  for (const { from, to } of trace.messages) needed.links.add(linkKey(trace, from, to));
  // A view that grows with the drawing offers only its least height.
  const area = { width: view.clientWidth, height: parseFloat(getComputedStyle(view).minHeight) || view.clientHeight };
  const { boxes, size, backdrop } = place(trace, area, (index, width) => measure(trace, index, width));
  const focused = nodes.findIndex(({ element }) => element === document.activeElement);
  nodes = boxes.map((box, index) => buildBox(trace, index, box));
  links = new Map([...needed.links].map((key) => [key, buildLink(trace, key, boxes, size)]));
  messages.clear();
  messageLayer.replaceChildren();
  const parts = [...links.values(), ...nodes].map(({ element }) => element), signs = [...links.values()].map(({ sign }) => sign);
  assign(root, size).replaceChildren(backdrop ?? "", ...parts, ...signs, messageLayer);
  nodes[focused]?.element.focus({ preventScroll: true });
  update();
}

/** Draws new cards, in larger boxes if they need them. */
function showCards() {
  const { trace } = player;
  if (!trace || !view.clientWidth) return;
  update();
  const measured = (/** @type {number} */ index) => needed.heights.get(`${index} ${nodes[index].box.width}`) ?? Infinity;
  if (nodes.some(({ content }, index) => (content.firstElementChild?.scrollHeight ?? 0) > measured(index))) build();
}

/** @param {Trace} trace */
function updateNodes(trace) {
  const { cursor, selection } = player, { time, event } = cursor;
  const actor = event >= 0 && trace.events.at[event] === time && !trace.viewer.isEverywhere(event) ? trace.events.who[event] : -1;
  nodes.forEach((node, index) => {
    const heading = headingOf(trace, index), { status } = heading, card = cards.current[index], role = roleOf(heading, card);
    if (node.card !== card || node.status !== status) node.content.replaceChildren(drawCard(heading, card, node.box.width));
    Object.assign(node, { card, status });
    updateGauge(node.content, card, time);
    if (trace.isClient(index)) return;
    assign(node.element, {
      "data-status": status,
      "data-role": role?.text,
      "data-tone": typeof role?.tone === "string" && role.tone,
      "data-acting": index === actor,
      "aria-pressed": String(selection?.kind === "node" && selection.node === index),
      "aria-label": [heading.name, role?.text ?? heading.role, ...(card?.badges ?? []).map(({ text }) => text)].join(", "),
    });
  });
}

/**
 * Draws the sign on a cut link: a cross, or for a one-way cut an arrow that ends at a bar.
 * @param {Route} path In a blocked direction.
 * @param {string | false} oneWay The description of a one-way cut.
 */
function cutSign(path, oneWay) {
  // Links of a symmetric ring cross at their middles.
  const point = along(path, 0.42);
  if (!oneWay) return [svg("path", { d: "M-7-7 7 7M7-7-7 7", transform: translate(point) })];
  const turned = (/** @type {Point & {angle: number}} */ at) => `${translate(at)} rotate(${((at.angle * 180) / Math.PI).toFixed(1)})`;
  return [
    svg("path", { d: "M-18 0H0M-7-6 0 0-7 6M5-10V10", transform: turned(point) }),
    svg("path", { class: "open", d: "M-9-6 0 0-9 6", transform: turned(along(reversed(path), 1)) }),
    svg("text", { transform: translate({ x: point.x, y: point.y + (Math.sin(point.angle) < -0.3 ? -20 : 20) }) }, oneWay),
  ];
}

/** @param {Trace} trace */
function updateLinks(trace) {
  const { cursor, selection } = player;
  const blocked = new Set(trace.blockedLinks(cursor.time).map(([from, to]) => `${boxOf(trace, from)} ${boxOf(trace, to)}`));
  const name = (/** @type {number} */ index) => (trace.isClient(index) ? "clients" : trace.viewer.clip(trace.name(index), 12));
  for (const link of links.values()) {
    const { from, to, path, element, sign } = link, there = blocked.has(`${from} ${to}`), back = blocked.has(`${to} ${from}`);
    const oneWay = there !== back && (there ? `${name(from)} → ${name(to)} cut` : `${name(to)} → ${name(from)} cut`);
    const cut = oneWay || String(there);
    if (link.cut !== cut) sign.replaceChildren(...(there || back ? cutSign(there ? path : reversed(path), oneWay) : []));
    link.cut = cut;
    element.classList.toggle("cut", there || back);
    element.classList.toggle("one-way", there !== back);
    element.classList.toggle("selected", selection?.kind === "link" && selection.from === from && selection.to === to);
  }
}

/**
 * @param {Trace} trace
 * @param {Message} message
 */
function routeOf(trace, { from, to }) {
  const link = links.get(linkKey(trace, from, to));
  if (!link) throw new Error("every message has a link");
  return link.from === boxOf(trace, from) ? link.path : reversed(link.path);
}

/**
 * @param {Trace} trace
 * @param {Message} message
 */
function buildMessage(trace, message) {
  const { from, to, sent, lost } = message;
  const label = `${lost ? "✕ " : ""}${trace.viewer.clip(trace.label(message), 16)}`, width = label.length * LETTER_WIDTH + 16;
  const colour = trace.isClient(from) || trace.isClient(to) ? "client" : `m${trace.events.label[sent] % 5}`;
  const description = `${trace.label(message)} from ${trace.name(from)} to ${trace.name(to)}${lost ? ", lost" : ""}`;
  const path = routeOf(trace, message), angle = (along(path, 0.5).angle * 180) / Math.PI;
  // In a narrow gap, a label would cover the cards beside it.
  const middle = along(path, 0.5), isCramped = nodes.some(({ box }) => Math.abs(box.y - middle.y) < box.height / 2 && Math.abs(box.x - middle.x) < box.width / 2 + 24);
  const reach = Math.min(width / 2 / Math.abs(Math.cos((angle * Math.PI) / 180)), 11 / Math.abs(Math.sin((angle * Math.PI) / 180)));
  return svg(
    "g",
    { class: `message ${lost ? "lost" : colour} ${isCramped ? "unlabelled" : ""}`, "data-message": trace.label(message), "aria-label": description, ...selectable({ kind: "message", message }) },
    svg("title", {}, trace.viewer.clip(trace.viewer.textOf(sent), 300)),
    svg("circle", { r: 6 }),
    svg("path", { d: "M-3-6 9 0-3 6z", transform: `rotate(${angle.toFixed(1)}) translate(${reach.toFixed(1)} 0)` }),
    svg("rect", { x: -width / 2, y: -11, width, height: 22, rx: 6 }),
    svg("text", {}, label),
  );
}

/** @param {Trace} trace */
function updateMessages(trace) {
  const { cursor, selection } = player, inFlight = new Set(trace.inFlight(cursor).slice(-MESSAGES_MAX));
  for (const [message, element] of messages) {
    if (inFlight.has(message)) continue;
    element.remove();
    messages.delete(message);
  }
  messageLayer.classList.toggle("unlabelled", inFlight.size > LABELS_MAX);
  for (const message of inFlight) {
    const element = messages.get(message) ?? messageLayer.appendChild(buildMessage(trace, message));
    messages.set(message, element);
    const progress = (cursor.time - message.since) / (message.until - message.since || 1);
    const point = along(routeOf(trace, message), LINK_MARGIN + progress * (1 - 2 * LINK_MARGIN), LANE_OFFSET);
    assign(element, { transform: translate(point), "aria-pressed": String(selection?.kind === "message" && selection.message === message) });
  }
}

function update() {
  if (!player.trace || !view.clientWidth || nodes.length === 0) return;
  updateNodes(player.trace);
  updateLinks(player.trace);
  updateMessages(player.trace);
}

player.loaded.listen(() => {
  nodes = [];
  build();
});
player.moved.listen(update);
player.selected.listen(update);
cards.changed.listen(showCards);
// Building changes the view's height on a phone, which must not happen inside the observer.
new ResizeObserver(() => requestAnimationFrame(build)).observe(view);
root.addEventListener("pointerdown", (event) => {
  if (event.target === root) player.select(null);
});
