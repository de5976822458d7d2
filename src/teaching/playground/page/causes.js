// The dialog of **Why?**: the fixes of a failure, and apart from them the changes that pass only its seed.

import { notify, perform } from "./activity.js";
import { button, byId, fill, html, plural, prose } from "./dom.js";
import { session } from "./session.js";

/**
 * @typedef {object} Offer Mirrors `Offer` in src/report/diagnosis/why/offers.rs.
 * @property {keyof typeof GROUPS} group
 * @property {string} change
 * @property {string[]} remarks
 * @property {string | null} text The changed scenario, if it passes with this seed.
 * @property {[string, string][]} further_sets
 *
 * @typedef {{text: string, offers: Offer[], is_too_rare: boolean, untried: number, timed_out: boolean}} Explanation
 */

/** The heading of each group, and what it means. */
const GROUPS = {
  fix: ["Fixes", "They also pass the other seeds that were tried."],
  limit: ["Repairs with a limit", "They fail again with more load, or with slower work."],
  unconfirmed: ["Not confirmed", "Other seeds have not shown whether these are fixes."],
  mitigation: ["Mitigations", "They make the failure rarer, but it can still occur."],
  no_fix: ["Not fixes", "They remove this violation only from this seed, or avoid the test."],
  cause: ["Causes, for this seed", "These change the faults or the network, and leave the design as it is."],
};

const dialog = byId("causes", HTMLDialogElement);

/** @param {boolean} timedOut */
export const limitOf = (timedOut) => (timedOut ? "the time limit" : "its limit of runs");

/**
 * @param {Offer} offer
 * @param {string} text
 */
function apply({ group, change, further_sets: sets }, text) {
  dialog.close();
  perform("Simulating", async (task) => {
    await session.open({ ...session.draft, text, shipped: false }, task);
    const further = sets.map(([path, value]) => (value === "None" ? ` \`${path}\` is removed, because it no longer fires.` : ` \`${path}\` is now \`${value}\`.`));
    notify(`${group === "fix" ? "Applied the fix" : "This seed passes, but that is no confirmed fix"}: ${change}.${further.join("")}`);
  });
}

/** @param {Offer} offer */
function offerItem(offer) {
  const { change, remarks, text } = offer;
  const lines = text === null ? [...remarks, "It cannot be applied here: this run would still violate a property, or would no longer test any."] : remarks;
  return html(
    "li",
    { class: "entry heading", "data-change": change },
    html("div", {}, ...prose(change), ...lines.map((line) => html("p", { class: "quiet" }, ...prose(line)))),
    text !== null && button({ class: offer.group === "fix" && "primary", "aria-label": `Apply: ${change}`, click: () => apply(offer, text) }, "Apply"),
  );
}

/**
 * Renders the command's text. A backtick in one of its commands is no markup.
 * @param {string} text
 */
const reportOf = (text) => text.split(/^( +(?:near runs: )?splitbrain .*)$/m).flatMap((part, index) => (index % 2 ? [part] : prose(part)));

/** @param {() => void} explainOrigin */
function originNote(explainOrigin) {
  const click = () => {
    dialog.close();
    explainOrigin();
  };
  return html(
    "p",
    {},
    "A shrunk run can be too small to test its own fix. ",
    button({ id: "explain-origin", class: "primary", click }, "Ask about the run before Shrink"),
  );
}

/**
 * @param {Explanation} explanation
 * @param {(() => void) | null} explainOrigin Set if the run has been shrunk.
 */
export function showCauses({ text, offers, is_too_rare: isTooRare, untried, timed_out: timedOut }, explainOrigin) {
  const groups = Object.entries(GROUPS).map(([group, [heading, meaning]]) => {
    const items = offers.filter((offer) => offer.group === group).map(offerItem);
    return items.length > 0 && html("section", { "data-group": group }, html("h3", {}, heading), html("p", { class: "quiet" }, meaning), html("ul", { class: "plain" }, ...items));
  });
  const hasFix = offers.some(({ group }) => group === "fix");
  const canApplyFix = offers.some((offer) => offer.group === "fix" && offer.text !== null);
  fill(
    byId("causes-body"),
    hasFix && !canApplyFix && explainOrigin && originNote(explainOrigin),
    (timedOut || (untried > 0 && !hasFix)) && html(
      "p",
      { id: "incomplete" },
      html("strong", {}, "Incomplete: "),
      `the search reached ${limitOf(timedOut)}`, untried > 0 && ` with ${plural(untried, "change")} untried`, ". Shrink the run first to make it faster.",
    ),
    !hasFix && html("p", {}, isTooRare ? "This failure is too rare to test a fix." : "Found no fix."),
    ...groups,
    html("details", { open: offers.length === 0 }, html("summary", {}, "Full report"), html("pre", {}, ...reportOf(text))),
  );
  dialog.showModal();
}
