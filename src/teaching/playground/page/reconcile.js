// Updates elements in place, so that a redraw keeps the focus, the selection and what is being typed.
//
//   new elements ──same tag and id, or else same position──▶ old elements get their attributes, listeners and children
//
// A new element may thus never enter the page, and a listener must take its element from the event.

/** @typedef {HTMLInputElement | HTMLTextAreaElement} Field */

/** @type {WeakMap<EventTarget, Map<string, (event: any) => unknown>>} The listeners of each element that `manage` has seen. */
const listeners = new WeakMap();
/** @type {EventTarget | null} The field whose text the user has changed, and not yet submitted. */
let typing = null;

document.addEventListener("input", ({ target }) => (typing = target), true);
for (const type of ["change", "focusout"]) document.addEventListener(type, () => (typing = null), true);

/**
 * Lets an element be updated in place. Any other may have state that is unknown here, and is replaced.
 * @template {Element} T
 * @param {T} element
 */
export function manage(element) {
  if (!listeners.has(element)) listeners.set(element, new Map());
  return element;
}

/** @param {Event} event */
function dispatch(event) {
  if (event.currentTarget) listeners.get(event.currentTarget)?.get(event.type)?.(event);
}

/**
 * Sets an element's one listener for a type of event.
 * @param {Element} element
 * @param {string} type
 * @param {(event: any) => unknown} listener
 */
export function listen(element, type, listener) {
  listeners.get(manage(element))?.set(type, listener);
  element.addEventListener(type, dispatch);
}

/**
 * Shows a value in a field, unless the user is typing there. A selection of the whole text stays one.
 * @param {Field} field
 * @param {string} value
 * @param {{replacesTyping?: boolean}} options For a field that submits its text while the user types.
 */
export function showValue(field, value, { replacesTyping = false } = {}) {
  if ((field === typing && !replacesTyping) || field.value === value) return;
  const { selectionStart: start, selectionEnd: end, value: before } = field;
  field.value = value;
  if (field !== document.activeElement) return;
  // A field for numbers does not tell its selection.
  if (start === null || (start === 0 && end === before.length)) field.select();
  else field.setSelectionRange(start, end);
}

/**
 * @param {Element} element
 * @returns {element is Field}
 */
const isField = (element) => element.matches("textarea, input:not([type=checkbox], [type=radio])");

/**
 * Shows the state that a control's attributes give it, in place of what the user has chosen.
 * @param {Element} control
 */
export function resetControl(control) {
  if (isField(control)) showValue(control, control.defaultValue);
  else if (control instanceof HTMLInputElement) control.checked = control.defaultChecked;
  else if (control instanceof HTMLSelectElement) control.selectedIndex = Math.max(0, [...control.options].findIndex((option) => option.defaultSelected));
}

/** @param {Element} element */
function defaultStateOf(element) {
  if (element instanceof HTMLSelectElement) return element.querySelector("[selected]")?.textContent;
  return isField(element) ? element.defaultValue : element.hasAttribute("checked");
}

/**
 * @param {Element} element
 * @param {Element} model
 */
function update(element, model) {
  const before = defaultStateOf(element);
  // An untouched field would follow its attribute, and lose its selection.
  if (isField(element) && isField(model) && model.defaultValue !== before) showValue(element, model.defaultValue);
  for (const { name } of [...element.attributes]) if (!model.hasAttribute(name)) element.removeAttribute(name);
  for (const { name, value } of model.attributes) if (element.getAttribute(name) !== value) element.setAttribute(name, value);
  listeners.set(element, new Map());
  listeners.get(model)?.forEach((listener, type) => listen(element, type, listener));
  reconcile(element, [...model.childNodes]);
  // Otherwise the control may hold a choice whose run has not ended.
  if (defaultStateOf(element) !== before) resetControl(element);
}

/**
 * Returns what two nodes must share for one to take the other's place.
 * @param {Node} node
 */
function identityOf(node) {
  if (!(node instanceof Element)) return node.nodeName;
  return listeners.has(node) ? `${node.nodeName} ${node.id} ${node.getAttribute("type")}` : null;
}

/**
 * Gives an element these children, and reuses its own where they correspond.
 * @param {Element} parent
 * @param {Node[]} models
 */
export function reconcile(parent, models) {
  const unused = [...parent.childNodes].filter((node) => !models.includes(node));
  const identities = unused.map(identityOf);
  const children = models.map((model) => {
    const identity = model.parentNode === parent ? null : identityOf(model), index = identity === null ? -1 : identities.indexOf(identity);
    if (index < 0) return model;
    identities.splice(index, 1);
    const [old] = unused.splice(index, 1);
    if (old instanceof Element && model instanceof Element) update(old, model);
    else if (old.nodeValue !== model.nodeValue) old.nodeValue = model.nodeValue;
    return old;
  });
  unused.forEach((node) => node.remove());
  let next = parent.firstChild;
  for (const child of children) {
    if (child === next) next = next.nextSibling;
    else parent.insertBefore(child, next);
  }
}
