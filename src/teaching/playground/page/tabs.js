// Tab lists, and panels that render only while they are visible.

import { assign, byId } from "./dom.js";
import { session } from "./session.js";
import { Signal } from "./signal.js";

export const tabShown = new Signal();

/** @type {Map<string, {render: () => void, isStale: boolean}>} By the id of the panel. */
const panels = new Map();

/** @param {string} id */
function refresh(id) {
  const panel = panels.get(id);
  if (!panel?.isStale || byId(id).hidden) return;
  panel.isStale = false;
  panel.render();
}

/**
 * Renders a panel after every change of the session, or when it is next shown.
 * Returns a function that does the same for other changes.
 * @param {string} id
 * @param {() => void} render
 */
export function definePanel(id, render) {
  const panel = { render, isStale: false };
  const invalidate = () => {
    panel.isStale = true;
    refresh(id);
  };
  panels.set(id, panel);
  session.changed.listen(invalidate);
  return invalidate;
}

/** @param {string} id The id of a tab. */
export function showTab(id) {
  for (const tab of byId(id).parentElement?.children ?? []) {
    const isShown = tab.id === id, panel = tab.getAttribute("aria-controls") ?? "";
    assign(tab, { "aria-selected": String(isShown), tabindex: isShown ? 0 : -1 });
    byId(panel).hidden = !isShown;
    refresh(panel);
  }
  tabShown.emit();
}

for (const list of document.querySelectorAll("[role=tablist]")) {
  const ids = [...list.children].map((tab) => tab.id);
  ids.forEach((id) => assign(byId(id), {
    click: () => showTab(id),
    keydown: (/** @type {KeyboardEvent} */ event) => {
      const shown = ids.filter((tab) => !byId(tab).hidden), index = shown.indexOf(id);
      const next = { ArrowRight: shown[(index + 1) % shown.length], ArrowLeft: shown.at(index - 1), Home: shown[0], End: shown.at(-1) }[event.key];
      if (!next) return;
      event.preventDefault();
      showTab(next);
      byId(next).focus();
    },
  }));
  showTab(ids.filter((id) => !byId(id).hidden)[0]);
}
