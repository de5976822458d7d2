// The animated view: a box per node, a line per link that the run uses, and the messages in flight.
//
// All clients share one box. `build` runs for a new trace or size, and `update` for every frame.

import { assign, byId, plural, svg } from "./dom.js";
import { along, boxSize, ring } from "./geometry.js";
import { player } from "./player.js";
import { session } from "./session.js";

/** @import { Point, Size } from "./geometry.js" */
/** @import { Selection } from "./player.js" */
/** @import { Message, Trace } from "./trace.js" */

/** Beyond these counts, messages in flight lose their labels, and then are left out. */
const LABELS_MAX = 14, MESSAGES_MAX = 150;
/** Keeps a message clear of the boxes at both ends of its link. */
const LINK_MARGIN = 0.16;
const LANE_OFFSET = 12;
const LETTER_WIDTH = 8.2;

const root = byId("cluster", SVGSVGElement);
const messageLayer = svg("g");
/** @type {Size} */
let box = { width: 0, height: 0 };
/** @type {Point[]} By endpoint. */
let centres = [];
/** @type {{element: SVGGElement, status: SVGTextElement}[]} By node. */
let nodes = [];
/** @type {{from: number, to: number, element: SVGGElement}[]} */
let links = [];
/** The links that runs of this scenario have used. A link stays when a fault stops its traffic. */
let used = { names: "", keys: /** @type {Set<string>} */ (new Set()) };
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
 * @param {number} endpoint
 */
function buildBox(trace, endpoint) {
  const isClient = trace.isClient(endpoint), clients = trace.endpoints.length - trace.nodes;
  const name = isClient && clients > 1 ? plural(clients, "client") : trace.name(endpoint);
  const isLarge = box.height > 40, hasStatus = !isClient && box.height > 30;
  const status = svg("text", { class: "status", y: box.height * 0.24, display: !hasStatus && "none" });
  const element = svg(
    "g",
    { class: `${isClient ? "clients" : "node"} ${isLarge ? "large" : ""}`, transform: translate(centres[endpoint]) },
    svg("title", {}, name),
    svg("rect", { x: -box.width / 2, y: -box.height / 2, ...box, rx: isClient ? box.height / 2 : 8 }),
    svg("text", { class: "name", y: hasStatus ? -box.height * 0.17 : 0 }, trace.viewer.clip(name, Math.floor(box.width / (isLarge ? 9.5 : 7)))),
    status,
  );
  if (!isClient) assign(element, { "data-node": name, ...selectable({ kind: "node", node: endpoint }) });
  return { element, status };
}

/** @param {Trace} trace */
function buildLinks(trace) {
  const names = [session.draft.name, ...trace.endpoints.map(({ name }) => name)].join();
  if (used.names !== names) used = { names, keys: new Set() };
  for (const { from, to } of trace.messages) used.keys.add(linkKey(trace, from, to));
  return [...used.keys].map((key) => {
    const [from, to] = key.split(" ").map(Number), [a, b] = [centres[from], centres[to]];
    const line = { x1: a.x, y1: a.y, x2: b.x, y2: b.y };
    // With the keyboard, a link is cut from the actions of its node.
    const element = svg(
      "g",
      { class: "link", "data-link": `${trace.name(from)} ${trace.name(to)}`, pointerdown: () => player.select({ kind: "link", from, to }) },
      svg("line", { class: "target", ...line }),
      svg("line", line),
      svg("path", { d: "M-7-7 7 7M7-7-7 7", transform: translate(along(a, b, box, 0.5)) }),
    );
    return { from, to, element };
  });
}

function build() {
  const { trace } = player;
  if (!trace || !root.clientWidth) return;
  const hasClients = trace.endpoints.length > trace.nodes, count = trace.nodes + Number(hasClients);
  byId("player").classList.toggle("crowded", count > 8);
  const area = { width: root.clientWidth, height: root.clientHeight };
  box = boxSize(count, area);
  const points = ring(count, area, box);
  centres = trace.endpoints.map((_, endpoint) => points[trace.isClient(endpoint) ? 0 : endpoint + Number(hasClients)]);
  const boxes = Array.from({ length: count }, (_, endpoint) => buildBox(trace, endpoint));
  nodes = boxes.slice(0, trace.nodes);
  links = buildLinks(trace);
  messages.clear();
  messageLayer.replaceChildren();
  root.replaceChildren(...[...links, ...boxes].map(({ element }) => element), messageLayer);
  update();
}

/** @param {Trace} trace */
function updateNodes(trace) {
  const { cursor, selection } = player, { time, event } = cursor;
  const [down, paused, doubts] = [trace.active("down", time), trace.active("paused", time), trace.active("doubts", time)];
  const leaders = trace.leaders(time);
  const actor = event >= 0 && trace.events.at[event] === time && !trace.viewer.isEverywhere(event) ? trace.events.who[event] : -1;
  nodes.forEach(({ element, status }, node) => {
    const { name, role } = trace.endpoints[node], own = doubts.filter((span) => span.node === node);
    let [state, text] = ["up", name.startsWith(role) ? "up" : role];
    if (down.some((span) => span.node === node)) [state, text] = ["down", "crashed"];
    else if (paused.some((span) => span.node === node)) [state, text] = ["paused", "paused"];
    else if (own.length) [state, text] = ["in-doubt", `in doubt: ${own.length > 1 ? `${own.length} txns` : own[0].about}`];
    else if (leaders.includes(node)) [state, text] = ["leader", "★ leader"];
    const isSelected = selection?.kind === "node" && selection.node === node;
    assign(element, { "data-status": state, "data-acting": node === actor, "aria-pressed": String(isSelected), "aria-label": `${name}, ${text}` });
    status.textContent = trace.viewer.clip(text, Math.floor(box.width / 6.4));
  });
}

/** @param {Trace} trace */
function updateLinks(trace) {
  const { cursor, selection } = player;
  const blocked = new Set(trace.blockedLinks(cursor.time).map(([from, to]) => linkKey(trace, from, to)));
  for (const { from, to, element } of links) {
    element.classList.toggle("cut", blocked.has(linkKey(trace, from, to)));
    element.classList.toggle("selected", selection?.kind === "link" && selection.from === from && selection.to === to);
  }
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
  const angle = (Math.atan2(centres[to].y - centres[from].y, centres[to].x - centres[from].x) * 180) / Math.PI;
  const reach = Math.min(width / 2 / Math.abs(Math.cos((angle * Math.PI) / 180)), 11 / Math.abs(Math.sin((angle * Math.PI) / 180)));
  return svg(
    "g",
    { class: `message ${lost ? "lost" : colour}`, "data-message": trace.label(message), "aria-label": description, ...selectable({ kind: "message", message }) },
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
    const point = along(centres[message.from], centres[message.to], box, LINK_MARGIN + progress * (1 - 2 * LINK_MARGIN), LANE_OFFSET);
    assign(element, { transform: translate(point), "aria-pressed": String(selection?.kind === "message" && selection.message === message) });
  }
}

function update() {
  if (!player.trace || !root.clientWidth || nodes.length !== player.trace.nodes) return;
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
new ResizeObserver(build).observe(byId("cluster-view"));
root.addEventListener("pointerdown", (event) => {
  if (event.target === root) player.select(null);
});
