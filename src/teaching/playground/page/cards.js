// The nodes' cards at the cursor. The back end reruns the simulation up to the current event.
//
// One request is in flight at a time, so playback and scrubbing skip the events that pass meanwhile.
// A run may bring the cards of one event, which then need no request.

import { hold } from "./activity.js";
import { player } from "./player.js";
import { backend, session, subjectOf } from "./session.js";
import { Signal } from "./signal.js";

/** @import { Card } from "./card.js" */
/** @import { Trace } from "./trace.js" */

/** The least time between two requests during playback. */
const INTERVAL_MS = 40;

export const cards = {
  /** @type {Card[]} One per node, then one for all clients. Empty until they arrive, or if the rerun fails. */
  current: [],
  changed: new Signal(),
};

/** @type {ReturnType<typeof subjectOf> | null} The input of the player's trace; the draft may have moved on. */
let subject = null;
/** @type {{trace: Trace, event: number} | null} */
let shown = null;
let names = "";
let isLoading = false;

/**
 * Returns the cards that came with a run, if they are those of an event.
 * @param {Trace} trace
 * @param {number} event
 */
const includedCards = (trace, event) => (trace.run.cards?.event === trace.number(event) ? trace.run.cards : null);

async function load() {
  const { trace, cursor: { event }, playing } = player;
  if (!trace || !subject || isLoading || (shown?.trace === trace && shown.event === event)) return;
  isLoading = true;
  const release = hold();
  const requests = trace.run.failure?.steps.flatMap((step) => step.request ?? []);
  const request = { type: "cards", ...subject, event: trace.number(event), requests };
  const response = await (includedCards(trace, event) ?? backend.request(request).catch(() => ({ cards: [] })));
  try {
    shown = { trace, event };
    if (player.trace === trace) {
      cards.current = response.cards;
      cards.changed.emit();
    }
  } finally {
    if (playing) {
      release();
      await new Promise((resolve) => setTimeout(resolve, INTERVAL_MS));
    }
    isLoading = false;
    load();
    if (!playing) release();
  }
}

/**
 * Identifies the nodes of a scenario, which most edits keep.
 * @param {Trace} trace
 */
export const topologyOf = (trace) => JSON.stringify([session.draft.name, trace.run.protocol, trace.endpoints]);

player.loaded.listen(() => {
  if (!player.trace) return;
  subject = subjectOf(session.draft);
  if (names !== topologyOf(player.trace)) cards.current = [];
  cards.current = includedCards(player.trace, player.cursor.event)?.cards ?? cards.current;
  names = topologyOf(player.trace);
});
player.moved.listen(load);
