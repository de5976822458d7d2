// Shows the report's charts. They are requested only while their tab is open.

import { messageOf } from "./activity.js";
import { byId, fill, html } from "./dom.js";
import { player } from "./player.js";
import { backend, session, subjectOf } from "./session.js";
import { definePanel } from "./tabs.js";

/** @import { RunResponse } from "./types.js" */

const panel = byId("charts-view");

async function render() {
  const { draft, run } = session, viewer = player.trace?.viewer;
  if (!run || !viewer) return;
  panel.ariaBusy = "true";
  if (!panel.firstChild) fill(panel, html("p", { class: "note" }, "Drawing the charts…"));
  /** @type {HTMLElement[]} */
  let figures;
  try {
    /** @type {RunResponse} */
    const response = await backend.request({ type: "run", ...subjectOf(draft), detailed_events: 1, charts: true });
    figures = response.run?.page.charts.map(viewer.chartFigure) ?? [];
  } catch (error) {
    figures = [html("p", { class: "error" }, messageOf(error))];
  }
  // Decoded images have their size at once, so the panel keeps its scroll position.
  await Promise.allSettled(figures.flatMap((figure) => [...figure.querySelectorAll("img")]).map((image) => image.decode()));
  if (session.run !== run) return;
  fill(panel, ...figures, figures.length === 0 && html("p", { class: "note" }, "This run has no charts."));
  panel.ariaBusy = "false";
}

definePanel("charts-view", render);
