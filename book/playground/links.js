// Links the scenarios that a chapter of the book mentions to the playground.
//
//   a scenario's name in the text ──▶ a link
//   a command with a scenario     ──▶ a link below the block, with the command's seed
//   a protocol's chapter          ──▶ a list of all its scenarios, below the title
//   an exercise's page            ──▶ a link to the exercise, below the title
//
// build.sh adds this script to the book, so a book without the playground has no dead links.

(async () => {
  const script = /** @type {HTMLScriptElement} */ (document.currentScript);
  const playground = new URL("../play/", script.src);
  const main = document.querySelector("main");
  const list = await fetch(new URL("scenarios.txt", playground));
  if (!main || !list.ok) return;
  const scenarios = new Set((await list.text()).split("\n"));
  const chapter = location.pathname.match(/(\w+)(\.html)?$/)?.[1];

  /**
   * @param {string} scenario
   * @param {string | undefined} seed
   * @param {string | Node} content
   */
  function link(scenario, seed, content) {
    const anchor = document.createElement("a");
    anchor.href = new URL(`index.html#scenario=${scenario}${seed ? `&seed=${seed}` : ""}`, playground).href;
    anchor.title = "Open in the playground";
    anchor.append(content);
    return anchor;
  }

  /**
   * Reads `scenarios/GROUP/NAME.ron@SEED`. In a protocol's chapter, the name alone is enough.
   * @param {string} word
   */
  function parse(word) {
    const [, name, seed] = word.match(/^(?:scenarios\/)?([\w/]+)(?:\.ron)?(?:@(\d+)\S*)?$/) ?? [];
    const scenario = [name, `${chapter}/${name}`].find((known) => scenarios.has(known));
    return scenario ? { scenario, seed } : undefined;
  }

  /** @param {Element} block */
  function linkCommands(block) {
    /** @type {Map<string, HTMLAnchorElement>} */
    const links = new Map();
    for (const line of (block.textContent ?? "").split("\n")) {
      // With an override, the command runs another scenario than the link would.
      if (!/^(\$ )?splitbrain /.test(line) || /--(set|rules|chaos)\b/.test(line)) continue;
      for (const run of line.split(" ").slice(2).map(parse)) {
        if (!run) continue;
        const seed = run.seed ?? line.match(/--seed (\d+)/)?.[1];
        const label = seed ? `${run.scenario}@${seed}` : run.scenario;
        links.set(label, link(run.scenario, seed, label));
      }
    }
    if (links.size === 0) return;
    const note = document.createElement("p");
    note.append("Open in the playground:", ...[...links.values()].flatMap((one) => [" ", one]));
    block.after(note);
  }

  function listScenarios() {
    const own = [...scenarios].filter((scenario) => scenario.startsWith(`${chapter}/`));
    if (own.length === 0) return;
    const details = document.createElement("details");
    details.appendChild(document.createElement("summary")).append("Open a scenario in the playground");
    const items = details.appendChild(document.createElement("ul"));
    for (const scenario of own) {
      items.appendChild(document.createElement("li")).append(link(scenario, undefined, scenario.split("/")[1]));
    }
    main?.querySelector("h1")?.after(details);
  }

  function linkExercise() {
    const exercise = location.pathname.match(/\/course\/\d+_(\w+)(\.html)?$/)?.[1];
    if (!exercise) return;
    const note = document.createElement("p"), anchor = note.appendChild(document.createElement("a"));
    anchor.href = new URL(`index.html#exercise=${exercise}`, playground).href;
    anchor.append("Solve this exercise in the playground");
    main?.querySelector("h1")?.after(note);
  }

  for (const code of main.querySelectorAll("code")) {
    const run = code.closest("pre, a") ? undefined : parse(code.textContent ?? "");
    if (run) code.replaceWith(link(run.scenario, run.seed, code.cloneNode(true)));
  }
  main.querySelectorAll("pre").forEach(linkCommands);
  listScenarios();
  linkExercise();
})();
