// Keyboard shortcuts. A key that the focused control uses is left to that control.

import { cancel, perform } from "./activity.js";
import { byId } from "./dom.js";
import { hasOwnHistory, submitText } from "./editor.js";
import { narration } from "./narration.js";
import { player } from "./player.js";
import { session } from "./session.js";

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

/** @type {Record<string, string>} The controls that use a key, apart from text fields. */
const USERS = {
  " ": "button, summary, select, [type=checkbox]",
  ...Object.fromEntries(["ArrowRight", "ArrowLeft", "Home", "End"].map((key) => [key, "select, [type=range], .picture"])),
};

/** @param {boolean} isRedo */
function moveInHistory(isRedo) {
  submitText();
  perform("Simulating", (task) => (isRedo ? session.redo(task) : session.undo(task)));
}

/**
 * @param {KeyboardEvent} event
 * @param {Element} target
 */
function shortcutOf({ key, ctrlKey, metaKey, altKey, shiftKey }, target) {
  if (key === "Escape") return () => cancel() || player.select(null);
  if (!byId("exercise").hidden) return undefined;
  const isField = target.matches("textarea, input:is([type=text], [type=number], [type=search])");
  if ((ctrlKey || metaKey) && !altKey && key.toLowerCase() === "z") {
    const isOwn = target.id === "text" ? hasOwnHistory(shiftKey) : isField;
    return isOwn ? undefined : () => moveInHistory(shiftKey);
  }
  // Many layouts type a bracket with Option or AltGr, which Windows reports as Ctrl+Alt.
  const isTyped = altKey && !metaKey && /^[^\w\s]$/.test(key);
  if (isField || ((altKey || ctrlKey || metaKey) && !isTyped) || (key in USERS && target.matches(USERS[key]))) return undefined;
  return SHORTCUTS[key];
}

document.addEventListener("keydown", (event) => {
  if (event.defaultPrevented || !(event.target instanceof Element) || document.querySelector("dialog[open], :popover-open")) return;
  const shortcut = shortcutOf(event, event.target);
  if (!shortcut) return;
  event.preventDefault();
  shortcut();
});
