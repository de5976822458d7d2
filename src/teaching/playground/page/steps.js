// The protocol's steps. Unticking one runs the protocol without it.

import { perform } from "./activity.js";
import { byId, fill, html } from "./dom.js";
import { inline } from "./exercise_markdown.js";
import { resetControl } from "./reconcile.js";
import { session } from "./session.js";
import { definePanel } from "./tabs.js";
import { term } from "./terms.js";

/** @import { Run } from "./types.js" */

/** @param {Run["steps"][number]} step */
function stepItem({ name, description, guards, omitted }) {
  const change = async (/** @type {{target: HTMLInputElement}} */ { target }) => {
    const action = { type: "step", name, omitted: !target.checked };
    await perform("Simulating", (task) => session.edit([action], task));
    // A refused edit does not render the panel again.
    resetControl(target);
  };
  const box = html("input", { type: "checkbox", id: `step-${name}`, checked: !omitted, change });
  return html(
    "li",
    { class: "entry step" },
    box,
    html("label", { for: box.id }, name),
    html("p", { class: "quiet" }, ...inline(description), ...(guards ? [" Guards ", term(guards), "."] : [])),
  );
}

definePanel("steps", () => {
  const steps = session.run?.steps;
  if (!steps?.length) return fill(byId("steps"), html("p", { class: "note" }, steps ? "This protocol has no steps that can be omitted." : "There is no run to show."));
  fill(
    byId("steps"),
    html("p", { class: "note" }, "Untick a step to run the protocol without it. Most omissions matter only under faults, so then look for a failing seed."),
    html("ul", { class: "plain" }, ...steps.map(stepItem)),
  );
});
