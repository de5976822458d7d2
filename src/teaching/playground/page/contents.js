// The contents of a system's components at the cursor, below its diagram: handlers, rows, locks and backlogs.
//
// Each strip of a card is a table. A cell's caption is a key, which a click follows. Tables that do not
// fit in the view appear on request.

import { representatives } from "./architecture.js";
import { roleOf } from "./card.js";
import { cards } from "./cards.js";
import { button, byId, fill, html, plural } from "./dom.js";
import { narration } from "./narration.js";
import { player } from "./player.js";
import { keyButton } from "./story.js";

/** @import { Cell, Strip } from "./card.js" */
/** @import { Trace } from "./trace.js" */

/** The number of settled rows in a table of a node that is not selected. Those of the story have priority. */
const ROWS_MAX = 4;
/** In a system of at most this many nodes, standbys and followers show their tables too. */
const SMALL_NODES_MAX = 8;
const NAMES_MAX = 3;
/** In pixels, below a table and below its last row. */
const MARGIN = 6;
const LEGEND = { call: "call", transaction: "transaction", feed: "outbox, change stream or publish", subscription: "subscription", webhook: "webhook" };

const legend = html("span"), more = button({ id: "more-tables", class: "link", click: toggleTables });
const footer = html("p", { id: "connections" }, legend, more), partitions = html("p", { id: "partitions" }), tables = html("div", { id: "contents" });
let showsAll = false, frame = 0;

/** Hides the tables that the view would cut. Those at the top lose their last rows instead. */
function fitTables() {
  if (tables.hidden) return;
  const sections = [...tables.querySelectorAll("section")];
  for (const element of tables.querySelectorAll("[hidden]")) element.removeAttribute("hidden");
  const isCut = (/** @type {HTMLElement} */ { offsetTop, offsetHeight }, margin = 0) => offsetTop + offsetHeight + margin > tables.clientHeight - MARGIN;
  const cut = sections.filter((section) => isCut(section) && section.offsetTop > sections[0].offsetTop);
  const cutRows = sections.filter((section) => !cut.includes(section)).flatMap((section) => [...section.querySelectorAll("li")]).filter((item) => isCut(item, MARGIN));
  for (const element of [...cut, ...cutRows]) element.hidden = !showsAll;
  more.hidden = cut.length + cutRows.length === 0;
  more.textContent = showsAll ? "Show less" : cut.length > 0 ? plural(cut.length, "more table") : plural(cutRows.length, "more row");
}

function toggleTables() {
  showsAll = !showsAll;
  const first = tables.querySelector("[hidden]");
  fitTables();
  tables.scrollTop = first instanceof HTMLElement ? first.offsetTop : 0;
}

/** @param {Cell} cell */
const row = ({ caption, text, tone, is_tentative: isTentative }) => html(
  "li",
  { class: `tone-${tone} ${isTentative ? "tentative" : ""}` },
  caption && keyButton(caption),
  html("span", {}, text),
);

/**
 * @param {Trace} trace
 * @param {number} node
 * @param {Strip} strip
 * @param {boolean} isSelected
 */
function table(trace, node, { label, cells }, isSelected) {
  const name = trace.name(node), isDown = trace.active("down", player.cursor.time).some((span) => span.node === node);
  const settled = cells.filter(({ tone }) => tone === "plain"), told = settled.filter(({ caption }) => narration.tells(caption));
  const older = isSelected ? [] : [...settled.filter((cell) => !told.includes(cell)), ...told].slice(0, -ROWS_MAX);
  const role = roleOf({ name, role: "", status: isDown ? "down" : "up" }, cards.current[node]);
  return html(
    "section",
    { "data-owner": name },
    html("h3", {}, html("b", {}, name), role && ` (${role.text})`, ` ${label}`),
    html("ul", {}, older.length > 0 && html("li", { class: "quiet" }, "…"), ...cells.filter((cell) => !older.includes(cell)).map(row)),
  );
}

function render() {
  const { trace, selection } = player, architecture = trace?.run.architecture;
  footer.hidden = tables.hidden = !architecture;
  if (!trace || !architecture) return;
  const selected = selection?.kind === "node" ? selection.node : -1, told = narration.steps.flatMap(({ nodes }) => nodes);
  const rank = (/** @type {number} */ node) => (node === selected ? 0 : told.includes(node) ? 1 : 2);
  const shown = architecture.components.flatMap((component) => (trace.nodes <= SMALL_NODES_MAX ? component.nodes : representatives(component)));
  const nodes = [...new Set(shown)].sort((a, b) => rank(a) - rank(b));
  const strips = (/** @type {number} */ node) => cards.current[node]?.strips.filter(({ cells }) => cells.length > 0) ?? [];
  fill(tables, ...nodes.flatMap((node) => strips(node).map((strip) => table(trace, node, strip, node === selected))));
  cancelAnimationFrame(frame);
  frame = requestAnimationFrame(fitTables);
}

/** Names the smaller side of each partition, and marks its nodes. */
function showPartitions() {
  const { trace, cursor } = player;
  if (!trace?.run.architecture) return;
  const list = (/** @type {number[]} */ side) => (side.length > NAMES_MAX ? plural(side.length, "node") : side.map((node) => trace.name(node)).join(", "));
  const marked = new Set(), sentences = new Set();
  for (const { about } of trace.active("cuts", cursor.time)) {
    const links = trace.run.faults.find(({ id }) => id === about)?.links ?? [];
    if (links.length === 0) continue;
    const [first, second] = links[0];
    const from = links.filter(([, to]) => to === second).map(([node]) => node), to = links.filter(([node]) => node === first).map(([, node]) => node);
    const [few, many] = from.length <= to.length ? [from, to] : [to, from], isMutual = links.some(([a, b]) => a === second && b === first);
    few.forEach((node) => marked.add(trace.name(node)));
    sentences.add(isMutual ? `${list(few)} cut off from ${list(many)}` : `no messages from ${list(from)} to ${list(to)}`);
  }
  partitions.textContent = [...sentences].map((sentence) => `≠ ${sentence}`).join(" · ");
  for (const node of byId("cluster-view").querySelectorAll("[data-node]")) node.toggleAttribute("data-cut", marked.has(node.getAttribute("data-node")));
}

byId("cluster-view").append(partitions, footer, tables);
new ResizeObserver(() => requestAnimationFrame(fitTables)).observe(tables);
player.moved.listen(showPartitions);
new MutationObserver(showPartitions).observe(byId("cluster", SVGSVGElement), { childList: true });
player.loaded.listen(() => {
  partitions.hidden = !player.trace?.run.architecture || player.trace.run.page.background.cuts.length === 0;
  const links = player.trace?.run.architecture?.links ?? [], used = Object.entries(LEGEND).filter(([kind]) => links.some((link) => link.kind === kind));
  fill(legend, ...used.map(([kind, text]) => html("span", { class: `connection ${kind}` }, text)));
});
cards.changed.listen(render);
player.selected.listen(render);
narration.loaded.listen(render);
