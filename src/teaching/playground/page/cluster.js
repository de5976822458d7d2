// The animated view: a card per node, a line per link that the run uses, and the messages in flight.
//
// All clients share one box. `build` runs for a new trace or size and when a card outgrows its box,
// and `update` for every frame.

import { drawCard, roleOf, updateGauge } from "./card.js";
import { cards, topologyOf } from "./cards.js";
import { assign, byId, html, plural, svg } from "./dom.js";
import { along, alongLine, areApart, freeLane, reversed, route } from "./geometry.js";
import { place } from "./layout.js";
import { narration } from "./narration.js";
import { player } from "./player.js";
import { isBackground } from "./relevance.js";

/** @import { Card, Heading } from "./card.js" */
/** @import { Box, Lane, Point, Route, Size } from "./geometry.js" */
/** @import { Placement } from "./layout.js" */
/** @import { Selection } from "./player.js" */
/** @import { Message, Trace } from "./trace.js" */

/** Beyond these counts, messages in flight lose their labels, and then are left out. */
const LABELS_MAX = 14, MESSAGES_MAX = 150;
/** The lane of a dot keeps it clear of the boxes at both ends of its link. */
const DOT_LANE = { first: 0.16, last: 0.84, offset: 6 };
/** The distances from its link at which a label may travel, from the best. */
const LANE_OFFSETS = [12, 0, 24, -12];
const LETTER_WIDTH = 7, LABEL_HEIGHT = 20, DOT_SIZE = 12;

const view = byId("cluster-view"), root = byId("cluster", SVGSVGElement);
const messageLayer = svg("g");
/** Holds a card while it is measured. */
const probe = view.appendChild(html("div", { id: "probe", "aria-hidden": "true" }));
/** @type {{box: Box, element: SVGGElement, content: SVGForeignObjectElement, card?: Card, status?: string}[]} The nodes, then the clients. */
let nodes = [];
/** @type {Map<string, {from: number, to: number, path: Route, element: SVGGElement, sign: SVGGElement, cut?: string, label?: Box}>} */
let links = new Map();
/**
 * What runs of this scenario have needed so far. A link stays when a fault stops its traffic, and a
 * box keeps its height when its card shrinks, so that the picture stays still.
 */
let needed = { topology: "", links: /** @type {Set<string>} */ (new Set()), heights: /** @type {Map<string, number>} */ (new Map()) };
/** The room in the view; none while it is hidden. It is kept here, because reading it lays out the page. */
let area = { width: 0, height: 0 };
/** @type {Placement} */
let stage = { boxes: [], size: { width: 0, height: 0 } };
/** @type {Map<Message, {element: SVGGElement, label: Size, lane: Lane | null, wire?: Point[]}>} Without a lane, there is no room for the label. */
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
  probe.replaceChildren(drawCard(headingOf(trace, index), cards.current[index], width, trace.run.failure?.subjects));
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
  if (!isClient) assign(element, { "data-node": name, "data-name": name, ...selectable({ kind: "node", node: index }) });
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

/** Identifies the focused node or message among those of any build. */
const focusedName = () => (root.contains(document.activeElement) ? document.activeElement?.getAttribute("data-name") : null);

/** @param {{reusesHeights?: boolean}} options Measuring a card lays out the page, which takes most of a build's time. */
function build({ reusesHeights = false } = {}) {
  const { trace } = player;
  if (!trace || !area.width) return;
  if (needed.topology !== topologyOf(trace)) needed = { topology: topologyOf(trace), links: new Set(), heights: new Map() };
  for (const { from, to } of trace.messages) needed.links.add(linkKey(trace, from, to));
  stage = place(trace, area, (index, width) => (reusesHeights && needed.heights.get(`${index} ${width}`)) || measure(trace, index, width));
  const { boxes, size, backdrop, scale = 1 } = stage;
  const focused = focusedName();
  nodes = boxes.map((box, index) => buildBox(trace, index, box));
  links = new Map([...needed.links].map((key) => [key, buildLink(trace, key, boxes, size)]));
  messages.clear();
  messageLayer.replaceChildren();
  const parts = [...links.values(), ...nodes].map(({ element }) => element), signs = [...links.values()].map(({ sign }) => sign);
  const frame = { viewBox: `0 0 ${size.width} ${size.height}`, width: Math.floor(size.width * scale), height: Math.floor(size.height * scale) };
  assign(root, frame).replaceChildren(backdrop ?? "", ...parts, ...signs, messageLayer);
  update();
  const successor = [...nodes, ...messages.values()].find(({ element }) => focused && element.dataset.name === focused);
  successor?.element.focus({ preventScroll: true });
}

