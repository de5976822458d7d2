// The playback controls and the current event.

import { announce, dismiss, notify, perform } from "./activity.js";
import { assign, byId, fill, plural, seconds, truncated } from "./dom.js";
import { player } from "./player.js";
import { showValue } from "./reconcile.js";
import { session } from "./session.js";

/** @import { Trace } from "./trace.js" */

/** @type {Record<string, number>} */
const NANOSECONDS_PER_UNIT = { ns: 1, us: 1e3, µs: 1e3, ms: 1e6, s: 1e9, m: 60e9, min: 60e9, h: 3600e9 };
const TIME = /^\s*(\d+\.?\d*|\.\d+)\s*(ns|us|µs|ms|s|m|min|h)?\s*$/;

const clock = byId("clock", HTMLInputElement);
const speed = byId("speed", HTMLSelectElement);

/**
 * @param {Trace} trace
 * @param {number} event
 */
function describe({ viewer, events }, event) {
  if (event < 0) return "";
  const { name } = events.kinds[events.kind[event]], text = viewer.textOf(event);
  const isMessage = ["Send", "Deliver", "Invoke", "Reply", "End"].includes(viewer.codeOf(event));
  return [viewer.wayOf(event), isMessage && name, viewer.isLoss(event) ? text.replace(/^(.*?) {2}(lost: .*)$/, "$2: $1") : text].filter(Boolean).join(" ");
}

function showCursor() {
  const { trace, cursor, playing } = player;
  if (!trace) return;
  const event = trace.viewer.quoted(describe(trace, cursor.event)), time = seconds(cursor.time, 4);
  byId("play").textContent = playing ? "Pause" : "Play";
  showValue(clock, truncated(cursor.time, 4));
  fill(assign(byId("event"), { title: event, "data-event": trace.number(cursor.event) }), event);
  if (!playing) announce(`${time}: ${event}`);
}

function showTrace() {
  if (!player.trace) return;
  const { events, run } = player.trace, { total } = run.page.about;
  byId("window").hidden = events.n === total;
  byId("window-text").textContent =
    `This run has ${plural(total, "event")}. Messages and states are loaded from ${seconds(events.at[0])} to ${seconds(events.at[events.n - 1])}.`;
}

player.loaded.listen(showTrace);
player.moved.listen(showCursor);
byId("play").addEventListener("click", () => player.toggle());
byId("rewind").addEventListener("click", () => player.seek(0));
byId("step-back").addEventListener("click", () => player.step(-1));
byId("step").addEventListener("click", () => player.step(1));
byId("load-window").addEventListener("click", () => perform("Simulating", (task) => session.detailFrom(player.cursor.time, task)));
clock.addEventListener("focus", () => player.pause());
clock.addEventListener("change", () => {
  const [, number, unit = "s"] = TIME.exec(clock.value) ?? [];
  if (number) dismiss();
  else notify(`"${clock.value.slice(0, 40)}" is not a time. Write seconds, such as 0.5, or add a unit, such as 500ms.`, "error");
  player.seek(number ? Math.round(Number(number) * NANOSECONDS_PER_UNIT[unit]) : player.cursor.time);
});
speed.addEventListener("change", () => {
  player.speed = speed.value === "real" ? "real" : Number(speed.value);
});
