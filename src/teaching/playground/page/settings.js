// A control for each setting of the scenario, generated from the setting's description.

import { messageOf, perform } from "./activity.js";
import { assign, button, byId, fill, html, prose } from "./dom.js";
import { session } from "./session.js";
import { definePanel } from "./tabs.js";

/** @import { Setting } from "./types.js" */

/** Values of these kinds are strings in RON, and are shown without their quotes. */
const QUOTED_KINDS = ["duration", "time", "probability", "rate", "text"];
const QUANTITY = /^"?(\d+(?:\.\d+)?)([a-zµ%/]*)"?$/;

const openSections = new Set(["protocol", "workload"]);

/**
 * Applies a value. A refused value stays in its control, with the error below it.
 * @param {Setting} setting
 * @param {string | ((current: string) => string)} value A function gets the value after all queued edits.
 */
function set({ path }, value) {
  perform("Simulating", async (task) => {
    const current = session.run?.settings.find((setting) => setting.path === path)?.value ?? "";
    try {
      await session.edit([{ type: "set", path, value: typeof value === "string" ? value : value(current) }], task);
    } catch (error) {
      const control = document.getElementById(`set-${path}`);
      if (control instanceof HTMLInputElement && control.type === "checkbox") control.checked = current === "true";
      if (task.signal.aborted) throw error;
      control?.setAttribute("aria-invalid", "true");
      const message = document.getElementById(`error-${path}`);
      message?.replaceChildren(...prose(messageOf(error)));
      message?.scrollIntoView({ block: "nearest" });
    }
  });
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
    return button({ id: `${verb.toLowerCase()}-${path}`, "aria-label": `${verb} ${path}`, click: () => set(setting, scale) }, label);
  });
}

/**
 * @param {Setting} setting
 * @param {(setting: Setting, value: string) => void} apply Receives the control's value in RON.
 * @returns {[HTMLElement, ...HTMLElement[]]} The control, and its accessories.
 */
export function controlsOf(setting, apply = set) {
  const { kind, value, choices = [] } = setting;
  const submit = (/** @type {{target: HTMLInputElement}} */ { target }) => {
    const text = target.value.trim() || "None";
    apply(setting, QUOTED_KINDS.includes(kind) && text !== "None" ? JSON.stringify(text) : text);
  };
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
  const shown = QUOTED_KINDS.includes(kind) ? value.replace(/^"(.*)"$/, "$1") : value;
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

/** @param {Setting} setting */
function settingItem(setting) {
  const { path, description, written, value, choices } = setting, [control, ...accessories] = controlsOf(setting);
  const meaning = choices?.find(({ name }) => name === /\w+/.exec(value)?.[0]);
  const label = path.slice(sectionOf(setting).length + 1).split(/(?=\.)/).flatMap((part) => [part, html("wbr")]);
  assign(control, { id: `set-${path}`, "aria-describedby": `about-${path} error-${path}` });
  return html(
    "li",
    { class: "entry setting" },
    html("label", { for: control.id, class: written && "written" }, ...label),
    control,
    ...accessories,
    html("p", { id: `about-${path}`, class: "quiet" }, ...prose(description), ...prose(meaning?.description ? ` \`${meaning.name}\`: ${meaning.description}` : "")),
    html("p", { id: `error-${path}`, class: "error", role: "alert" }),
  );
}

/**
 * @param {string} name
 * @param {Setting[]} settings
 */
function section(name, settings) {
  const toggle = () => (details.open ? openSections.add(name) : openSections.delete(name));
  const details = html(
    "details",
    { open: openSections.has(name), toggle },
    html("summary", { id: `section-${name}` }, name.replace(/^protocol\.(\w+)\./, "$1: ")),
    html("ul", { class: "plain" }, ...settings.map(settingItem)),
  );
  return details;
}

definePanel("settings", () => {
  const settings = session.run?.settings;
  if (!settings) return fill(byId("settings"), html("p", { class: "note" }, "There is no run to show."));
  const names = [...new Set(settings.map(sectionOf))];
  fill(byId("settings"), ...names.map((name) => section(name, settings.filter((setting) => sectionOf(setting) === name))));
});
