// The scenario's text. Errors are underlined in a copy of the text that lies behind the text area.

import { perform } from "./activity.js";
import "./assist.js";
import { assign, button, byId, fill, html, plural, prose } from "./dom.js";
import { session } from "./session.js";
import { term } from "./terms.js";

/** @import { Diagnostic } from "./types.js" */

const TYPING_PAUSE_MS = 350;

const area = byId("text", HTMLTextAreaElement);
let timer = 0;
/** The number of submissions of typed text that have not run yet. */
let submitted = 0;
let locks = 0;

/**
 * Makes the text read-only until `work` ends, because its result replaces the text or refers to it.
 * @param {Promise<void>} work
 */
export async function lockTextDuring(work) {
  area.readOnly = ++locks > 0;
  await work;
  area.readOnly = --locks > 0;
}

/** @param {Diagnostic[]} diagnostics */
function mark(diagnostics) {
  const text = `${area.value}\n `, parts = [];
  let offset = 0;
  for (const { start, end, severity } of [...diagnostics].sort((a, b) => a.start.offset - b.start.offset)) {
    if (start.offset < offset) continue;
    const until = Math.max(end.offset, start.offset + 1);
    parts.push(text.slice(offset, start.offset), html("mark", { class: severity }, text.slice(start.offset, until)));
    offset = until;
  }
  fill(byId("marks"), ...parts, text.slice(offset));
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
function submitText() {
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
  if (!timer && !submitted && area.value !== draft.text) area.value = draft.text;
  mark(area.value === draft.text ? diagnostics : []);
  assign(area, { "aria-invalid": String(!run && diagnostics.length > 0) });
  fill(byId("diagnostics"), ...diagnostics.map(diagnosticItem), omitted > 0 && html("li", { class: "note" }, `${plural(omitted, "more problem")} not shown.`));
});

area.addEventListener("input", () => {
  clearTimeout(timer);
  timer = setTimeout(submitText, TYPING_PAUSE_MS);
  mark([]);
});
area.addEventListener("blur", submitText);
