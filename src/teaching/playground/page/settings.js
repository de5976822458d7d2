// A control for each setting of the scenario, generated from the setting's description.

import { messageOf, perform } from "./activity.js";
import { assign, button, byId, fill, html, prose, textOf, unquoted } from "./dom.js";
import { inline } from "./exercise_markdown.js";
import { session } from "./session.js";
import { definePanel } from "./tabs.js";

/** @import { Setting } from "./types.js" */

/** Values of these kinds are strings in RON, and are shown without their quotes. */
const QUOTED_KINDS = ["duration", "time", "probability", "rate", "text"];
const QUANTITY = /^"?(\d+(?:\.\d+)?)([a-zµ%/]*)"?$/;

const openSections = new Set(["protocol", "workload"]);
/** @type {Map<string, {value: string, error?: string, subject?: string}>} By path, the values that wait for their run or were refused. */
const entered = new Map();

/**
 * Identifies what a refused value was to replace.
 * @param {string} path
 */
const subjectOf = (path) => `${session.draft.name} ${valueOf(path)}`;

/** @param {string} path */
const valueOf = (path) => session.run?.settings.find((setting) => setting.path === path)?.value ?? "";

/**
 * Applies a value. A refused text stays in its control, with the error below it.
 * @param {Setting} setting
 * @param {string | ((current: string) => string)} value A function gets the value after all queued edits.
 */
async function set({ path, kind, value: shown }, value) {
  /** @type {NonNullable<ReturnType<typeof entered.get>>} */
  const entry = { value: typeof value === "string" ? value : shown };
  entered.set(path, entry);
  invalidate();
  await perform("Simulating", async (task) => {
    try {
      await session.edit([{ type: "set", path, value: typeof value === "string" ? value : value(valueOf(path)) }], task);
    } catch (error) {
      if (task.signal.aborted) throw error;
      Object.assign(entry, { error: messageOf(error), subject: subjectOf(path) }, kind === "bool" && { value: valueOf(path) });
    }
  });
  if (entered.get(path) === entry && !entry.error) entered.delete(path);
  invalidate();
  if (entry.error) document.getElementById(`error-${path}`)?.scrollIntoView({ block: "nearest" });
}

/**
 * Returns buttons that halve and double a quantity.
 * @param {Setting} setting
 */
function scaleButtons(setting) {
  const { kind, path, value } = setting;
  if (kind === "text" || kind === "ron" || !Number(QUANTITY.exec(value)?.[1])) return [];
  return [{ factor: 0.5, label: "÷2", verb: "Halve" }, { factor: 2, label: "×2", verb: "Double" }].map(({ factor, label, verb }) => {
    const scale = (/** @type {string} */ current) => current.replace(QUANTITY, (_, digits, unit) => {
      const scaled = Number(digits) * factor;
      return `${kind === "integer" ? Math.floor(scaled) : Number(scaled.toPrecision(6))}${unit}`;
    });
    return button({ id: `${verb.toLowerCase()}-${path}`, "data-repeats": true, "aria-label": `${verb} ${path}`, click: () => set(setting, scale) }, label);
  });
}

/**
 * Returns the text of a setting's control in RON.
 * @param {Setting} setting
 * @param {string} typed
 */
export function toRon({ kind }, typed) {
  const text = typed.trim() || "None";
  return QUOTED_KINDS.includes(kind) && text !== "None" ? JSON.stringify(unquoted(text)) : text;
}

/**
 * @param {Setting} setting
 * @param {(setting: Setting, value: string) => void} apply Receives the control's value in RON.
 * @returns {[HTMLElement, ...HTMLElement[]]} The control, and its accessories.
 */
