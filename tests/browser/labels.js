// Finds the labels of a page that overlap, are clipped, or need sideways scrolling.
//
//   text nodes of HTML and SVG ──┬──▶ a box per line ──▶ against its ancestors ──▶ against its layer's other boxes
//   text painted on a canvas ────┘
//
// A layer is what moves together: the contents of a scrolling, fixed or sticky element, or of a canvas.
// Text may scroll out of view vertically, and may end in an ellipsis if a tooltip has all of it.
// A script cannot see into an image, so the caller opens each returned SVG image as a page of its own.

/** @typedef {{left: number, right: number, top: number, bottom: number}} Edges */
/** @typedef {Edges & {text: string, source: object, layer: Element, fontSize?: number}} Label Only a canvas gives its font size. */

/** In pixels. Layout rounds by less. */
const TOLERANCE = 1.5;
/** The share of a line's box, above and below, that letters leave empty. */
const LEADING = 0.2;

/** @param {Element} element */
function nameOf(element) {
  const owner = element.closest("[id]"), own = [element.localName, ...element.classList].join(".");
  return owner === element ? `#${element.id}` : `${owner ? `#${owner.id} ` : ""}${own}`;
}

/** @param {string} text */
const quoted = (text) => JSON.stringify(text.trim().replace(/\s+/g, " ").slice(0, 50));

/**
 * @param {Edges} a
 * @param {Edges} b
 */
const overlap = (a, b) => Math.min(a.right, b.right) - Math.max(a.left, b.left) > TOLERANCE && Math.min(a.bottom, b.bottom) - Math.max(a.top, b.top) > TOLERANCE;

/**
 * Returns whether an element's text is meant to be seen. Text for screen readers is not.
 * @param {Element} element
 */
function isShown(element) {
  if (element.closest("title, desc, defs, style, script, textarea, select, .unseen, .skip")) return false;
  return element.checkVisibility({ opacityProperty: true, visibilityProperty: true });
}

/**
 * Returns the visible part of a line and its layer, and reports the ancestor that cuts it.
 * @param {Edges} line
 * @param {Element} element
 * @param {(fault: string) => void} report
 * @param {boolean} acceptsTooltip
 */
function confine(line, element, report, acceptsTooltip = true) {
  const edges = { ...line }, root = document.documentElement;
  let layer = null, scrolls = false;
  for (let box = /** @type {Element | null} */ (element); box; box = box.parentElement) {
    const { overflowX, overflowY, position, textOverflow, webkitLineClamp, display } = getComputedStyle(box), isImage = box === root && box instanceof SVGElement;
    const clips = isImage || (box !== root && display !== "contents" && (overflowX !== "visible" || overflowY !== "visible"));
    if (/auto|scroll/.test(overflowY) && !isImage) [layer, scrolls] = [layer ?? box, true];
    if (clips) {
      const { left, right, top, bottom } = box.getBoundingClientRect();
      const isCutAcross = edges.left < left - TOLERANCE || edges.right > right + TOLERANCE;
      const isCutDown = !scrolls && (edges.top < top - TOLERANCE || edges.bottom > bottom + TOLERANCE);
      const hasTooltip = acceptsTooltip && (textOverflow === "ellipsis" || webkitLineClamp !== "none") && element.closest("[title]")?.getAttribute("title")?.includes(element.textContent?.trim() ?? "");
      if (isCutAcross && /auto|scroll/.test(overflowX)) report(`needs sideways scrolling in ${nameOf(box)}`);
      else if ((isCutAcross || isCutDown) && !hasTooltip) report(`is clipped by ${nameOf(box)}`);
      Object.assign(edges, { left: Math.max(edges.left, left), right: Math.min(edges.right, right) });
      if (!scrolls) Object.assign(edges, { top: Math.max(edges.top, top), bottom: Math.min(edges.bottom, bottom) });
    }
    if (position === "fixed" || position === "sticky") layer ??= box;
    if (position === "fixed") break;
  }
  if (root instanceof HTMLElement && edges.left + scrollX < -TOLERANCE && edges.right > edges.left) report("is clipped by the window");
  return { ...edges, layer: layer ?? root };
}

/**
 * @param {Set<string>} faults
 * @param {Element} root
 * @param {boolean} acceptsTooltip
 * @returns {Label[]}
 */
function textLabels(faults, root = document.documentElement, acceptsTooltip = true) {
  const labels = [], range = new Range(), walker = document.createTreeWalker(root, NodeFilter.SHOW_TEXT);
  for (let node = walker.nextNode(); node; node = walker.nextNode()) {
    const element = node.parentElement, text = node.textContent ?? "";
    if (!element || !text.trim() || !isShown(element)) continue;
    // A space at the end of a line may hang over its box.
    for (const { index, 0: word } of getComputedStyle(element).whiteSpace === "pre-wrap" ? text.matchAll(/\S+/g) : text.matchAll(/\S(.*\S)?/gs)) {
      range.setStart(node, index);
      range.setEnd(node, index + word.length);
      for (const { left, right, top, bottom, width, height } of range.getClientRects()) {
        if (width === 0 || height === 0) continue;
        const line = { left, right, top: top + height * LEADING, bottom: bottom - height * LEADING };
        labels.push({ ...confine(line, element, (fault) => faults.add(`${quoted(text)} ${fault}`), acceptsTooltip), text, source: node });
      }
    }
  }
  return labels;
}

