// The playground: loads the parts of the page, binds the header, and opens the first scenario.
//
//   controls ──▶ activity (one command at a time) ──▶ session (text, seed, run) ──▶ panels
//                                                     └──▶ player (time, selection) ──▶ views
//
// `player.js` is imported first, so that it has the new trace before any panel renders.

import "./player.js";
import "./actions.js";
import "./charts.js";
import "./clicks.js";
import "./cluster.js";
import "./contents.js";
import "./diagram.js";
import "./editor.js";
import "./faults.js";
import "./keys.js";
import "./overview.js";
import "./searches.js";
import "./sequence.js";
import "./settings.js";
import "./state.js";
import "./steps.js";
import "./story.js";
import "./theme.js";
import "./timeline.js";
import "./transport.js";
import "./waterfall.js";
import { perform } from "./activity.js";
import { STARTERS, listScenarios, openShipped } from "./chooser.js";
import { byId } from "./dom.js";
import { openExerciseLink } from "./exercise.js";
import { parseSeed } from "./fragment.js";
import { showValue } from "./reconcile.js";
import { session } from "./session.js";
import { openLink } from "./sharing.js";

/** @import { Task } from "./activity.js" */

const seed = byId("seed", HTMLInputElement);

function showHeader() {
  const { draft, run, past, future } = session, title = run?.title || draft.name;
  document.title = `${title} · splitbrain`;
  document.documentElement.dataset.hash = run?.hash ?? "";
  byId("title").textContent = title;
  byId("player").classList.toggle("stale", !run);
  byId("undo").ariaDisabled = String(past.length === 0);
  byId("redo").ariaDisabled = String(future.length === 0);
  showValue(seed, draft.seed);
}

/**
 * Opens the address's exercise or scenario. If it has none, or a damaged one, opens the default.
 * @param {Task} task
 */
async function start(task) {
  try {
    if (!(await openExerciseLink(location.hash, task))) await openLink(location.hash, task);
  } finally {
    if (!session.draft.name && byId("exercise").hidden) {
      const { initial } = await listScenarios(task);
      await (initial ? session.open({ ...initial, shipped: false }, task) : openShipped(STARTERS[0], "1", task));
    }
  }
}

session.changed.listen(showHeader);
seed.addEventListener("change", () => {
  const text = seed.value.trim();
  perform("Simulating", (task) => session.open({ ...session.draft, seed: parseSeed(text) }, task)).then(() => {
    showValue(seed, session.draft.seed);
  });
});
byId("undo").addEventListener("click", () => perform("Simulating", (task) => session.undo(task)));
byId("redo").addEventListener("click", () => perform("Simulating", (task) => session.redo(task)));
byId("help").addEventListener("click", () => byId("manual", HTMLDialogElement).showModal());
for (const dialog of document.querySelectorAll("dialog")) {
  dialog.querySelector("[data-close]")?.addEventListener("click", () => dialog.close());
}
perform("Loading", start);
