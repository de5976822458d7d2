// Goes through the steps of a story, and measures the labels that show each. It follows `labels.js`.
//
//   a step ──▶ its caption and the open picture ──▶ clipped · shortened · overlapped · covered · too small · out of view
//
// No tooltip excuses a cut label here, because a phone and a projector show none.

/** In pixels on the screen. */
const FONT_SIZE_MIN = 10;
/** A fainter shape leaves the text below it readable. */
const COVERING_OPACITY_MIN = 0.28;
/** The parts of the playground and of a report that show the current step. */
const STEP_PARTS = "#caption, #periods, #player .view, #opening, .diagram";
/** Those that are the same for every step, and only scroll. */
const STILL_PARTS = "#periods, #sequence-view, #waterfall-view, #opening";

async function waitUntilDrawn() {
  do await new Promise(requestAnimationFrame);
  while (document.documentElement.dataset.state === "busy" || document.querySelector("[aria-busy=true]"));
}

/** @param {Label} label */
const elementOf = ({ source, layer }) => (source instanceof Node ? source.parentElement ?? layer : layer);

/** @param {Label} label */
function fontSizeOf(label) {
  const element = elementOf(label), drawn = element.closest("text, foreignObject");
  const scale = drawn instanceof SVGGraphicsElement ? drawn.getScreenCTM()?.d ?? 1 : 1;
  return label.fontSize ?? parseFloat(getComputedStyle(element).fontSize) * scale;
}

/**
 * Returns the filled shapes and the positioned boxes of a part, which hide what is drawn before them.
 * @param {Element} part
 */
function coversIn(part) {
  const isOpaque = (/** @type {Element} */ element) => {
    const { fill, fillOpacity, position, backgroundColor, borderTopWidth } = getComputedStyle(element);
    if (element instanceof HTMLElement) return position === "absolute" && (backgroundColor !== "rgba(0, 0, 0, 0)" || borderTopWidth !== "0px");
    const opacity = Number(fillOpacity) * Number(getComputedStyle(element.parentElement ?? element).opacity);
    return fill !== "none" && !fill.startsWith("rgba") && opacity >= COVERING_OPACITY_MIN;
  };
  const covers = [...part.querySelectorAll("circle, rect, div, label")].filter((element) => isShown(element) && isOpaque(element));
  return covers.map((element) => ({ element, edges: element.getBoundingClientRect() }));
}

/**
 * Returns the labels of the visible canvas in the coordinates of the window, and reports those that it cuts.
 * @param {Element} part
 * @param {Set<string>} faults
 * @returns {Promise<Label[]>}
 */
async function paintedLabels(part, faults) {
  const canvas = part.querySelector("canvas");
  if (!canvas) return [];
  const labels = (await canvasLabels()).filter(({ layer }) => layer === canvas), { x, y, width } = canvas.getBoundingClientRect();
  for (const { text, left, right } of labels) {
    if (text.length > 1 && (left < -TOLERANCE || right > width + TOLERANCE)) faults.add(`${quoted(text)} is clipped by the canvas`);
  }
  return labels.map((label) => ({ ...label, left: label.left + x, right: label.right + x, top: label.top + y, bottom: label.bottom + y }));
}

/** @param {string} text */
const lettersOf = (text) => text.replace(/[^\p{L}\p{N}]/gu, "");

/**
 * Reports a current step that a part does not show, or has scrolled out of view.
 * @param {Element} part
 * @param {Label[]} labels
 * @param {Set<string>} faults
 */
function findMissingStep(part, labels, faults) {
  if (part.id === "diagram-view") {
    const caption = document.querySelector("#caption:not([hidden]) #caption-text")?.textContent ?? "";
    if (!lettersOf(labels.map(({ text }) => text).join("")).includes(lettersOf(caption))) faults.add(`${quoted(caption)} is not in the diagram`);
  }
  const { top, bottom } = part.getBoundingClientRect();
  const marks = [...part.querySelectorAll(".row:has(.current), .result.current, [data-involved]")].filter(isShown);
  const isInView = (/** @type {DOMRect} */ box) => (top <= box.top + TOLERANCE && box.bottom <= bottom + TOLERANCE) || box.height > bottom - top;
  if (marks.length > 0 && !marks.some((mark) => isInView(mark.getBoundingClientRect()))) faults.add(`the step is out of view in ${nameOf(part)}`);
}

/**
 * @param {Element} part
 * @param {string} story The text of all steps. An ellipsis in it abbreviates a value on purpose.
 * @param {Set<string>} faults
 */
async function inspectPart(part, story, faults) {
  const labels = [...(await paintedLabels(part, faults)), ...textLabels(faults, part, false)], covers = coversIn(part);
  findMissingStep(part, labels, faults);
  for (const label of labels) {
    const element = elementOf(label), name = quoted(label.text), cutWord = /\S*[\p{L}\p{N}] ?…$/u.exec(label.text)?.[0];
    if (cutWord && !story.includes(cutWord)) faults.add(`${name} is shortened`);
    if (/`.+`/.test(label.text)) faults.add(`${name} shows markup`);
    if (fontSizeOf(label) < FONT_SIZE_MIN - 0.05) faults.add(`${name} is too small: ${fontSizeOf(label).toFixed(1)} px`);
    const isLater = (/** @type {Element} */ other) => element.compareDocumentPosition(other) === Node.DOCUMENT_POSITION_FOLLOWING;
    // A shape that has scrolled out of its own box covers nothing.
    const isAbove = (/** @type {Element} */ other) => isLater(other) && (other instanceof HTMLElement || label.layer.contains(other));
    const cover = covers.find((other) => overlap(label, other.edges) && isAbove(other.element));
    if (cover) faults.add(`${name} is covered by ${nameOf(cover.element)}`);
  }
  findOverlaps(labels, faults);
}

/**
 * Goes to each step, and returns a sentence for each fault with the first step that has it.
 * @param {string} buttons The selector of the buttons that go to the steps. Without any, the page is inspected as it is.
 */
async function inspectSteps(buttons) {
  /** @type {Map<string, number>} */
  const firstSteps = new Map();
  const steps = [...document.querySelectorAll(buttons)], story = steps.map(({ textContent }) => textContent).join("\n");
  for (let index = 0; index < Math.max(1, steps.length); index++) {
    /** @type {HTMLElement | undefined} */ (document.querySelectorAll(buttons)[index])?.click();
    await waitUntilDrawn();
    /** @type {Set<string>} */
    const faults = new Set();
    for (const part of [...document.querySelectorAll(STEP_PARTS)].filter(isShown)) {
      if (index > 0 && part.matches(STILL_PARTS)) findMissingStep(part, [], faults);
      else await inspectPart(part, story, faults);
    }
    for (const fault of faults) firstSteps.set(fault, firstSteps.get(fault) ?? index + 1);
  }
  return [...firstSteps].map(([fault, step]) => `step ${step}: ${fault}`);
}

Object.assign(globalThis, { inspectSteps });
