// Builds elements. Strings become text nodes and attribute values, so markup in a scenario stays text.

import { listen, manage, reconcile } from "./reconcile.js";
import { keepingFocus } from "./report/viewer.js";

/** @typedef {Record<string, string | number | boolean | undefined | ((event: any) => unknown)>} Attributes */
/** @typedef {Node | string | false | null | undefined} Child */

/**
 * Sets attributes. A function is a listener for the event of that name; `false` removes an attribute.
 * @template {Element} T
 * @param {T} element
 * @param {Attributes} attributes
 */
export function assign(element, attributes) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") listen(element, name, value);
    else if (value === undefined || value === false) element.removeAttribute(name);
    else element.setAttribute(name, value === true ? "" : String(value));
  }
  return element;
}

/** @param {Child[]} children */
const present = (children) => children.filter((child) => typeof child === "string" || child instanceof Node);

/**
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Attributes} attributes
 * @param {Child[]} children
 */
export function html(tag, attributes = {}, ...children) {
  const element = assign(manage(document.createElement(tag)), attributes);
  element.append(...present(children));
  return element;
}

/**
 * @template {keyof SVGElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Attributes} attributes
 * @param {Child[]} children
 */
export function svg(tag, attributes = {}, ...children) {
  const element = assign(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes);
  element.append(...present(children));
  return element;
}

/**
 * @param {Attributes} attributes
 * @param {Child[]} children
 */
export const button = (attributes, ...children) => html("button", { type: "button", ...attributes }, ...children);

/**
 * Returns the element of `index.html` with this id.
 * @template {Element} [T=HTMLElement]
 * @param {string} id
 * @param {new () => T} [type]
 * @returns {T}
 */
export function byId(id, type) {
  const element = document.querySelector(`#${id}`);
  if (!(element instanceof (type ?? HTMLElement))) throw new Error(`the page has no #${id} of this type`);
  return /** @type {T} */ (element);
}

/**
 * Redraws an element's children. See `reconcile.js`.
 * @param {Element} parent
 * @param {Child[]} children
 */
export function fill(parent, ...children) {
  const nodes = present(children).map((child) => (typeof child === "string" ? new Text(child) : child));
  keepingFocus(parent, () => reconcile(parent, nodes));
}

/**
 * Offers a text as a download.
 * @param {string} name
 * @param {string} text
 */
export function saveFile(name, text) {
  const href = URL.createObjectURL(new Blob([text], { type: "application/octet-stream" }));
  html("a", { href, download: name }).click();
  URL.revokeObjectURL(href);
}

/**
 * Scrolls a panel, but never the page, until an element in it is visible.
 * @param {Element} panel
 * @param {Element | null} element
 */
export function reveal(panel, element) {
  const outer = panel.getBoundingClientRect(), inner = element?.getBoundingClientRect();
  if (inner?.height) panel.scrollTop += Math.min(inner.top - outer.top, Math.max(0, inner.bottom - outer.bottom));
}

/** Returns how much larger than at 16 px the page's text is. It grows with the screen. */
export const pageScale = () => parseFloat(getComputedStyle(document.documentElement).fontSize) / 16;

/**
 * Lets lines break between the words of a path or an assignment.
 * @param {string} code
 */
const breakable = (code) => code.split(/(?<=[./=])(?=[A-Za-z])/).flatMap((word, index) => (index > 0 ? [html("wbr"), word] : [word]));

/**
 * Returns a description with its `backticked` parts as code elements. A backtick without a partner stays.
 * @param {string} text
 */
export const prose = (text) => text.split(/`([^`]*)`/).map((part, index) => (index % 2 ? html("code", {}, ...breakable(part)) : part));

/**
 * Returns a typed value without the quotes that may surround it, which a phone's keyboard makes curly.
 * @param {string} text
 */
export const unquoted = (text) => text.trim().replace(/^["“„](.*)["”“]$/, "$1");

/**
 * Returns the text of a string in a scenario, and any other value as it is written.
 * @param {string} value
 * @returns {string}
 */
export function textOf(value) {
  try {
    return value.startsWith('"') ? JSON.parse(value) : value;
  } catch {
    return unquoted(value);
  }
}

/**
 * @param {number} count
 * @param {string} singular
 */
export const plural = (count, singular, many = `${singular}s`) => `${count.toLocaleString("en")} ${count === 1 ? singular : many}`;

/**
 * Formats a simulated time in seconds. Further digits are cut off, as in the terminal.
 * @param {number} nanoseconds
 * @param {number} decimals
 */
export const truncated = (nanoseconds, decimals) => (Math.floor(nanoseconds / 10 ** (9 - decimals)) / 10 ** decimals).toFixed(decimals);

/**
 * Formats a simulated time with its unit.
 * @param {number} nanoseconds
 */
export const seconds = (nanoseconds, decimals = 3) => `${truncated(nanoseconds, decimals)} s`;

/**
 * Focuses an element if a redraw has removed the one that had the focus.
 * @param {HTMLElement} element
 */
export function rescueFocus(element) {
  if (document.activeElement === document.body) element.focus();
}
