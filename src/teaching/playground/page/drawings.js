// What the sequence diagram and the waterfall share: the report's SVG, in step with the narration.

import { reveal } from "./dom.js";
import { narration } from "./narration.js";
import { player } from "./player.js";

/**
 * The back end has escaped all text in this markup, as it does for a report.
 * @param {string} markup
 */
export const drawing = (markup) => new DOMParser().parseFromString(markup, "image/svg+xml").documentElement;

/**
 * Marks the current step, and scrolls to it.
 * @param {HTMLElement} scroller
 */
export function markStep(scroller) {
  const { steps, index, isAtStep } = narration;
  for (const badge of scroller.querySelectorAll(".step")) badge.classList.toggle("current", Number(badge.textContent) === index + 1);
  for (const result of scroller.querySelectorAll(".result")) result.classList.toggle("current", steps[index]?.kind === "violation");
  if (isAtStep) scroller.querySelectorAll(".row:has(.current), .result.current").forEach((row) => reveal(scroller, row));
}

/**
 * Goes to the step that was clicked, or else to the event.
 * @param {MouseEvent} click
 */
export function goToClicked({ target }) {
  if (!(target instanceof Element)) return;
  const badge = target.closest(".step") ?? target.closest(".row")?.querySelector(".step");
  const event = target.closest("[data-event]")?.getAttribute("data-event");
  if (badge) narration.go(Number(badge.textContent) - 1);
  else if (target.closest(".result")) narration.go(narration.steps.length - 1);
  else if (event) player.seekEvent(Number(event) - (player.trace?.events.first ?? 0));
}
