// Drops the activations of a button that the user cannot have meant.
//
// A double click or a held key acts once, unless the button has `data-repeats`. A button that has
// nothing to do is `aria-disabled`, because a `disabled` one would lose the focus.

/**
 * @param {Event} event
 * @param {boolean} isRepeat
 */
function filter(event, isRepeat) {
  const button = event.target instanceof Element ? event.target.closest("button") : null;
  if (button?.ariaDisabled === "true" || (button && isRepeat && !button.hasAttribute("data-repeats"))) {
    event.preventDefault();
    event.stopPropagation();
  }
}

document.addEventListener("click", (event) => filter(event, event.detail > 1), true);
document.addEventListener("keydown", (event) => {
  if (event.key === "Enter") filter(event, event.repeat);
}, true);

export {};
