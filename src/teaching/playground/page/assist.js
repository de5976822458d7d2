// Completion and documentation in the scenario's text, from the code behind `splitbrain lsp`.
//
//   typing, Ctrl+Space ──complete──▶ a list, filtered here as the word grows
//   pointer, F1        ──hover─────▶ the documentation of one word
//
// A text area does not expose the position of a character, so it is measured in the copy behind it.

import { announce } from "./activity.js";
import { assign, byId, fill, html } from "./dom.js";
import { inline } from "./exercise_markdown.js";
import { backend } from "./session.js";

/**
 * @typedef {{title: string, paragraphs: string[]}} Doc
 * @typedef {{label: string, before: string, after: string, doc: Doc}} Item The cursor ends up between `before` and `after`.
 * @typedef {{start: number, tail: number, items: Item[]}} Offer `tail` is the length of the text after the replaced word.
 */

const POINTER_PAUSE_MS = 400;
const GAP = 8;
const WORD_CHARACTER = /^[\p{L}\p{N}_]$/u;
const TRIGGER = /^[\p{L}_"($.]$/u;

const area = byId("text", HTMLTextAreaElement);
const list = html("ul", { id: "completions", class: "plain", role: "listbox", "aria-label": "Completions", tabindex: -1 });
const documentation = html("div", { id: "documentation", role: "tooltip", tabindex: -1 });
// The text area keeps the focus.
const popup = html("div", { id: "assist", hidden: true, mousedown: (event) => event.preventDefault() }, list, documentation);
byId("editor").append(popup);
assign(area, { "aria-autocomplete": "list", "aria-controls": "completions", "aria-keyshortcuts": "Control+Space F1" });

/** @type {Offer | undefined} */
let offer;
/** @type {Item[]} */
let matches = [];
/** An index into `matches`, or -1, which leaves Enter and Tab to the text area. */
let selected = -1;
/** Changes whenever the pending response becomes outdated. */
let generation = 0;
let pointerTimer = 0;
/** The offset of the character that the popup is beside. */
let anchor = 0;

function close() {
  generation++;
  clearTimeout(pointerTimer);
  [offer, matches, selected] = [undefined, [], -1];
  popup.hidden = true;
  assign(area, { "aria-activedescendant": undefined });
}

/**
 * Returns the response, unless it is outdated. A failure is left for the next run to report.
 * @param {"complete" | "hover"} type
 * @param {number} offset
 */
async function ask(type, offset) {
  const own = ++generation, text = area.value;
  const response = await backend.request({ type, text, offset }, {}).catch(() => undefined);
  return own === generation && text === area.value ? response : undefined;
}

/**
 * Returns the box of the character at an offset.
 * @param {number} offset
 */
function boxAt(offset) {
  const nodes = document.createTreeWalker(byId("marks"), NodeFilter.SHOW_TEXT), range = new Range();
  for (let node = nodes.nextNode(); node instanceof Text; node = nodes.nextNode()) {
    if (offset < node.length) {
      range.setStart(node, offset);
      range.setEnd(node, offset + 1);
      break;
    }
    offset -= node.length;
  }
  return range.getClientRects()[0] ?? range.getBoundingClientRect();
}

/**
 * Returns the offset of the character at a point, if there is one.
 * @param {number} x
 * @param {number} y
 */
function offsetAt(x, y) {
  let [low, high] = [0, area.value.length];
  while (low < high) {
    const middle = (low + high) >> 1, { left, right, top, bottom } = boxAt(middle);
    if (y < top || (y <= bottom && x < left)) high = middle;
    else if (y > bottom || x > right) low = middle + 1;
    else return middle;
  }
  return undefined;
}

/**
 * Shows the popup beside a character.
 * @param {number} offset
 * @param {Doc | undefined} doc
 */
function show(offset, doc) {
  fill(documentation, doc && html("pre", {}, doc.title), ...(doc?.paragraphs ?? []).map((text) => html("p", {}, ...inline(text))));
  [popup.hidden, list.hidden, documentation.hidden] = [false, matches.length === 0, !doc];
  anchor = offset;
  place();
}

/** Moves the popup below its character, or above it if there is more room. */
function place() {
  if (popup.hidden) return;
  const { left, top, bottom } = boxAt(anchor), isBelow = innerHeight - bottom >= top;
  popup.dataset.side = isBelow ? "below" : "above";
  Object.assign(popup.style, {
    left: `${Math.max(GAP, Math.min(left, document.documentElement.clientWidth - popup.offsetWidth - GAP))}px`,
    top: isBelow ? `${bottom + 2}px` : "",
    bottom: isBelow ? "" : `${innerHeight - top + 2}px`,
    maxHeight: `${(isBelow ? innerHeight - bottom : top) - GAP}px`,
  });
}

/** @param {number} index */
function select(index) {
  if (!offer) return;
  selected = index;
  [...list.children].forEach((option, at) => assign(option, { "aria-selected": String(at === index) }));
  assign(area, { "aria-activedescendant": list.children[index]?.id });
  show(offer.start, matches[index]?.doc);
  list.children[index]?.scrollIntoView({ block: "nearest" });
}

/**
 * Lists the candidates that contain the typed text, beginning with those that start with it.
 * @param {boolean} isRequested Whether the user asked for the list.
 */
function filter(isRequested) {
  if (!offer) return;
  const typed = area.value.slice(offer.start, area.selectionStart);
  const position = (/** @type {Item} */ item) => item.label.toLowerCase().indexOf(typed.toLowerCase());
  matches = [...offer.items.filter((item) => position(item) === 0), ...offer.items.filter((item) => position(item) > 0)];
  if (matches.length === 0) {
    close();
    return;
  }
  fill(list, ...matches.map((item, index) => html("li", { id: `completion-${index}`, role: "option", click: () => accept(item) }, item.label)));
  select(isRequested || typed ? 0 : -1);
}

async function complete(isRequested = false) {
  close();
  if (area.readOnly) return;
  /** @type {{range: [number, number], items: Item[]} | undefined} */
  const response = await ask("complete", area.selectionStart);
  if (!response) return;
  offer = { start: response.range[0], tail: area.value.length - response.range[1], items: response.items };
  filter(isRequested);
  if (isRequested && !offer) announce("No completions.");
}

/** @param {Item} item */
function accept({ before, after }) {
  if (!offer) return;
  const { start, tail } = offer;
  area.setSelectionRange(start, area.value.length - tail);
  // Unlike `setRangeText`, this can be undone.
  document.execCommand("insertText", false, before + after);
  area.setSelectionRange(start + before.length, start + before.length);
  if (after || before.endsWith(" ")) complete();
  else close();
}

/**
 * Shows the documentation of the word at an offset, and returns it.
 * @param {number} offset
 */
async function describe(offset) {
  close();
  /** @type {{range: [number, number], doc?: Doc} | undefined} */
  const response = await ask("hover", offset);
  if (response?.doc) show(response.range[0], response.doc);
  return response?.doc;
}

/**
 * Returns the effect of a key, or `undefined` if the text area handles it.
 * @param {KeyboardEvent} event
 * @returns {(() => unknown) | undefined}
 */
function commandOf({ key, ctrlKey, shiftKey }) {
  const count = matches.length;
  if (key === " " && ctrlKey) return () => complete(true);
  if (key === "F1") return () => describe(area.selectionStart).then((doc) => announce(doc ? [doc.title, ...doc.paragraphs].join("\n") : "No documentation."));
  if (key === "Escape" && !popup.hidden) return close;
  if (key === "ArrowDown" && count > 0) return () => select((selected + 1) % count);
  if (key === "ArrowUp" && count > 0) return () => select((Math.max(selected, 0) + count - 1) % count);
  if ((key === "Enter" || key === "Tab") && !shiftKey && selected >= 0) return () => accept(matches[selected]);
  return undefined;
}

area.addEventListener("keydown", (event) => {
  const command = event.isComposing ? undefined : commandOf(event);
  if (command) {
    event.preventDefault();
    command();
  } else if (/^(Arrow|Page|Home|End|Escape)/.test(event.key)) close();
});

// `editor.js` updates the copy of the text in a listener of the text area itself, which runs first.
byId("sheet").addEventListener("input", (event) => {
  const { data, inputType } = /** @type {InputEvent} */ (event), typed = inputType === "insertText" ? data ?? "" : "";
  const staysInWord = WORD_CHARACTER.test(typed) || inputType === "deleteContentBackward";
  if (offer && staysInWord && area.selectionStart >= offer.start) filter(false);
  else if (TRIGGER.test(typed)) complete();
  else close();
});

area.addEventListener("mousemove", ({ clientX, clientY, buttons }) => {
  if (offer) return;
  close();
  if (buttons) return;
  pointerTimer = setTimeout(() => {
    const offset = offsetAt(clientX, clientY);
    if (offset !== undefined) describe(offset);
  }, POINTER_PAUSE_MS);
});
byId("editor").addEventListener("mouseleave", () => offer || close());
area.addEventListener("mousedown", close);
area.addEventListener("blur", close);
byId("source").addEventListener("wheel", close, { passive: true });
byId("source").addEventListener("scroll", place);
// A new verdict above the editor moves the text.
new ResizeObserver(place).observe(byId("source"));
