// Keeps the keyboard's focus while elements are replaced. The report and the playground share it.

/* exported keepingFocus */

/**
 * Calls `redraw`. If that removes the focused element, the focus goes to the one with its id, or
 * else to the one at its position.
 * @param {Element} parent
 * @param {() => void} redraw
 */
function keepingFocus(parent, redraw) {
  const focused = document.activeElement;
  /** @type {number[]} */
  const path = [];
  for (let node = focused; node?.parentElement && node !== parent && parent.contains(node); node = node.parentElement) {
    path.unshift([...node.parentElement.children].indexOf(node));
  }
  redraw();
  if (!focused || path.length === 0 || focused === document.activeElement) return;
  const successor = focused.id ? document.getElementById(focused.id) : path.reduce((/** @type {Element | undefined} */ node, index) => node?.children[index], parent);
  if (successor instanceof HTMLElement && successor.localName === focused.localName) successor.focus({ preventScroll: true });
}
