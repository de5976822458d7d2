// The scenario's text. The text area is transparent, and a highlighted copy lies behind it.

import { perform } from "./activity.js";
import "./assist.js";
import { assign, button, byId, fill, html, plural, prose } from "./dom.js";
import { highlight } from "./highlight.js";
import { showValue } from "./reconcile.js";
import { session } from "./session.js";
import { definePanel } from "./tabs.js";
import { term } from "./terms.js";

/** @import { Diagnostic } from "./types.js" */

const TYPING_PAUSE_MS = 350;

const area = byId("text", HTMLTextAreaElement);
let timer = 0;
/** The number of submissions of typed text that have not run yet. */
let submitted = 0;
let locks = 0;
/** The text that the page has last put into the area. That ends the area's own undo history. */
let placed = { text: "", isEdited: false };

/**
 * Returns whether the text area can undo or redo typing itself. Beyond that, the session does.
 * @param {boolean} isRedo
 */
export const hasOwnHistory = (isRedo) => (isRedo ? placed.isEdited : area.value !== placed.text);

/**
 * Makes the text read-only until `work` ends, because its result replaces the text or refers to it.
 * @param {Promise<void>} work
 */
export async function lockTextDuring(work) {
  area.readOnly = ++locks > 0;
  await work;
  area.readOnly = --locks > 0;
}

/** Replaces only the lines that differ, so that a keystroke lays out little. */
function drawText() {
  const copy = byId("marks"), before = [...copy.children];
  const lines = highlight(area.value, area.value === session.draft.text ? session.diagnostics : []);
  lines.forEach((line, index) => {
    if (!before[index]) copy.append(line);
    else if (!before[index].isEqualNode(line)) before[index].replaceWith(line);
  });
  for (const line of before.slice(lines.length)) line.remove();
  byId("sheet").style.setProperty("--digits", String(Math.max(2, String(lines.length).length)));
}

/** @param {Diagnostic} diagnostic */
function diagnosticItem({ severity, code, message, help, start, end }) {
  const select = () => {
    area.setSelectionRange(start.offset, end.offset);
    area.focus();
    byId("marks").querySelector("mark")?.scrollIntoView({ block: "nearest" });
  };
  return html(
    "li",
    { class: `diagnostic ${severity}` },
    button({ class: "link", click: select }, `Line ${start.line}, column ${start.column}`),
    ": ", ...prose(message), " ", code && term(code),
    ...help.map((line) => html("p", { class: "quiet" }, ...prose(line))),
  );
}

/** Runs the typed text now, instead of after the pause. */
export function submitText() {
  if (!timer) return;
  clearTimeout(timer);
  timer = 0;
  submitted++;
  session.propose({ ...(session.proposed ?? session.draft), text: area.value, shipped: false });
  // A queued submission reads the latest text, so a slow scenario does not run once per pause.
  perform("Simulating", (task) => session.type(area.value, task), { startsIfCancelled: true }).then(() => {
    submitted--;
  });
}

session.changed.listen(() => {
  const { draft, diagnostics, omitted, run } = session;
  if (!timer && !submitted && area.value !== draft.text) {
    placed = { text: draft.text, isEdited: false };
    showValue(area, draft.text, { replacesTyping: true });
  }
  assign(area, { "aria-invalid": String(!run && diagnostics.length > 0) });
  fill(byId("diagnostics"), ...diagnostics.map(diagnosticItem), omitted > 0 && html("li", { class: "note" }, `${plural(omitted, "more problem")} not shown.`));
});

definePanel("editor", drawText);
area.addEventListener("input", () => {
  placed.isEdited = true;
  clearTimeout(timer);
  timer = setTimeout(submitText, TYPING_PAUSE_MS);
  drawText();
});
area.addEventListener("blur", submitText);
