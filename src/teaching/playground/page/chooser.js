// The dialog that opens a shipped scenario or a file.

import { perform } from "./activity.js";
import { button, byId, fill, html } from "./dom.js";
import { TEXT_BYTES_MAX } from "./fragment.js";
import { backend, session } from "./session.js";
import { showTab } from "./tabs.js";

/** @import { Task } from "./activity.js" */
/** @import { Listed } from "./types.js" */

/** Listed first. The first one is shown when the address names no scenario. */
export const STARTERS = [
  "two_phase_commit/happy_path",
  "two_phase_commit/swarm",
  "raft/leader_crashes",
  "retry_storm/happy_path",
  "system/checkout",
];

const dialog = byId("chooser", HTMLDialogElement);
const filter = byId("filter", HTMLInputElement);
const file = byId("file", HTMLInputElement);
/** @type {{scenarios: Listed[], initial: {name: string, text: string, seed: string} | null} | undefined} */
let catalogue;

/**
 * Returns the shipped scenarios and the argument of `splitbrain play`.
 * @param {Task} task
 * @returns {Promise<NonNullable<typeof catalogue>>}
 */
export async function listScenarios({ signal }) {
  return (catalogue ??= await backend.request({ type: "list" }, { signal }));
}

/**
 * @param {string} name
 * @param {string} seed
 * @param {Task} task
 */
export async function openShipped(name, seed, task) {
  const { text } = await backend.request({ type: "open", name }, { signal: task.signal });
  await session.open({ name, text, seed, shipped: true }, task);
}

/** @param {Listed} scenario */
function scenarioItem({ name, title }) {
  const click = () => {
    dialog.close();
    showTab("tab-overview");
    perform("Simulating", (task) => openShipped(name, "1", task));
  };
  return html("li", {}, button({ "data-scenario": name, click }, html("span", {}, title), html("code", {}, name)));
}

function render() {
  const words = filter.value.toLowerCase().split(/\s+/).filter(Boolean), all = catalogue?.scenarios ?? [];
  const found = all.filter(({ name, title, protocol }) => words.every((word) => `${name} ${title} ${protocol}`.toLowerCase().includes(word)));
  const groups = [...new Set(found.map(({ group }) => group))].sort().map((group) => ({
    title: group.replaceAll("_", " "), scenarios: found.filter((scenario) => scenario.group === group), open: words.length > 0,
  }));
  if (words.length === 0) groups.unshift({ title: "Start here", scenarios: STARTERS.flatMap((starter) => all.filter(({ name }) => name === starter)), open: true });
  fill(
    byId("scenarios"),
    found.length === 0 && html("p", { class: "note" }, "No scenario matches."),
    ...groups.map(({ title, scenarios, open }) => html(
      "details",
      { open },
      html("summary", {}, title, " ", html("span", { class: "quiet" }, String(scenarios.length))),
      html("ul", { class: "plain" }, ...scenarios.map(scenarioItem)),
    )),
  );
}

byId("choose").addEventListener("click", () => perform("Listing the scenarios", async (task) => {
  await listScenarios(task);
  render();
  dialog.showModal();
  filter.select();
}));
filter.addEventListener("input", render);
file.addEventListener("change", () => {
  const chosen = file.files?.[0];
  if (!chosen) return;
  dialog.close();
  perform("Simulating", async (task) => {
    if (chosen.size > TEXT_BYTES_MAX) throw new Error(`${chosen.name} is larger than 1 MiB.`);
    // A text area has no carriage returns, and the offsets of errors must match its text.
    const text = (await chosen.text()).replaceAll("\r\n", "\n");
    await session.open({ name: chosen.name.replace(/\.ron$/, "") || "scenario", text, seed: "1", shipped: false }, task);
  }).then(() => {
    file.value = "";
  });
});
