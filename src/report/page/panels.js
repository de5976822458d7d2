// Panels beside the diagram: the selected event, states, operations, checks, charts, the scenario.
//
//   view.tab ──▶ one panel is filled, when it is shown and what it shows has changed

const panel = byId("panel");
let operationTable = null;

const panels = { event: showEvent, state: () => showState(panel), operations: showOperations, checks: showChecks, charts: showCharts, scenario: showScenario };

function showPanel() {
  for (const tab of document.querySelectorAll("[role=tab]")) {
    const isHere = tab.dataset.tab === view.tab;
    tab.setAttribute("aria-selected", isHere ? "true" : "false");
    tab.tabIndex = isHere ? 0 : -1;
  }
  panel.setAttribute("aria-labelledby", "tab-" + view.tab);
  const stage = document.querySelector(".stage").classList;
  stage.toggle("wide", ["operations", "scenario"].includes(view.tab));
  stage.toggle("pictures", view.tab === "charts");
  panels[view.tab]();
}

function fact(list, name, ...what) {
  list.append(element("dt", {}, name), element("dd", {}, ...what));
}

function eventLine(i) {
  return element("li", {}, eventButton(i), ` ${instant(E.at[i], 3)} ${wayOf(i)} `, element("span", { class: "words" }, clip(textOf(i), 120)));
}

function showEvent() {
  const i = view.e;
  if (i < 0) return panel.replaceChildren(element("p", { class: "note" }, "To select an event, click it in the diagram or the table, or press j."));
  const list = element("dl"), kind = E.kinds[E.kind[i]], cone = coneOf(i), count = [0, 0, 0, 0];
  for (let j = 0; j < E.n; j++) count[cone[j]]++;
  fact(list, "Event", `#${numberOf(i)} of ${data.about.total}, ${instant(E.at[i])}`);
  fact(list, "Type", `${kind.symbol} ${kind.name}${E.copy[i] ? ", duplicate" : ""}${E.late[i] ? ", arrived after the receiver timed out" : ""}`);
  fact(list, "Node", wayOf(i) || "whole cluster");
  fact(list, "Details", element("code", {}, textOf(i)));
  if (E.sent[i] >= 0) fact(list, "Latency", span(E.at[i] - E.at[E.sent[i]]));
  const rule = background.rules.find((one) => one.events.includes(numberOf(i)));
  // A rule that chaos has drawn has no line.
  if (rule && !rule.lines) fact(list, "Fault rule", rule.id);
  else if (rule) fact(list, "Fault rule", element("button", { type: "button", class: "link", on: { click: () => change({ tab: "scenario" }) } }, `${rule.id} (line ${rule.lines[0]})`));
  const causes = [E.cause[i], E.sent[i]].filter((c, place, all) => c >= 0 && all.indexOf(c) === place), effects = effectsOf(i);
  const parts = [list, element("h3", {}, "Caused by"), causes.length ? element("ul", { class: "plain" }, ...causes.map(eventLine)) : element("p", {}, "No cause is recorded in this report."),
    element("h3", {}, "Direct effects"), effects.length ? element("ul", { class: "plain" }, ...effects.map(eventLine)) : element("p", {}, "None.")];
  const cones = [["past", `Past: ${count[1]}`, "Events that happen before this one"], ["future", `Future: ${count[2]}`, "Events that this one happens before"], ["concurrent", `Concurrent: ${count[0]}`, "Events with no causal order to this one"]];
  parts.push(element("h3", {}, "Happens-before relation"), element("p", { class: "bar", role: "group" }, ...cones.map(([name, text, title]) =>
    element("button", { type: "button", title, "data-cone": name, "aria-pressed": view.cone === name ? "true" : "false", on: { click: () => change({ cone: view.cone === name ? "" : name }) } }, text))));
  parts.push(element("p", { class: "bar" }, copyButton("Copy link", () => location.href), copyButton("Copy replay command", () => `${data.about.command.split(" ")[0] || "splitbrain"} replay ${data.about.name}@${data.about.seed} --to ${numberOf(i)}`)));
  panel.replaceChildren(...parts);
}

function copyButton(name, text) {
  return element("button", { type: "button", on: { click: (event) => {
    const done = () => say(`copied: ${text()}`);
    if (navigator.clipboard) navigator.clipboard.writeText(text()).then(done, () => say(text()));
    else say(text());
    event.target.textContent = name + " ✓";
  } } }, name);
}

function showOperations() {
  const all = background.operations, scroller = element("div", { class: "long-box", tabindex: "-1" });
  const counts = {};
  for (const one of all) counts[one.fate] = (counts[one.fate] || 0) + 1;
  const summary = Object.entries(counts).map(([fate, count]) => `${count} ${fate === "open" ? "pending" : fate}`).join(" · ") || "The run has no client operations.";
  panel.replaceChildren(element("p", { class: "bar" }, summary), scroller);
  operationTable = new LongTable(scroller, ["op", "client", "invoked", "latency", "request", "outcome"], "Operations", (k) => {
    const one = all[k];
    return { key: one.op, classes: one.fate === "ok" ? "" : one.fate === "not done" ? "found" : "bad", cells: [one.op, ends[one.client].name + " → " + ends[one.node].name, instant(one.since, 3), one.until === null ? "pending" : span(one.until - one.since), one.what, one.ending] };
  }, (k) => { operationTable.point(k); if (isTold(indexOf(all[k].event))) change({ e: indexOf(all[k].event) }, "operations"); });
  operationTable.show(all.length, all.findIndex((one) => view.e >= 0 && one.event === numberOf(view.e)));
}

function showChecks() {
  const rows = background.checks.map((check) => {
    const evidence = check.citations.filter((one) => isTold(indexOf(one.event)));
    const list = element("ul", { class: "plain" }, ...evidence.map((one) => element("li", {}, eventButton(indexOf(one.event)), " " + quoted(one.says))));
    return element("tr", { class: check.verdict }, element("th", { scope: "row" }, check.property), element("td", {}, check.verdict.replace("_", " ")), element("td", {}, quoted(check.note), list));
  });
  panel.replaceChildren(element("table", { class: "checks" }, element("tbody", {}, ...rows)));
}

function showCharts() {
  panel.replaceChildren(...data.charts.map(chartFigure));
}

function showScenario() {
  const lines = data.scenario.split("\n"), list = element("ol", { class: "source" });
  const here = background.rules.find((one) => view.e >= 0 && one.events.includes(numberOf(view.e)));
  lines.forEach((text, place) => {
    const rules = background.rules.filter((rule) => rule.lines && rule.lines[0] <= place + 1 && place + 1 <= rule.lines[1]);
    const item = element("li", { class: rules.length ? "rule" : "", "data-line": place + 1 }, element("code", {}, text || " "));
    for (const rule of rules.filter((one) => one.lines[0] === place + 1)) {
      const told = rule.events.filter((event) => isTold(indexOf(event)));
      const what = `Injected ${counted(rule.fired, "time")}, with ${counted(rule.effects, "effect")} `;
      item.append(element("p", { class: "fired" }, what, ...told.slice(0, 40).map((event) => eventButton(indexOf(event)))));
    }
    if (here && rules.includes(here)) item.classList.add("here");
    list.append(item);
  });
  panel.replaceChildren(list);
  const marked_ = list.querySelector(".here");
  if (marked_) marked_.scrollIntoView({ block: "nearest" });
}
