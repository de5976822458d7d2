// Keyboard shortcuts. A key that the focused control uses is left to that control.

import { cancel } from "./activity.js";
import { byId } from "./dom.js";
import { narration } from "./narration.js";
import { player } from "./player.js";

/** @type {Record<string, () => void>} */
const SHORTCUTS = {
  " ": () => player.toggle(),
  ArrowRight: () => player.step(1),
  ArrowLeft: () => player.step(-1),
  "[": () => narration.back(),
  "]": () => narration.go(narration.index + 1),
  Home: () => player.seek(0),
  End: () => player.seek(Infinity),
  "?": () => byId("help").click(),
};

/**
 * @param {KeyboardEvent} event
 * @param {Element} target
 */
function shortcutOf({ key, ctrlKey, metaKey, altKey, shiftKey }, target) {
  if (key === "Escape") return () => cancel() || player.select(null);
  if (altKey || !byId("exercise").hidden || target.matches("textarea, input:is([type=text], [type=number], [type=search])")) return undefined;
  if (ctrlKey || metaKey) return key.toLowerCase() === "z" ? () => byId(shiftKey ? "redo" : "undo").click() : undefined;
  if (target.matches(key === " " ? "button, summary, select, [type=checkbox]" : "select, [type=range], .picture")) return undefined;
  return SHORTCUTS[key];
}

document.addEventListener("keydown", (event) => {
  if (event.defaultPrevented || !(event.target instanceof Element) || document.querySelector("dialog[open], :popover-open")) return;
  const shortcut = shortcutOf(event, event.target);
  if (!shortcut) return;
  event.preventDefault();
  shortcut();
});