/**
 * Makes the page repaint its canvases, and returns the text that no later rectangle covers.
 * @returns {Promise<Label[]>}
 */
async function canvasLabels() {
  if (![...document.querySelectorAll("canvas")].some(isShown)) return [];
  const pen = CanvasRenderingContext2D.prototype, { fillText, fillRect, clearRect } = pen;
  /** @type {Label[]} */
  let labels = [];
  /** @type {(context: CanvasRenderingContext2D, x: number, y: number, width: number, height: number) => Edges} */
  const placed = (context, x, y, width, height) => {
    const matrix = context.getTransform(), [a, b] = [{ x, y }, { x: x + width, y: y + height }].map((point) => matrix.transformPoint(point));
    return { left: Math.min(a.x, b.x), right: Math.max(a.x, b.x), top: Math.min(a.y, b.y), bottom: Math.max(a.y, b.y) };
  };
  /** @type {(context: CanvasRenderingContext2D, area: Edges) => void} */
  const erase = ({ canvas }, area) => {
    const isInside = (/** @type {Edges} */ { left, right, top, bottom }) => area.left <= left && right <= area.right && area.top <= Math.max(0, top) && Math.min(canvas.height, bottom) <= area.bottom;
    labels = labels.filter((label) => label.layer !== canvas || !isInside(label));
  };
  pen.fillText = function (text, x, y, widthMax) {
    const { actualBoundingBoxLeft: left, actualBoundingBoxRight: right, actualBoundingBoxAscent: up, actualBoundingBoxDescent: down } = this.measureText(text);
    const edges = placed(this, x - left, y - up, left + right, up + down), { width, height } = this.canvas;
    // The canvas is a window on a larger drawing.
    if (this.canvas.isConnected && overlap(edges, { left: 0, top: 0, right: width, bottom: height })) labels.push({ ...edges, text, source: {}, layer: this.canvas, fontSize: Number(/([\d.]+)px/.exec(this.font)?.[1]) });
    fillText.call(this, text, x, y, widthMax);
  };
  pen.fillRect = function (...area) {
    if (this.globalAlpha === 1 && String(this.fillStyle).startsWith("#")) erase(this, placed(this, ...area));
    fillRect.apply(this, area);
  };
  pen.clearRect = function (...area) {
    erase(this, placed(this, ...area));
    clearRect.apply(this, area);
  };
  for (const canvas of document.querySelectorAll("canvas")) {
    for (let box = canvas.parentElement; box; box = box.parentElement) box.dispatchEvent(new Event("scroll"));
  }
  await new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve)));
  Object.assign(pen, { fillText, fillRect, clearRect });
  const isRepeated = (/** @type {Label} */ label, /** @type {number} */ index) =>
    labels.slice(0, index).some(({ text, left, top }) => text === label.text && left === label.left && top === label.top);
  return labels.filter((label, index) => isShown(label.layer) && !isRepeated(label, index));
}

/**
 * @param {Label[]} labels
 * @param {Set<string>} faults
 */
function findOverlaps(labels, faults) {
  labels.sort((a, b) => a.top - b.top).forEach((label, index) => {
    for (let next = index + 1; next < labels.length && labels[next].top < label.bottom; next++) {
      const other = labels[next];
      if (other.layer === label.layer && other.source !== label.source && overlap(label, other)) faults.add(`${quoted(label.text)} overlaps ${quoted(other.text)} in ${nameOf(label.layer)}`);
    }
  });
}

/**
 * Returns a sentence for each fault of the page, and the addresses of its SVG images.
 * @returns {Promise<{faults: string[], images: string[]}>}
 */
async function inspectLabels() {
  /** @type {Set<string>} */
  const faults = new Set();
  const root = document.documentElement;
  findOverlaps([...(await canvasLabels()), ...textLabels(faults)], faults);
  if (root instanceof HTMLElement && root.scrollWidth > root.clientWidth) faults.add(`the page scrolls sideways by ${root.scrollWidth - root.clientWidth} px`);
  const images = [...document.querySelectorAll("img")].filter(isShown);
  for (const image of images) {
    const { left, right, top, bottom } = image.getBoundingClientRect();
    confine({ left, right, top, bottom }, image, (fault) => faults.add(`the image ${quoted(image.alt)} ${fault}`));
  }
  return { faults: [...faults], images: images.map(({ src }) => src).filter((address) => /^data:image\/svg|\.svg$/.test(address)) };
}

Object.assign(globalThis, { inspectLabels });
