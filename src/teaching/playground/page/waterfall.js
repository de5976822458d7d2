// Shows the report's waterfall of a system: the requests of the story or of a followed key, or else
// the slowest request. It is requested only while its tab is open.

import { messageOf } from "./activity.js";
import { byId, fill, html } from "./dom.js";
import { drawing, goToClicked, markStep } from "./drawings.js";
import { narration } from "./narration.js";
import { player } from "./player.js";
import { backend, session, subjectOf } from "./session.js";
import { definePanel, showTab } from "./tabs.js";

const panel = byId("waterfall-view");

async function render() {
  const { draft, run } = session, { followed } = narration;
  if (!run?.architecture) return;
  panel.ariaBusy = "true";
  const subject = followed ? `The requests with ${followed.key}` : run.failure ? "The requests in the story" : "The slowest request";
  /** @type {Node[]} */
  let content;
  try {
    /** @type {{waterfall: string[] | null}} */
    const { waterfall } = followed ?? await backend.request({ type: "follow", ...subjectOf(draft) });
    content = waterfall ? [html("h2", {}, subject), ...waterfall.map(drawing)] : [html("p", { class: "note" }, "This run has no requests.")];
  } catch (error) {
    content = [html("p", { class: "error" }, messageOf(error))];
  }
  if (session.run !== run || narration.followed !== followed) return;
  fill(panel, ...content);
  markStep(panel);
  panel.ariaBusy = "false";
}

const invalidate = definePanel("waterfall-view", render);

narration.moved.listen(() => markStep(panel));
narration.loaded.listen(() => {
  const isSystem = Boolean(player.trace?.run.architecture);
  byId("tab-waterfall").hidden = !isSystem;
  if (!isSystem && !panel.hidden) showTab("tab-cluster");
  if (narration.followed) {
    showTab("tab-overview");
    if (isSystem) showTab("tab-waterfall");
  }
  invalidate();
});
panel.addEventListener("click", goToClicked);