/** Draws new cards, in larger boxes if they need them. */
function showCards() {
  const { trace } = player;
  if (!trace || !area.width || view.hidden) return;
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
    if (node.card !== card || node.status !== status) node.content.replaceChildren(drawCard(heading, card, node.box.width, trace.run.failure?.subjects));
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
 * @param {boolean} isOneWay
 */
function cutSign(path, isOneWay) {
  // Links of a symmetric ring cross at their middles.
  const point = along(path, 0.42);
  if (!isOneWay) return [svg("path", { d: "M-7-7 7 7M7-7-7 7", transform: translate(point) })];
  const turned = (/** @type {Point & {angle: number}} */ at) => `${translate(at)} rotate(${((at.angle * 180) / Math.PI).toFixed(1)})`;
  return [
    svg("path", { d: "M-18 0H0M-7-6 0 0-7 6M5-10V10", transform: turned(point) }),
    svg("path", { class: "open", d: "M-9-6 0 0-9 6", transform: turned(along(reversed(path), 1)) }),
  ];
}

/** Returns the boxes of the labels of one-way cuts. */
const cutLabels = () => [...links.values()].flatMap(({ label }) => label ?? []);

/**
 * Returns a box for the label of a one-way cut, if there is room beside its link.
 * @param {Route} path
 * @param {string} text
 */
function cutLabel(path, text) {
  const size = { width: text.length * LETTER_WIDTH, height: 14 }, { angle } = along(path, 0.5);
  const offset = 20 + (Math.abs(Math.sin(angle)) * size.width) / 2;
  const lane = freeLane(path, size, { boxes: [...stage.boxes, ...cutLabels()], size: stage.size }, [offset, -offset, 0]);
  return lane ? { ...along(path, (lane.first + lane.last) / 2, lane.offset), ...size } : undefined;
}

/** @param {Trace} trace */
function updateLinks(trace) {
  const { cursor, selection } = player;
  const blocked = new Set(trace.blockedLinks(cursor.time).map(([from, to]) => `${boxOf(trace, from)} ${boxOf(trace, to)}`));
  const name = (/** @type {number} */ index) => (trace.isClient(index) ? "clients" : trace.name(index));
  for (const link of links.values()) {
    const { from, to, path, element, sign } = link, there = blocked.has(`${from} ${to}`), back = blocked.has(`${to} ${from}`);
    const oneWay = there !== back && (there ? `${name(from)} → ${name(to)} cut` : `${name(to)} → ${name(from)} cut`);
    const cut = oneWay || String(there);
    if (link.cut !== cut) {
      Object.assign(link, { cut, label: undefined });
      if (oneWay && !stage.wire) link.label = cutLabel(path, oneWay);
      sign.replaceChildren(...(there || back ? cutSign(there ? path : reversed(path), there !== back) : []));
      if (link.label) sign.append(svg("text", { transform: translate(link.label) }, oneWay));
    }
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
  const text = `${lost ? "✕ " : ""}${trace.label(message)}`, width = text.length * LETTER_WIDTH + 14;
  const colour = trace.isClient(from) || trace.isClient(to) ? "client" : `m${trace.events.label[sent] % 5}`;
  const description = `${trace.label(message)} from ${trace.name(from)} to ${trace.name(to)}${lost ? ", lost" : ""}`;
  const path = routeOf(trace, message), { angle } = along(path, 0.5), label = { width, height: LABEL_HEIGHT };
  const reach = Math.min(width / 2 / Math.abs(Math.cos(angle)), LABEL_HEIGHT / 2 / Math.abs(Math.sin(angle)));
  const element = svg(
    "g",
    { class: `message ${lost ? "lost" : colour}`, "data-message": trace.label(message), "data-name": `${trace.number(sent)} ${message.until}`, "aria-label": description, ...selectable({ kind: "message", message }) },
    svg("title", {}, trace.viewer.clip(trace.viewer.textOf(sent), 300)),
    svg("circle", { r: 6 }),
    svg("path", { d: "M-3-6 8 0-3 6z", transform: `rotate(${((angle * 180) / Math.PI).toFixed(1)}) translate(${reach.toFixed(1)} 0)` }),
    svg("rect", { x: -width / 2, y: -LABEL_HEIGHT / 2, ...label, rx: 6 }),
    svg("text", {}, text),
  );
  messageLayer.append(element);
  // A layout with wires leaves no room for labels.
  return { element, label, lane: stage.wire ? null : freeLane(path, label, stage, LANE_OFFSETS), wire: stage.wire?.(boxOf(trace, from), boxOf(trace, to)) };
}

/**
 * Moves the messages. One is a dot if it is no part of the story, or if its label would cover a card or an earlier label.
 * A dot is not drawn while it would cover a label or a card.
 * @param {Trace} trace
 */
function updateMessages(trace) {
  const { cursor, selection } = player, inFlight = new Set(trace.inFlight(cursor).slice(-MESSAGES_MAX));
  for (const [message, { element }] of messages) {
    if (inFlight.has(message)) continue;
    element.remove();
    messages.delete(message);
  }
  const dimmed = new Set([...inFlight].filter((message) => isBackground(trace, message, cursor.time))), taken = cutLabels();
  /** @type {[SVGGElement, Box][]} */
  const dots = [];
  for (const message of inFlight) {
    const drawn = messages.get(message) ?? buildMessage(trace, message), { element, label, wire } = drawn;
    messages.set(message, drawn);
    const isSelected = selection?.kind === "message" && selection.message === message, isDimmed = dimmed.has(message) && !isSelected;
    const lane = isDimmed || inFlight.size - dimmed.size > LABELS_MAX ? null : drawn.lane, { first, last, offset } = lane ?? DOT_LANE;
    const progress = (cursor.time - message.since) / (message.until - message.since || 1), share = first + progress * (last - first);
    const box = { ...(wire ? alongLine(wire, share) : along(routeOf(trace, message), share, offset)), ...label };
    const hasLabel = lane !== null && taken.every((other) => areApart(box, other, 1));
    if (hasLabel) taken.push(box);
    else if (!isSelected) dots.push([element, { ...box, width: DOT_SIZE, height: DOT_SIZE }]);
    element.classList.remove("yielding");
    element.classList.toggle("unlabelled", !hasLabel);
    element.classList.toggle("dimmed", isDimmed);
    assign(element, { transform: translate(box), "aria-pressed": String(isSelected) });
  }
  // The text of a card ends before its edge.
  const texts = [...taken, ...stage.boxes.map((box) => ({ ...box, width: box.width - DOT_SIZE, height: box.height - DOT_SIZE }))];
  for (const [element, dot] of dots) element.classList.toggle("yielding", !texts.every((box) => areApart(dot, box, 0)));
}

function update() {
  if (!player.trace || !area.width || nodes.length === 0) return;
  updateNodes(player.trace);
  updateLinks(player.trace);
  updateMessages(player.trace);
}

/** A view that grows with the drawing offers only its least height. */
const readArea = () => ({ width: view.clientWidth, height: parseFloat(getComputedStyle(view).minHeight) || view.clientHeight });

player.loaded.listen(() => {
  nodes = [];
  // The run's caption and timeline take room from the view, so the build waits for the other listeners.
  queueMicrotask(() => {
    if (area.width && view.clientWidth) area = readArea();
    build({ reusesHeights: true });
  });
});
player.moved.listen(update);
player.selected.listen(update);
narration.loaded.listen(update);
cards.changed.listen(showCards);
new ResizeObserver(() => {
  const before = area;
  area = readArea();
  // Building changes the view's height on a phone, which must not happen inside the observer.
  if (area.width !== before.width || area.height !== before.height) requestAnimationFrame(() => build());
}).observe(view);
root.addEventListener("pointerdown", (event) => {
  if (event.target === root) player.select(null);
});
