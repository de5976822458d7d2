// Shows the narration: a caption above the view, the list of steps, and a mark on the nodes involved.

import { announce } from "./activity.js";
import { assign, button, byId, fill, html, plural, prose, reveal, seconds } from "./dom.js";
import { narration } from "./narration.js";
import { player } from "./player.js";
import { session } from "./session.js";

/** The story as a list. The overview places it. */
export const storyList = html("section", { id: "story", "aria-label": "Story" });

/** @param {number} index */
const disc = (index) => html("span", { class: `disc ${narration.classOf(index)}` }, narration.markOf(index));

/**
 * Returns a button that follows a key. It responds to the press, because playback may replace it.
 * @param {string} key
 */
export function keyButton(key) {
  const follow = () => narration.follow(key);
  return button({
    class: "key", "data-key": key, title: `Follow ${key}`, "aria-pressed": String(narration.followed?.key === key),
    pointerdown: (/** @type {PointerEvent} */ event) => event.pointerType === "mouse" && event.button === 0 && follow(),
    click: (/** @type {PointerEvent} */ event) => event.pointerType !== "mouse" && follow(),
  }, key);
}

function showList() {
  const { steps, followed } = narration, failure = session.run?.failure;
  const items = steps.map((step, index) => html(
    "li",
    { "data-kind": step.kind },
    button(
      { id: `story-step-${index + 1}`, click: () => narration.go(index) },
      disc(index),
      html("span", { class: "says" }, step.kind !== "violation" && html("span", { class: "at" }, `${seconds(step.at)} `), ...prose(step.text)),
    ),
  ));
  const heading = followed
    ? [html("h2", {}, `Following ${followed.key}`), button({ id: "unfollow", class: "link", click: () => narration.unfollow() }, failure ? "Back to the story" : "Stop following")]
    : [html("h2", {}, "Story"), failure && failure.keys.length > 0 && html("span", { class: "quiet" }, "Follow ", ...failure.keys.map((key) => keyButton(key)))];
  storyList.hidden = byId("caption").hidden = steps.length === 0;
  fill(
    storyList,
    html("div", { class: "heading" }, ...heading),
    html("ol", {}, ...items),
    !followed && failure && failure.setup.length > 0 && html("p", { id: "story-setup", class: "quiet" }, ...prose(failure.setup.join(" "))),
    followed && followed.total > steps.length && html("p", { class: "quiet" }, `These are the nearest of ${plural(followed.total, "step")}. For others, move in time and follow the key again.`),
  );
  // Hidden copies give the caption the height of its longest text, so that the picture stays still.
  fill(byId("caption-room"), ...steps.map(({ text }) => html("p", {}, ...prose(text))));
  shown = undefined;
}

/** @type {string | undefined} What the caption shows, because playback moves the cursor in every frame. */
let shown;

function showCaption() {
  const { steps, index, isAtStep, playing, followed } = narration, step = steps[index], state = [index, isAtStep, playing].join();
  markNodes();
  if (state === shown) return;
  shown = state;
  const subject = followed?.key ?? "Story";
  const time = step && step.kind !== "violation" ? `, at ${seconds(step.at)}` : "";
  byId("caption").dataset.kind = step?.kind ?? "";
  byId("caption").classList.toggle("past", !isAtStep);
  byId("caption-place").textContent = step ? `${subject}, step ${index + 1} of ${steps.length}${time}` : `${subject}, ${plural(steps.length, "step")}`;
  fill(byId("caption-mark"), step && disc(index));
  fill(byId("caption-text"), ...prose(step?.text ?? `It begins at ${seconds(steps[0]?.at ?? 0)}.`));
  fill(byId("caption-keys"), step && step.request !== null && session.run?.architecture && keyButton(`request=${step.request}`));
  byId("story-play").textContent = playing ? "Stop" : "Play story";
  byId("story-back").ariaDisabled = String(index < (isAtStep ? 1 : 0));
  byId("story-next").ariaDisabled = String(index === steps.length - 1);
  storyList.querySelectorAll("li").forEach((item, nth) => assign(item, { "aria-current": nth === index && "step" }));
  if (!step || !isAtStep) return;
  announce(`${seconds(step.at)}: ${step.text}`);
  reveal(byId("overview"), storyList.querySelector("[aria-current]"));
}

function markNodes() {
  const names = narration.involved().map((node) => player.trace?.name(node));
  for (const element of byId("cluster-view").querySelectorAll("[data-node]")) {
    element.toggleAttribute("data-involved", names.includes(element.getAttribute("data-node") ?? ""));
  }
  if (narration.isAtStep) reveal(byId("cluster-view"), byId("cluster-view").querySelector("[data-involved]"));
}

narration.loaded.listen(showList);
narration.moved.listen(showCaption);
// The view builds its nodes again when its size changes.
new MutationObserver(markNodes).observe(byId("cluster", SVGSVGElement), { childList: true });
byId("story-play").addEventListener("click", () => narration.toggle());
byId("story-back").addEventListener("click", () => narration.back());
byId("story-next").addEventListener("click", () => narration.go(narration.index + 1));
