// Explains a term in a popover beside it, with the text of `splitbrain explain`.

import { messageOf } from "./activity.js";
import { button, byId, fill, html, prose } from "./dom.js";
import { backend } from "./session.js";

const GAP = 8;

const popover = byId("definition");

/**
 * @param {HTMLElement} anchor
 * @param {string} name
 */
async function explain(anchor, name) {
  /** @type {string} */
  const text = await backend.request({ type: "explain", term: name }).then((response) => response.text, messageOf);
  if (!anchor.isConnected) return;
  fill(popover, html("pre", { tabindex: 0, autofocus: true }, ...prose(text.trimEnd())));
  popover.togglePopover(true);
  const { left, top, bottom } = anchor.getBoundingClientRect(), { offsetWidth, offsetHeight } = popover;
  const fitsBelow = bottom + offsetHeight + GAP < innerHeight;
  popover.style.left = `${Math.max(GAP, Math.min(left, document.documentElement.clientWidth - offsetWidth - GAP))}px`;
  popover.style.top = `${fitsBelow ? bottom + GAP / 2 : Math.max(GAP, top - offsetHeight - GAP / 2)}px`;
}

/**
 * Returns a word that shows its definition when it is clicked.
 * @param {string} name
 */
export function term(name, label = name) {
  return button({ class: "term", "data-term": name, click: ({ currentTarget }) => explain(currentTarget, name) }, label);
}
