// The state of a node at the current event. The back end replays the run up to that event.

import { messageOf } from "./activity.js";
import { byId, fill, html, seconds } from "./dom.js";
import { player } from "./player.js";
import { backend, session, subjectOf } from "./session.js";
import { definePanel, showTab } from "./tabs.js";

/** @import { Child } from "./dom.js" */
/** @import { Trace } from "./trace.js" */

/** The least time between two requests during playback. */
const INTERVAL_MS = 200;
const VALUE_LENGTH_MAX = 4000;

/** @typedef {{name: string, value: string, parts: Outline[], count: number | null}} Outline A value and its parts. */

const panel = byId("state");
const choice = html("select", { id: "state-node", change: ({ target }) => player.select({ kind: "node", node: target.selectedIndex }) });
const when = html("span", { class: "quiet" });
const body = html("div");
/** @type {{trace: Trace, node: number, event: number, fields: Outline[]} | null} */
let shown = null;
let isLoading = false;

/** @param {string} text */
const clipped = (text) => (text.length > VALUE_LENGTH_MAX ? `${text.slice(0, VALUE_LENGTH_MAX)}…` : text);

/**
 * Draws a value on one line if its parts are plain, and otherwise as a nested list.
 * @param {Outline} outline
 * @returns {Child[]}
 */
function drawValue({ value, parts, count }) {
  if (count === 0) return [html("span", { class: "name" }, "empty")];
  const omitted = (count ?? 0) - parts.length, isFlat = parts.every((part) => part.parts.length === 0);
  const items = parts.map((part) => html("li", {}, part.name && html("span", { class: "name" }, `${part.name}: `), ...drawValue(part)));
  const earlier = omitted > 0 && html("li", { class: "name" }, `${omitted} earlier`);
  return [clipped(value), items.length > 0 && html("ul", { class: isFlat && "flat" }, earlier, ...items)];
}

/**
 * Returns the rows of the panel: the node's condition, its state's fields, and its pending work.
 * @param {{fields: [string, string][], state: Outline | null}} response
 * @returns {Outline[]}
 */
function rowsOf({ fields, state }) {
  const [condition, ...pending] = fields.map(([name, text]) => {
    const parts = text.split(" · ").map((value) => ({ name: "", value, parts: [], count: null }));
    return { name, value: "", parts, count: null };
  });
  const hasFields = state && state.count === null && state.parts.length > 0 && state.parts.every(({ name }) => name);
  return [condition, ...(hasFields ? state.parts : state ? [{ ...state, name: "state" }] : []), ...pending];
}

/**
 * @param {Outline[]} fields
 * @param {Outline[] | undefined} previous The fields that were shown before; changes are marked.
 */
function table(fields, previous) {
  const rows = fields.map((field) => html(
    "tr",
    { class: previous && JSON.stringify(previous.find(({ name }) => name === field.name)) !== JSON.stringify(field) && "changed", "data-field": field.name },
    html("th", { scope: "row" }, field.name),
    html("td", {}, html("div", { class: "outline" }, ...drawValue(field))),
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
  /** @type {Outline[]} */
  let fields = [];
  try {
    const request = { type: "inspect", ...subjectOf(session.draft), event: trace.number(event), node: trace.name(node) };
    fields = rowsOf(await backend.request(request));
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
