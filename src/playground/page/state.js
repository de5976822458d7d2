// The state of a node at the current event. The back end replays the run up to that event.

import { messageOf } from "./activity.js";
import { byId, fill, html, seconds } from "./dom.js";
import { player } from "./player.js";
import { backend, session, subjectOf } from "./session.js";
import { definePanel, showTab } from "./tabs.js";

/** @import { Trace } from "./trace.js" */

/** The least time between two requests during playback. */
const INTERVAL_MS = 200;
const VALUE_LENGTH_MAX = 4000;

const panel = byId("state");
const choice = html("select", { id: "state-node", change: ({ target }) => player.select({ kind: "node", node: target.selectedIndex }) });
const when = html("span", { class: "quiet" });
const body = html("div");
/** @type {{trace: Trace, node: number, event: number, fields: Map<string, string>} | null} */
let shown = null;
let isLoading = false;

/**
 * @param {Map<string, string>} fields
 * @param {Map<string, string> | undefined} previous The fields that were shown before; changes are marked.
 */
function table(fields, previous) {
  const rows = [...fields].map(([name, value]) => html(
    "tr",
    { class: previous && previous.get(name) !== value && "changed", "data-field": name },
    html("th", { scope: "row" }, name),
    html("td", {}, html("div", {}, value.length > VALUE_LENGTH_MAX ? `${value.slice(0, VALUE_LENGTH_MAX)}…` : value)),
  ));
  return html("table", { class: "state" }, html("tbody", {}, ...rows));
}

/** Keeps one request in flight, and repeats it until the panel shows the current event. */
async function render() {
  const { trace, cursor: { event } } = player, node = choice.selectedIndex;
  if (!trace || !session.run || isLoading || node < 0) return;
  if (shown?.trace === trace && shown.node === node && shown.event === event) return;
  isLoading = true;
  panel.ariaBusy = "true";
  let fields = new Map();
  try {
    const request = { type: "inspect", ...subjectOf(session.draft), event: trace.number(event), node: trace.name(node) };
    fields = new Map((await backend.request(request)).fields);
    fill(body, table(fields, shown?.trace === trace && shown.node === node ? shown.fields : undefined));
  } catch (error) {
    fill(body, html("p", { class: "error" }, messageOf(error)));
  }
  when.textContent = `after event ${trace.number(event)}${event < 0 ? "" : `, at ${seconds(trace.events.at[event], 4)}`}`;
  shown = { trace, node, event, fields };
  if (player.playing) await new Promise((resolve) => setTimeout(resolve, INTERVAL_MS));
  isLoading = false;
  panel.ariaBusy = "false";
  invalidate();
}

const invalidate = definePanel("state", render);

panel.append(html("p", { class: "bar" }, html("label", {}, "Node ", choice), when), body);
player.loaded.listen(() => {
  const nodes = player.trace?.endpoints.slice(0, player.trace.nodes) ?? [], previous = choice.value;
  fill(choice, ...nodes.map(({ name }) => html("option", { value: name, selected: name === previous }, name)));
});
player.moved.listen(invalidate);

/** @type {unknown} */
let selectedName;
player.selected.listen(() => {
  const { selection, trace } = player, name = selection?.kind === "node" ? trace?.name(selection.node) : undefined;
  if (selection?.kind === "node" && name !== selectedName) {
    choice.selectedIndex = selection.node;
    invalidate();
    showTab("tab-state");
  }
  selectedName = name;
});
