// The exercise view, which takes the place of the playground: a task, its parts, hints and Verify.
//
//   #exercise=NAME ──▶ exercise view ──a file or a failing seed──▶ playground ──Back──▶ exercise view
//
// The playground gets a copy of a file, so injecting a fault there does not change an answer.

import { announce, perform } from "./activity.js";
import { STARTERS, openShipped } from "./chooser.js";
import { button, byId, fill, html, plural } from "./dom.js";
import { inline, markdown } from "./exercise_markdown.js";
import { PartView } from "./exercise_part.js";
import { onChangeElsewhere, recall, store } from "./exercise_work.js";
import { player } from "./player.js";
import { backend, session } from "./session.js";
import { showTab } from "./tabs.js";

/** @import { Task } from "./activity.js" */
/** @import { Exercise } from "./exercise_work.js" */

const view = byId("exercise");
const toggle = byId("exercises");
const choice = byId("exercise-choice", HTMLSelectElement);

/** @type {{id: string, number: number, title: string}[] | undefined} */
let listing;
/** @type {Exercise | undefined} */
let exercise;
/** @type {PartView[]} */
let parts = [];

/** @param {string} url */
const exerciseIn = (url) => new URLSearchParams(url.slice(url.indexOf("#") + 1)).get("exercise");

/** @param {boolean} isShown */
function setShown(isShown) {
  view.hidden = !isShown;
  toggle.textContent = isShown ? "Playground" : exercise ? `Exercise ${exercise.number}` : "Exercises";
  if (!isShown) return;
  player.pause();
  document.title = `Exercise ${exercise?.number} · splitbrain`;
}

/**
 * Shows the playground, in a new entry of the browser's history.
 * @param {(task: Task) => Promise<void>} open
 */
function leave(open) {
  perform("Simulating", (task) => {
    history.pushState(null, "", "#");
    setShown(false);
    return open(task);
  });
}

/**
 * @param {string} file
 * @param {string} text
 * @param {string} seed
 */
function openRun(file, text, seed) {
  const name = `${exercise?.id}/${file.replace(/\.ron$/, "")}`;
  showTab("tab-overview");
  leave((task) => session.open({ name, text, seed, shipped: false }, task));
}

function renderChoice() {
  const option = (/** @type {NonNullable<typeof listing>[0]} */ { id, number, title }) =>
    html("option", { value: id, selected: id === exercise?.id }, `${recall(`${id}:solved`) ? "✔ " : ""}${number}. ${title}`);
  fill(choice, ...(listing ?? []).map(option));
}

/**
 * Sets the tick of an exercise, which says that its current answers have passed.
 * @param {Exercise} exercise
 * @param {boolean} hasPassed
 */
function markSolved({ id }, hasPassed) {
  if (Boolean(recall(`${id}:solved`)) === hasPassed) return;
  store(`${id}:solved`, hasPassed);
  renderChoice();
  renderScore();
}

function renderHints() {
  if (!exercise) return;
  const { id, hints } = exercise, read = Number(recall(`${id}:hints`));
  const reveal = () => {
    store(`${id}:hints`, read + 1);
    renderHints();
    announce(hints[read]);
  };
  fill(
    byId("hints"),
    html("ol", {}, ...hints.slice(0, read).map((hint) => html("li", {}, ...inline(hint)))),
    read < hints.length && button({ id: "hint", click: reveal }, `Show hint ${read + 1} of ${hints.length}`),
  );
}

const isSolved = () => parts.length > 0 && parts.every(({ result }) => result?.outcome === "passed");

function renderScore() {
  const total = parts.reduce((sum, { part }) => sum + part.points, 0), points = plural(total, "point");
  const score = parts.reduce((sum, { result }) => sum + (result?.score ?? 0), 0);
  const hasPassed = Boolean(recall(`${exercise?.id}:solved`));
  if (hasPassed) byId("score").textContent = `${total} of ${points}`;
  else byId("score").textContent = parts.every(({ result }) => result) ? `${score} of ${points}` : "Not verified yet";
  byId("debrief").hidden = !hasPassed;
}

