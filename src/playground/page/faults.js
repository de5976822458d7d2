// The scenario's fault rules, with links to their injections and a button to remove each.

import { perform } from "./activity.js";
import { button, byId, fill, html, plural } from "./dom.js";
import { timeLink } from "./overview.js";
import { player } from "./player.js";
import { session } from "./session.js";
import { definePanel } from "./tabs.js";
import { term } from "./terms.js";

/** @import { Trace } from "./trace.js" */
/** @import { Run } from "./types.js" */

const LINKS_MAX = 6;

/**
 * @param {Trace} trace
 * @param {Run["faults"][number]} fault
 */
function faultItem({ run, events }, { id, text, injected }) {
  const numbers = run.page.background.rules.find((rule) => rule.id === id)?.events ?? [];
  const indices = numbers.map((number) => number - events.first).filter((event) => event >= 0 && event < events.n);
  const kind = /\bdo:\s*(\w+)/.exec(text)?.[1];
  const remove = async () => {
    await perform("Simulating", (task) => session.edit([{ type: "remove_fault", id }], task));
    byId("tab-faults").focus();
  };
  return html(
    "li",
    { class: "entry", "data-fault": id },
    html("div", { class: "heading" }, html("span", {}, html("strong", {}, id), " ", kind && term(kind)), button({ "aria-label": `Remove ${id}`, click: remove }, "Remove")),
    html("code", {}, text),
    html(
      "p",
      { class: "bar quiet" },
      injected ? `Injected ${plural(injected, "time")}` : "Not injected in this run",
      ...indices.slice(0, LINKS_MAX).map((event) => timeLink(events.at[event], () => player.seekEvent(event))),
    ),
  );
}

definePanel("faults", () => {
  const { trace } = player;
  if (!trace || !session.run) return fill(byId("faults"), html("p", { class: "note" }, "There is no run to show."));
  const items = trace.run.faults.map((fault) => faultItem(trace, fault));
  fill(
    byId("faults"),
    html("p", { class: "note" }, items.length === 0 && "This scenario has no faults. ", "To add a fault, click a node, a link or a message."),
    html("ul", { class: "plain" }, ...items),
  );
});
