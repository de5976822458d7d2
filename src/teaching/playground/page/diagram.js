// Shows the report's space-time diagram, with the story's captions and a line at the current time.

import { byId } from "./dom.js";
import { narration } from "./narration.js";
import { player } from "./player.js";

/** Clients are shown at first only if each has this many pixels, or they would push the nodes out of view. */
const WIDTH_PER_CLIENT = 400;
/** The diagram scrolls when the current time is this close to an edge, in pixels. */
const EDGE = 60;

const scroller = byId("scroller");
const showClients = byId("show-clients", HTMLInputElement);
let clients = -1;

/** Lays the diagram out if it is visible. */
export function layOutDiagram() {
  const { trace } = player;
  if (!trace) return;
  const { viewer } = trace, all = trace.endpoints.map((_, endpoint) => endpoint).slice(trace.nodes);
  if (!scroller.clientWidth) {
    viewer.diagram.scale = null;
    return;
  }
  if (clients !== all.length) showClients.checked = all.length * WIDTH_PER_CLIENT <= scroller.clientWidth;
  clients = all.length;
  viewer.view.hide = showClients.checked ? [] : all;
  viewer.diagram.captions = narration.steps.map(({ at, event, kind, text }, index) => {
    const own = (event ?? -1) - trace.events.first, isFault = kind !== "action" && kind !== "evidence";
    return { event: trace.events.at[own] === at ? own : viewer.lastAt(at), text: `${narration.markOf(index)}${kind === "violation" ? "" : "."} ${text}`, isFault };
  });
  viewer.readColours();
  viewer.layOut();
  followCursor();
}

function followCursor() {
  const { trace, cursor } = player, scale = trace?.viewer.diagram.scale;
  if (!trace || !scale) return;
  const { viewer, events } = trace, row = scale.y[cursor.event];
  const isAtEvent = events.at[cursor.event] === cursor.time;
  const y = isAtEvent && !Number.isNaN(row) ? row : viewer.yAt(scale, cursor.time);
  viewer.view.e = isAtEvent ? cursor.event : -1;
  viewer.diagram.now = isAtEvent && !Number.isNaN(row) ? null : y;
  viewer.diagram.caption = narration.isAtStep ? narration.index : -1;
  const top = scroller.scrollTop, height = scroller.clientHeight;
  if (y < top + EDGE || y > top + height - EDGE) scroller.scrollTop = y - (player.playing ? height - EDGE : height / 2);
  if (isAtEvent && !player.playing) viewer.reveal(cursor.event);
  const lines = scale.notes.filter(({ caption }) => caption === viewer.diagram.caption).map((note) => note.y);
  if (lines.length > 0) scroller.scrollTop = Math.min(Math.max(scroller.scrollTop, Math.max(...lines) + EDGE / 2 - height), lines[0] - EDGE);
  viewer.redraw();
}

/**
 * Returns the event or message under the pointer, or -1.
 * @param {MouseEvent} event
 */
function eventAt(event) {
  const { left, top } = byId("canvas").getBoundingClientRect(), viewer = player.trace?.viewer;
  return viewer?.diagram.scale ? viewer.hit(event.clientX - left, event.clientY - top) : -1;
}

/** @param {MouseEvent} click */
function select(click) {
  const { trace } = player, event = eventAt(click);
  if (!trace || event < 0) return;
  const message = trace.messages.find(({ sent, arrival }) => sent === event || arrival === event), node = trace.events.who[event];
  player.seekEvent(event);
  if (message) player.select({ kind: "message", message });
  else player.select(trace.isClient(node) || trace.viewer.isEverywhere(event) ? null : { kind: "node", node });
}

for (const { loaded } of [player, narration]) {
  loaded.listen(() => {
    if (!byId("diagram-view").hidden) layOutDiagram();
  });
}
narration.moved.listen(followCursor);
new ResizeObserver(layOutDiagram).observe(scroller);
showClients.addEventListener("change", layOutDiagram);
scroller.addEventListener("click", select);
scroller.addEventListener("pointermove", (move) => {
  const event = eventAt(move);
  scroller.title = event < 0 ? "" : (player.trace?.viewer.textOf(event) ?? "");
  scroller.classList.toggle("pointing", event >= 0);
});
scroller.addEventListener("scroll", () => {
  if (player.trace?.viewer.diagram.scale) player.trace.viewer.redraw();
}, { passive: true });
