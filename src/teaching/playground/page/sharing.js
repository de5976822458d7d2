// Keeps the address in step with the run, opens links, and offers the link and the file.

import { messageOf, notify, perform } from "./activity.js";
import { openShipped } from "./chooser.js";
import { byId, saveFile } from "./dom.js";
import { decodeFragment, encodeFragment } from "./fragment.js";
import { narration } from "./narration.js";
import { player } from "./player.js";
import { backend, session, stemOf } from "./session.js";
import { showTab, tabShown } from "./tabs.js";

/** @import { Task } from "./activity.js" */
/** @import { Position } from "./fragment.js" */

/** Most runs end sooner, and then their edit is written only once. */
const PROPOSAL_DELAY_MS = 200;
/** Browsers limit the rate of writes to the address, so a series of moves is written once. */
const MOVE_DELAY_MS = 150;

const dialog = byId("sharing", HTMLDialogElement);
const link = byId("link", HTMLInputElement);
const pasted = byId("pasted", HTMLInputElement);

/** @returns {Position} */
function currentPosition() {
  const { trace, cursor: { time, event } } = player;
  return {
    time,
    event: trace?.events.at[event] === time ? trace.number(event) : undefined,
    step: narration.isAtStep ? narration.index + 1 : undefined,
    view: byId("views").querySelector("[aria-selected=true]")?.id.replace("tab-", ""),
    followed: narration.followed,
  };
}

/**
 * Goes to a time, and to the step or event of that time which a link names.
 * @param {Position & {time: number}} position
 * @param {Task} task
 */
async function goTo({ time, event = 0, step = 0 }, task) {
  if (!player.trace || !session.run) return;
  const { events, latency, run } = player.trace;
  const isLoaded = events.n === run.page.about.total || (events.at[0] <= time && time <= events.at[events.n - 1]);
  if (!isLoaded) await session.detailFrom(Math.max(0, time - latency), task);
  if (narration.steps[step - 1]?.at === time) narration.go(step - 1);
  else player.seek(time);
  const { at, first } = player.trace.events;
  if (at[event - first] === time && player.cursor.event !== event - first) player.seekEvent(event - first);
}

/**
 * Opens the run in a URL's fragment. Returns false if the fragment names no scenario.
 * @param {string} url
 * @param {Task} task
 */
export async function openLink(url, task) {
  const decoded = await decodeFragment(url);
  if (!decoded) return false;
  const { name, text, seed, time, view, followed, hash } = decoded;
  if (text === null) await openShipped(name, seed, task);
  else await session.open({ name, text, seed, shipped: false }, task);
  narration.unfollow();
  if (followed && session.run) await narration.followFrom(followed, task).catch((error) => notify(messageOf(error), "error"));
  if (time === undefined) narration.open();
  else await goTo({ ...decoded, time }, task);
  const tab = [...byId("views").querySelectorAll("[role=tab]:not([hidden])")].find(({ id }) => id === `tab-${view}`);
  if (tab) showTab(tab.id);
  // The sequence diagram has no row for a time between two steps.
  else if (!narration.isAtStep && !byId("sequence-view").hidden) showTab("tab-cluster");
  if (session.run && !session.run.hash.startsWith(hash)) {
    notify("This run has a different hash than the shared one. The link was edited, or made with another version or program.", "error");
  }
  return true;
}

let addressUpdates = 0;

/**
 * Writes the run to the address, or an edit whose run has not ended, so that a reload keeps it.
 * Each write is a navigation for the browser, so the changes of one command share one.
 */
async function updateAddress(delay = 0) {
  const update = ++addressUpdates, before = location.hash, isCurrent = () => update === addressUpdates && location.hash === before;
  await new Promise((resolve) => setTimeout(resolve, session.proposed ? PROPOSAL_DELAY_MS : delay));
  if (!isCurrent() || !session.draft.name || !byId("exercise").hidden) return;
  const { proposed, draft, run } = session;
  const fragment = await (proposed ? encodeFragment(proposed, undefined) : encodeFragment(draft, run?.hash, currentPosition()));
  if (isCurrent() && fragment !== before) history.replaceState(null, "", fragment);
}

async function share() {
  const { draft, run } = session, fragment = await encodeFragment(draft, run?.hash, currentPosition());
  // The server's address contains its token, and is of no use on another machine.
  const isLocal = backend.kind === "server";
  link.value = isLocal ? `splitbrain play "${fragment}"` : `${location.origin}${location.pathname}${fragment}`;
  byId("sharing-hint").textContent = isLocal
    ? "This command opens the scenario, the seed, the current event, the view and any followed key on any machine with splitbrain. It does not contain your server's private address. It can also be pasted below, in any playground."
    : "This link has the scenario, the seed, the current event, the view and any followed key.";
  byId("command").textContent = `splitbrain run ${stemOf(draft)}.ron --seed ${draft.seed}`;
  byId("copy").textContent = "Copy";
  dialog.showModal();
}

async function copy() {
  link.select();
  try {
    await navigator.clipboard.writeText(link.value);
    byId("copy").textContent = "Copied";
  } catch {
    byId("copy").textContent = "Press Ctrl+C";
  }
}

async function download() {
  const { draft } = session, name = `${stemOf(draft)}.ron`;
  saveFile(name, draft.text);
  notify(`To reproduce this run: splitbrain run ${name} --seed ${draft.seed}`);
}

function openPasted() {
  const url = pasted.value;
  pasted.value = "";
  dialog.close();
  perform("Opening the link", async (task) => {
    if (!(await openLink(url, task))) throw new Error("This link names no scenario. Paste it with everything from # on.");
  });
}

session.changed.listen(updateAddress);
narration.loaded.listen(updateAddress);
narration.moved.listen(() => {
  if (!player.playing) updateAddress(MOVE_DELAY_MS);
});
tabShown.listen(() => updateAddress(MOVE_DELAY_MS));
session.proposalChanged.listen(updateAddress);
byId("share").addEventListener("click", () => perform("Encoding the link", share));
byId("download").addEventListener("click", () => perform("Downloading", download));
byId("copy").addEventListener("click", copy);
byId("open-link").addEventListener("click", openPasted);
pasted.addEventListener("keydown", (event) => {
  if (event.key !== "Enter") return;
  event.preventDefault();
  openPasted();
});
addEventListener("hashchange", ({ newURL }) => perform("Opening the link", async (task) => void (await openLink(newURL, task))));
