// The three searches: find a failing seed, shrink the failing run, and find the causes of its failure.

import { notify, perform } from "./activity.js";
import { limitOf, showCauses } from "./causes.js";
import { byId, plural } from "./dom.js";
import { lockTextDuring } from "./editor.js";
import { narration } from "./narration.js";
import { violationsOf } from "./overview.js";
import { backend, session, subjectOf } from "./session.js";
import { showTab } from "./tabs.js";

/** @import { Task } from "./activity.js" */
/** @import { Draft } from "./types.js" */

const SEEDS_MAX = 10_000;
/** A scenario without random faults is first tried as it is, because a race needs none. */
const CALM_SEEDS_MAX = 50;

/**
 * Returns the options of a request that reports its progress in runs.
 * @param {Task} task
 * @param {string} label
 */
function reporting({ signal, progress }, label) {
  return { signal, onProgress: (/** @type {{done: number}} */ { done }) => progress(`${label}: ${plural(done, "run")}`) };
}

function showViolation() {
  narration.unfollow();
  narration.open();
  showTab("tab-overview");
}

/**
 * Tries the seeds after that of a draft, up to the first violation.
 * @param {Draft} draft
 * @param {{count: number, any: boolean, label: string}} search `any` also accepts an expected violation.
 * @param {Task} task
 * @returns {Promise<{tried: number, found: {seed: string, properties: string[]} | null}>}
 */
async function trySeeds(draft, { count, any, label }, task) {
  let tried = 0, found = null;
  // At its time limit, the server returns the seeds tried so far.
  while (tried < count && !found) {
    const onProgress = ({ done = 0 }) => task.progress(`${label}: ${plural(tried + done, "seed")}`, tried + done, count);
    onProgress({});
    const from = String(BigInt.asUintN(64, BigInt(draft.seed) + BigInt(tried + 1)));
    const response = await backend.request({ type: "find", ...subjectOf(draft), from, count: count - tried, any }, { signal: task.signal, onProgress });
    if (response.tried === 0) throw new Error("The first seed did not finish within the time limit.");
    tried += response.tried;
    found = response.found;
  }
  return { tried, found };
}

/**
 * Opens a failing run. Random faults enter the text only with the seed that they make fail.
 * @param {Task} task
 */
async function find(task) {
  let { draft } = session;
  // If this run already fails as the scenario expects, only another failure is of interest.
  const any = violationsOf(session.run).length === 0, isCalm = !session.run?.has_random_faults;
  let { tried, found } = await trySeeds(draft, { count: isCalm ? CALM_SEEDS_MAX : SEEDS_MAX, any, label: "Searching" }, task);
  const addsChaos = isCalm && !found;
  if (addsChaos) {
    const action = { type: "set", path: "chaos.enabled", value: "true" };
    const { text } = await backend.request({ type: "edit", ...subjectOf(draft), action }, { signal: task.signal });
    draft = { ...draft, text, shipped: false };
    ({ tried, found } = await trySeeds(draft, { count: SEEDS_MAX, any, label: "Searching with random faults" }, task));
  }
  if (!found) {
    const advice = addsChaos ? ", even with random faults. The text is unchanged." : ". Add faults or untick a step.";
    return notify(`None of ${plural(SEEDS_MAX, "seed")} has ${any ? "a" : "an unexpected"} violation${advice}`);
  }
  await session.open({ ...draft, seed: found.seed, from: undefined }, task);
  showViolation();
  const added = `${plural(CALM_SEEDS_MAX, "seed")} had no ${any ? "" : "unexpected "}violation, so the text now adds random faults with \`chaos\`. `;
  notify(`${addsChaos ? added : ""}Seed ${found.seed} violates ${found.properties.join(", ")}. Tried ${plural(tried, "seed")}.`);
}

/**
 * The latest shrunk text, and the run from which it came.
 * @type {{text: string, origin: typeof session.draft} | null}
 */
let shrunk = null;

/** @param {Task} task */
async function shrink(task) {
  const { draft, run: before } = session;
  const { text, seed, runs, minimal, timed_out: timedOut } = await backend.request({ type: "shrink", ...subjectOf(draft) }, reporting(task, "Shrinking"));
  await session.open({ name: draft.name, text, seed, shipped: false }, task);
  shrunk = { text, origin: shrunk?.text === draft.text ? shrunk.origin : draft };
  showViolation();
  if (!before || !session.run) return;
  const { page, faults } = session.run;
  const sizes = `from ${plural(before.page.about.total, "event")} to ${plural(page.about.total, "event")} and ${plural(faults.length, "fault")}`;
  if (minimal) notify(`Shrunk in ${plural(runs, "run")}, ${sizes}.`);
  else notify(`Not minimal: shrinking reached ${limitOf(timedOut)} after ${plural(runs, "run")}, ${sizes}. Shrink again to continue.`, "error");
}

/** @param {Task} task */
async function why(task) {
  const explanation = await backend.request({ type: "why", ...subjectOf(session.draft) }, reporting(task, "Finding causes"));
  const origin = shrunk?.text === session.draft.text ? shrunk.origin : null;
  showCauses(explanation, origin && (() => explainOrigin(origin)));
}

/** @param {typeof session.draft} origin */
function explainOrigin(origin) {
  lockTextDuring(perform("Finding causes", async (task) => {
    await session.open(origin, task);
    await why(task);
  }));
}

byId("find").addEventListener("click", () => lockTextDuring(perform("Searching", find)));
byId("shrink").addEventListener("click", () => lockTextDuring(perform("Shrinking", shrink)));
byId("why").addEventListener("click", () => lockTextDuring(perform("Finding causes", why)));
session.changed.listen(() => {
  const isFailing = violationsOf(session.run).length > 0;
  byId("find").ariaDisabled = String(!session.run);
  byId("shrink").ariaDisabled = String(!isFailing);
  byId("why").ariaDisabled = String(!isFailing);
});
