// Shows the report's sequence diagram of the story, or of a followed key. The names of the lanes stay
// in place while the rows scroll.

import { assign, byId, fill, svg } from "./dom.js";
import { drawing, goToClicked, markStep } from "./drawings.js";
import { narration } from "./narration.js";
import { session } from "./session.js";
import { definePanel, showTab } from "./tabs.js";

const tab = byId("tab-sequence");
const rows = byId("sequence-rows");

/** Returns the markup of the wide and the narrow diagram, if there is one. */
const layouts = () => (narration.followed ?? session.run?.failure)?.sequence ?? [];

/**
 * Moves the names of a diagram's lanes into a picture of their own, and returns it.
 * @param {Element} diagram
 */
function splitOffLanes(diagram) {
  const number = (/** @type {Element} */ element, /** @type {string} */ name) => Number(element.getAttribute(name));
  const bottoms = [...diagram.querySelectorAll(".lanes rect")].map((box) => number(box, "y") + number(box, "height"));
  const top = Math.max(...bottoms) + 1;
  const width = number(diagram, "width");
  const height = number(diagram, "height") - top;
  assign(diagram, { height, viewBox: `0 ${top} ${width} ${height}` });

  const lanes = svg("svg", { class: diagram.classList.value, viewBox: `0 0 ${width} ${top}` });
  const lifelines = [...diagram.querySelectorAll(".rule")].map((line) => line.cloneNode());
  lanes.append(...lifelines, ...diagram.querySelectorAll(".lanes"));
  return lanes;
}

const invalidate = definePanel("sequence-view", () => {
  const diagrams = layouts().map(drawing);
  fill(byId("sequence-lanes"), ...diagrams.map(splitOffLanes));
  fill(rows, ...diagrams);
  markStep(rows);
});

narration.loaded.listen(() => {
  tab.hidden = layouts().length === 0;
  if (tab.hidden && !byId("sequence-view").hidden) showTab("tab-cluster");
  invalidate();
});
narration.opened.listen(() => {
  if (!tab.hidden) showTab(tab.id);
});
narration.moved.listen(() => markStep(rows));
rows.addEventListener("click", goToClicked);
// Hidden rows cannot scroll, so they catch up when their tab is shown.
new ResizeObserver(() => markStep(rows)).observe(rows);
