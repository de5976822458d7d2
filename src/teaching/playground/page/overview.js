// The result of the run: a summary that is always visible, and a panel with every verdict.

import { perform } from "./activity.js";
import { button, byId, fill, html, plural, prose, rescueFocus, seconds } from "./dom.js";
import { player } from "./player.js";
import { session } from "./session.js";
import { storyList } from "./story.js";
import { definePanel, showTab } from "./tabs.js";
import { term } from "./terms.js";

/** @import { Run, Verdict } from "./types.js" */

const MARKS = { violated: "✗", unknown: "?", holds: "✓", not_exercised: "–", not_applicable: "–" };

/** @param {Run | null} run */
export const violationsOf = (run) => run?.verdicts.filter(({ verdict }) => verdict === "violated") ?? [];

/**
 * Moves to an event that a verdict cites, or to its time if the run has no details there.
 * @param {Verdict["citations"][number]} citation
 */
function showCitation({ event, at }) {
  player.seek(at);
  player.seekEvent(event - (player.trace?.events.first ?? 0));
}

/**
 * @param {number} time
 * @param {() => void} go
 */
export function timeLink(time, go = () => player.seek(time)) {
  const click = () => {
    go();
    byId("transport").scrollIntoView({ block: "nearest" });
  };
  return button({ class: "event", title: "Go to this time", click }, seconds(time));
}

/** @param {Verdict} verdict */
function citationList({ citations }) {
  const items = citations.map((citation) => html(
    "li",
    { "data-cites": citation.event },
    timeLink(citation.at, () => showCitation(citation)),
    html("span", {}, citation.node && `${citation.node} `, ...prose(citation.says)),
  ));
  return items.length > 0 && html("ul", { class: "plain timed" }, ...items);
}

/**
 * Returns the violation that the summary states: the one that the story tells, or else the first.
 * @param {Run | null} run
 */
const headlineOf = (run) => violationsOf(run).find(({ property }) => property === run?.failure?.property) ?? violationsOf(run).at(0);

/** @param {Verdict} result */
function verdictItem(result) {
  const { property, verdict, note, witness } = result;
  const details = result === headlineOf(session.run) ? witness.split("\n").slice(1).join("\n") : witness || note;
  return html(
    "li",
    { class: `verdict ${verdict}`, "data-property": property },
    html("span", { class: "mark", "aria-hidden": "true" }, MARKS[verdict]),
    html("div", {}, term(property), " ", html("span", { class: "word" }, term(verdict.replace("_", " "))), html("p", {}, ...prose(details)), citationList(result)),
  );
}

function renderPanel() {
  const { run } = session;
  if (!run) return fill(byId("overview"), html("p", { class: "note" }, "There is no run to show."));
  const order = Object.keys(MARKS), verdicts = [...run.verdicts].sort((a, b) => order.indexOf(a.verdict) - order.indexOf(b.verdict));
  const highlights = run.highlights.map(({ at, text }) => html("li", {}, timeLink(at), html("span", {}, ...prose(text))));
  const story = html("p", { class: "story-text" }, ...prose(run.story)), isStoryFirst = violationsOf(run).length === 0 && session.draft.shipped;
  fill(
    byId("overview"),
    storyList,
    isStoryFirst && story,
    html("h2", {}, "Properties"),
    html("ul", { class: "plain" }, ...verdicts.map(verdictItem)),
    ...(highlights.length ? [html("h2", {}, "Key events"), html("ul", { class: "plain timed", id: "highlights" }, ...highlights)] : []),
    html("h2", {}, "Scenario"),
    !isStoryFirst && story,
    html(
      "dl",
      {},
      html("dt", {}, "Protocol"), html("dd", {}, term(run.protocol)),
      html("dt", {}, term("expected", "Expected")), html("dd", {}, run.expectation.expected),
      html("dt", {}, term("seed", "Seed")), html("dd", {}, session.draft.seed),
      html("dt", {}, term("trace", "Trace hash")), html("dd", {}, html("code", { id: "hash" }, run.hash)),
    ),
  );
}

/**
 * Classifies a run. Only a run that passes on the command line, and checks something, is "holds".
 * @param {Run} run
 */
function outcomeOf(run) {
  if (violationsOf(run).length > 0) return "violated";
  if (run.expectation.met === "no") return "unmet";
  return run.expectation.met === "yes" && run.verdicts.length > 0 ? "holds" : "undecided";
}

/**
 * Compares a run with the violations that its scenario expects, if any.
 * @param {Run} run
 */
function expectationNote({ expectation: { met, expected, reason } }) {
  if (!expected.startsWith("violates")) return null;
  const text = met === "no" ? `This run fails the scenario's \`expect\` (${expected}): ${reason}.` : "The scenario expects this violation.";
  return html("p", { id: "expectation", class: "quiet" }, ...prose(text));
}

/** @param {Run} run */
function summaryOf(run) {
  const first = headlineOf(run), others = violationsOf(run).length - 1, citation = first?.citations.at(-1);
  if (first) {
    return [
      html("h2", {}, "✗ ", term(first.property), " is violated", " ", others > 0 && html("small", {}, `(and ${others} more)`)),
      html("p", {}, citation && timeLink(citation.at, () => showCitation(citation)), " ", ...prose(first.witness.split("\n")[0])),
      expectationNote(run),
    ];
  }
  const counts = [["holds", "hold"], ["not_exercised", "not exercised"], ["not_applicable", "not applicable"], ["unknown", "unknown"]].flatMap(([word, label]) => {
    const count = run.verdicts.filter(({ verdict }) => verdict === word).length;
    return count ? [word === "holds" ? plural(count, "property holds", "properties hold") : `${count} ${label}`] : [];
  });
  const outcome = outcomeOf(run);
  const heading = outcome === "holds" ? "✓ No violation in this run"
    : outcome === "unmet" ? "The expected violation does not occur"
    : `? Undecided: ${run.expectation.reason || "nothing is checked"}`;
  const expectHolds = async () => {
    await perform("Simulating", (task) => session.edit([{ type: "set", path: "expect", value: "Holds" }], task));
    rescueFocus(byId("find"));
  };
  return [
    html("h2", {}, ...prose(heading)),
    html("p", {}, counts.join(", ") || "The scenario has no checks."),
    expectationNote(run),
    outcome === "unmet" && button({ id: "expect-holds", class: "link", click: expectHolds }, "Expect no violation"),
  ];
}

function renderSummary() {
  const { run, diagnostics } = session, error = diagnostics.find(({ severity }) => severity === "error");
  byId("outcome").dataset.outcome = run ? outcomeOf(run) : "error";
  if (run) return fill(byId("summary"), ...summaryOf(run));
  const remedy = error
    ? button({ class: "link", click: () => showTab("tab-text") }, `Line ${error.start.line}`)
    : button({ class: "link", click: () => perform("Simulating", (task) => session.open(session.draft, task)) }, "Run again");
  fill(byId("summary"), html("h2", {}, error ? "The scenario has an error" : "The run did not finish"), html("p", {}, remedy, " ", ...prose(error?.message ?? "")));
}

session.changed.listen(renderSummary);
definePanel("overview", renderPanel);
