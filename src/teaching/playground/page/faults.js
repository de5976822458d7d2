// The scenario's fault rules, with links to their injections and a button to remove each.

import { perform } from "./activity.js";
import { button, byId, fill, html, plural, rescueFocus } from "./dom.js";
import { timeLink } from "./overview.js";
import { player } from "./player.js";
import { session } from "./session.js";
import { definePanel } from "./tabs.js";
import { term } from "./terms.js";

/** @import { Trace } from "./trace.js" */
/** @import { Fault } from "./types.js" */

const LINKS_MAX = 6;

/**
 * @param {Trace} trace
 * @param {Fault} fault
 */
function faultItem({ run, events }, { id, text, injected, event: sent, chaos }) {
  const numbers = sent ? [sent] : run.page.background.rules.find((rule) => rule.id === id)?.events ?? [];
  const indices = numbers.map((number) => number - events.first).filter((event) => event >= 0 && event < events.n);
  const kind = /\bdo:\s*(\w+)/.exec(text)?.[1];
  const verb = chaos ? "Switch off" : "Remove";
  const remove = async () => {
    await perform("Simulating", (task) => session.edit([chaos ? { type: "set", path: chaos.path, value: "false" } : { type: "remove_fault", id }], task));
    rescueFocus(byId("tab-faults"));
  };
  return html(
    "li",
    { class: "entry", "data-fault": id },
    html("div", { class: "heading" }, html("span", {}, html("strong", {}, id), " ", kind && term(kind)), button({ "aria-label": `${verb} ${chaos?.kind ?? id}`, click: remove }, verb)),
    chaos ? html("p", {}, "Drawn for this seed by ", term("chaos"), `, as part of its ${chaos.kind}.`) : html("code", {}, text),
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
