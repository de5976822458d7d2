// The bar that injects a fault into the selected node, link or message at the current time.

import { notify, perform } from "./activity.js";
import { button, byId, fill, html, seconds } from "./dom.js";
import { player } from "./player.js";
import { session } from "./session.js";
import { term } from "./terms.js";

/** @import { Child } from "./dom.js" */
/** @import { Message, Trace } from "./trace.js" */
/** @import { Action } from "./types.js" */

const DURATIONS = ["10ms", "100ms", "500ms", "1s", "2s", "5s", "forever"];

const HINT = "Click a node to crash or pause it, a link to partition it, or a message to drop it.";
const SYSTEM_HINT = "Click a node to crash, pause or partition it, a message to drop it, or a key to follow it.";

let duration = "2s";

/** @param {Event} event */
function chooseDuration({ target }) {
  if (target instanceof HTMLSelectElement) duration = target.value;
}

const durationChoice = () => html("select", { id: "duration", change: chooseDuration }, ...DURATIONS.map((value) => html("option", { selected: value === duration }, value)));

/** Returns the next whole microsecond, because a fault precedes the events of its own instant. */
const faultTime = () => (Math.floor(player.cursor.time / 1000) + 1) * 1000;

/** @param {Trace} trace */
const isTooLate = (trace) => faultTime() >= trace.run.faults_until;

/** @param {Action} action */
function inject(action) {
  const at = faultTime(), timed = { ...action, at, duration };
  perform("Simulating", async (task) => {
    const [note] = await session.edit([timed], task, at);
    if (note) notify(note);
  });
}

/**
 * @param {string} id
 * @param {string} label
 * @param {Action} action
 */
const faultButton = (id, label, action) => button({ id, class: "fault", click: () => inject(action) }, label);

/**
 * @param {Trace} trace
 * @param {Child[]} controls
 */
function timedFaults(trace, ...controls) {
  if (!isTooLate(trace)) return [...controls, html("label", {}, "for ", durationChoice())];
  const time = seconds(trace.run.faults_until);
  if (trace.run.faults_until >= trace.end) return ["The run has ended. Go back to inject a fault."];
  return [html("span", {}, `Go back to before ${time} to inject a fault: the rest is the `, term("quiet_tail", "quiet tail"), ".")];
}

/**
 * @param {Trace} trace
 * @param {number} index
 */
function nodeActions(trace, index) {
  const node = trace.name(index), peers = trace.endpoints.slice(0, trace.nodes + 1).filter(({ name }) => name !== node);
  const peer = html(
    "select",
    { id: "peer", "aria-label": "The other end of the link" },
    ...peers.map(({ name, role }) => html("option", { value: name }, role === "client" ? "clients" : name)),
  );
  const cut = button({ id: "cut", class: "fault", click: () => inject({ type: "cut", from: node, to: byId("peer", HTMLSelectElement).value }) }, "Partition from");
  return [
    html("strong", {}, node),
    ...timedFaults(
      trace,
      faultButton("crash", "Crash", { type: "crash", node }),
      faultButton("pause", "Pause", { type: "pause", node }),
      faultButton("isolate", "Isolate", { type: "cut", from: node }),
      peers.length > 0 && html("span", { class: "joined" }, cut, peer),
    ),
  ];
}

/**
 * @param {Trace} trace
 * @param {{from: number, to: number}} link
 */
function linkActions(trace, link) {
  const from = trace.name(link.from), to = trace.name(link.to);
  return [html("strong", {}, `${from} ↔ ${trace.isClient(link.to) ? "clients" : to}`), ...timedFaults(trace, faultButton("cut", "Partition", { type: "cut", from, to }))];
}

/**
 * @param {Trace} trace
 * @param {Message} message
 */
function messageActions(trace, message) {
  const { from, to, sent, lost } = message, text = trace.viewer.textOf(sent);
  const drop = () => perform("Simulating", (task) => session.edit([{ type: "drop", event: trace.number(sent) }], task));
  /** @type {Child} */
  let control = button({ id: "drop", class: "fault", click: drop }, "Drop message");
  if (lost) control = "This message is lost.";
  else if (message.since >= trace.run.faults_until) control = html("span", {}, "A message cannot be dropped in the ", term("quiet_tail", "quiet tail"), ".");
  return [html("strong", {}, `${trace.name(from)} → ${trace.name(to)}`), control, html("code", { title: text }, text)];
}

let wasTooLate = false;

function render() {
  const { trace, selection } = player, bar = byId("actions"), hadFocus = bar.contains(document.activeElement);
  if (!trace || !session.run) return fill(bar, html("span", { class: "quiet" }, trace && "This is the previous run."));
  wasTooLate = isTooLate(trace);
  if (selection?.kind === "node") fill(bar, ...nodeActions(trace, selection.node));
  else if (selection?.kind === "link") fill(bar, ...linkActions(trace, selection));
  else if (selection?.kind === "message") fill(bar, ...messageActions(trace, selection.message));
  else fill(bar, html("span", { class: "quiet" }, trace.run.architecture ? SYSTEM_HINT : HINT));
  if (hadFocus && !bar.contains(document.activeElement)) byId("play").focus({ preventScroll: true });
}

session.changed.listen(render);
player.selected.listen(render);
player.moved.listen(() => {
  if (player.trace && wasTooLate !== isTooLate(player.trace)) render();
});