export function controlsOf(setting, apply = set) {
  const { kind, value, choices = [] } = setting;
  const submit = (/** @type {{target: HTMLInputElement}} */ { target }) => apply(setting, toRon(setting, target.value));
  if (kind === "bool" && !setting.optional) {
    return [html("input", { type: "checkbox", checked: value === "true", change: ({ target }) => apply(setting, String(target.checked)) })];
  }
  if (kind === "bool") {
    const options = ["None", "true", "false"].map((choice) => html("option", { value: choice, selected: choice === value }, choice === "None" ? "default" : choice));
    return [html("select", { change: submit }, ...options)];
  }
  if (kind === "choice") {
    const current = choices.find(({ name }) => name === /\w+/.exec(value)?.[0]);
    const select = html(
      "select",
      { change: submit },
      !current && html("option", { value }, value),
      ...choices.map((choice) => html("option", { value: choice.value, title: choice.description, selected: choice === current }, choice.name)),
    );
    return [select];
  }
  const shown = QUOTED_KINDS.includes(kind) ? textOf(value) : value;
  const input = html("input", { type: "text", class: kind === "ron" && "wide", value: shown.replace(/\s*\n\s*/g, " "), spellcheck: "false", title: setting.accepts, change: submit });
  if (kind === "integer" && !setting.optional) assign(input, { type: "number", min: setting.min ?? false, max: setting.max ?? false });
  if (kind !== "ron" || !value.includes("\n")) return [input, ...scaleButtons(setting)];
  return [html("textarea", { class: "wide", rows: Math.min(8, value.split("\n").length), spellcheck: "false", change: submit }, value)];
}

/**
 * Returns the start of a setting's path. Each component of a `System` has a section of its own.
 * @param {Setting} setting
 */
function sectionOf({ path }) {
  const component = session.run?.protocol === "System" && /^protocol\.\w+\.[^.]+(?=\.)/.exec(path)?.[0];
  return component || path.split(".")[0];
}

/** @param {Setting} saved */
function settingItem(saved) {
  if (entered.get(saved.path)?.error && entered.get(saved.path)?.subject !== subjectOf(saved.path)) entered.delete(saved.path);
  const entry = entered.get(saved.path), setting = { ...saved, value: entry?.value ?? saved.value };
  const { path, description, written, value, choices } = setting, [control, ...accessories] = controlsOf(setting);
  const meaning = choices?.find(({ name }) => name === /\w+/.exec(value)?.[0]);
  const label = path.slice(sectionOf(setting).length + 1).split(/(?=\.)/).flatMap((part) => [part, html("wbr")]);
  assign(control, { id: `set-${path}`, "aria-describedby": `about-${path} error-${path}`, "aria-invalid": Boolean(entry?.error) && "true" });
  return html(
    "li",
    { id: `setting-${path}`, class: "entry setting" },
    html("label", { for: control.id, class: written && "written" }, ...label),
    control,
    ...accessories,
    html("p", { id: `about-${path}`, class: "quiet" }, ...inline(description), ...inline(meaning?.description ? ` \`${meaning.name}\`: ${meaning.description}` : "")),
    html("p", { id: `error-${path}`, class: "error", role: "alert" }, ...prose(entry?.error ?? "")),
  );
}

/**
 * @param {string} name
 * @param {Setting[]} settings
 */
function section(name, settings) {
  const toggle = (/** @type {{target: HTMLDetailsElement}} */ { target }) => (target.open ? openSections.add(name) : openSections.delete(name));
  return html(
    "details",
    { open: openSections.has(name), toggle },
    html("summary", { id: `section-${name}` }, name.replace(/^protocol\.(\w+)\./, "$1: ")),
    html("ul", { class: "plain" }, ...settings.map(settingItem)),
  );
}

const invalidate = definePanel("settings", () => {
  const settings = session.run?.settings;
  if (!settings) return fill(byId("settings"), html("p", { class: "note" }, "There is no run to show."));
  const names = [...new Set(settings.map(sectionOf))];
  fill(byId("settings"), ...names.map((name) => section(name, settings.filter((setting) => sectionOf(setting) === name))));
});