/**
 * Shows a file that is not edited.
 * @param {Exercise} exercise
 * @param {string} name
 */
function fileItem({ files, scenarios }, name) {
  return html(
    "details",
    { "data-file": name },
    html("summary", {}, html("code", {}, name)),
    html("pre", {}, files[name]),
    scenarios.includes(name) && button({ "data-run": true, click: () => openRun(name, files[name], "1") }, "Run in the playground"),
  );
}

/**
 * @param {Exercise} opened
 * @param {Task} task
 */
async function render(opened, task) {
  const views = opened.parts.map((part) => new PartView(opened, part, { onResult: renderScore, onEdit: () => markSolved(opened, false), openRun }));
  for (const part of views) await part.render(task);
  [exercise, parts] = [opened, views];
  const others = Object.keys(opened.files).filter((name) => name !== "task.md" && !opened.parts.some(({ file }) => file === name));
  const next = listing?.find(({ number }) => number > opened.number);
  fill(byId("task"), ...markdown(opened.files["task.md"]));
  fill(byId("other-files"), ...others.map((name) => fileItem(opened, name)));
  // Each part keeps its own elements, so they must enter the page.
  byId("parts").replaceChildren(...parts.map(({ element }) => element));
  fill(byId("debrief"), html("h2", {}, "Solved"), html("p", {}, ...inline(opened.debrief)), next && html("a", { href: `#exercise=${next.id}` }, `Next: ${next.title}`));
  byId("exercise-about").textContent = `Level ${opened.level} · about ${opened.minutes} minutes`;
  view.querySelectorAll(".panel").forEach((panel) => panel.scrollTo(0, 0));
  renderHints();
  renderScore();
}

/**
 * Shows an exercise. Without a name, shows the one that was open last.
 * @param {string | null} name Its number or name.
 * @param {Task} task
 */
async function openExercise(name, task) {
  const { signal } = task;
  listing ??= (await backend.request({ type: "exercises" }, { signal })).exercises;
  const id = name || (listing?.find((one) => one.id === recall("last")) ?? listing?.[0])?.id;
  /** @type {Exercise} */
  const opened = await backend.request({ type: "exercise", id }, { signal });
  if (opened.id !== exercise?.id) await render(opened, task);
  store("last", opened.id);
  renderChoice();
  setShown(true);
  history[exerciseIn(location.hash) === name ? "replaceState" : "pushState"](null, "", `#exercise=${opened.id}`);
}

/**
 * Opens the exercise in a URL's fragment. Returns false if the fragment names none.
 * @param {string} url
 * @param {Task} task
 */
export async function openExerciseLink(url, task) {
  const name = exerciseIn(url);
  if (name !== null) await openExercise(name, task);
  return name !== null;
}

/** @param {Task} task */
async function verify(task) {
  for (const part of parts) await part.applyPending(task);
  for (const part of parts) await part.verify(task);
  if (exercise) markSolved(exercise, isSolved());
  announce(byId("score").textContent ?? "");
  const shown = isSolved() ? byId("debrief") : view.querySelector(".feedback[data-outcome]:not([data-outcome=passed])");
  shown?.scrollIntoView({ block: "nearest" });
}

/** @param {Task} task */
async function resumePlayground(task) {
  if (session.draft.name) session.changed.emit();
  else await openShipped(STARTERS[0], "1", task);
}

toggle.addEventListener("click", () => (view.hidden ? perform("Opening the exercise", (task) => openExercise("", task)) : leave(resumePlayground)));
choice.addEventListener("change", () => {
  const id = choice.value;
  perform("Opening the exercise", (task) => openExercise(id, task)).then(renderChoice);
});
byId("verify").addEventListener("click", () => perform("Verifying", verify));
onChangeElsewhere(() => perform("Reading your answers", async (task) => {
  for (const part of parts) await part.refresh(task);
  renderChoice();
  renderHints();
  renderScore();
}));
addEventListener("hashchange", ({ newURL }) => {
  if (exerciseIn(newURL) === null) setShown(false);
  else perform("Opening the exercise", async (task) => void (await openExerciseLink(newURL, task)));
});
