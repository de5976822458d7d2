// Renders the Markdown of a task: headings, paragraphs, lists, tables, code, and emphasis.
//
// Elements are built from the text, so HTML in a task stays text. Other syntax is shown as written.

import { html, prose } from "./dom.js";

const INLINE = /(`[^`]+`|\*\*[^*]+\*\*|\*[^*\s][^*]*\*)/;
const BLOCK = /^```.*\n([^]*?)^```$|^.+(?:\n(?!```).+)*/gm;
const BULLET = /^- /m;

/**
 * Renders the code and the emphasis of one paragraph, such as a setting's documentation.
 * @param {string} text
 * @returns {(Node | string)[]}
 */
export function inline(text) {
  return text.split(INLINE).map((part, index) => {
    if (index % 2 === 0) return part;
    if (part.startsWith("`")) return prose(part)[1];
    return part.startsWith("**") ? html("strong", {}, ...inline(part.slice(2, -2))) : html("em", {}, ...inline(part.slice(1, -1)));
  });
}

/** @param {string} text */
function table(text) {
  const [head, , ...body] = text.split("\n").map((line) => line.split("|").slice(1, -1));
  /** @type {(cells: string[], tag: "th" | "td") => HTMLElement} */
  const row = (cells, tag) => html("tr", {}, ...cells.map((cell) => html(tag, {}, ...inline(cell.trim()))));
  return html("table", {}, html("thead", {}, row(head, "th")), html("tbody", {}, ...body.map((cells) => row(cells, "td"))));
}

/**
 * @param {string} text
 * @returns {HTMLElement[]}
 */
export function markdown(text) {
  return [...text.matchAll(BLOCK)].flatMap(/** @returns {HTMLElement[]} */ ([block, code]) => {
    if (code !== undefined) return [html("pre", {}, code.trimEnd())];
    if (block.startsWith("#")) return [html("h2", {}, ...inline(block.replace(/^#+ */, "")))];
    if (block.startsWith("|")) return [table(block)];
    const [paragraph, ...items] = block.split(BULLET);
    const list = html("ul", {}, ...items.map((item) => html("li", {}, ...inline(item))));
    return [html("p", {}, ...inline(paragraph)), list].filter((element) => element.textContent);
  });
}
