// The merged log of a cluster: its filters, and the line that stays in view when they change.
//
//   #log-text=item+35&log-host=store1&log-line=164 ◀──▶ the filters, and the line that a click has chosen

/** @param {HTMLElement} list */
function setUpLog(list) {
  const source = /** @type {HTMLSelectElement} */ (document.getElementById("log-source"));
  const search = /** @type {HTMLInputElement} */ (document.getElementById("log-text"));
  const count = /** @type {HTMLElement} */ (document.getElementById("log-count"));
  const lines = /** @type {HTMLElement[]} */ ([...list.children]);
  const opening = Math.max(0, lines.findIndex((line) => line.id === "log-opening"));
  /** The index of the line that a click has chosen, or -1. */
  let chosen = -1;
  /** The index of the line to keep in view. A filter that hides it moves on to its nearest hit. */
  let anchor = opening;
  /** The position to which this script has scrolled. Any other is the reader's. */
  let scrolledTo = 0;

  function followReader() {
    if (Math.abs(list.scrollTop - scrolledTo) < 1) return;
    const index = lines.findIndex((line) => !line.hidden && line.offsetTop >= list.scrollTop + list.clientHeight / 3);
    if (index >= 0) anchor = index;
  }

  function show() {
    const wanted = search.value.trim().toLowerCase(), isFiltered = Boolean(wanted || source.value);
    const shown = [];
    for (const [index, line] of lines.entries()) {
      const isOfSource = !source.value || line.dataset.source === source.value;
      line.hidden = !isOfSource || !(line.textContent ?? "").toLowerCase().includes(wanted);
      line.ariaCurrent = index === chosen ? "true" : null;
      if (isFiltered) line.tabIndex = 0;
      else line.removeAttribute("tabindex");
      if (!line.hidden) shown.push(index);
    }
    list.classList.toggle("filtered", isFiltered);
    count.textContent = isFiltered ? `${shown.length} of ${lines.length} lines${shown.length > 0 ? "; click one to see its context" : ""}` : "";
    if (shown.length === 0) return;
    anchor = shown.find((index) => index >= anchor) ?? shown[shown.length - 1];
    list.scrollTop = lines[anchor].offsetTop - list.clientHeight / 3;
    scrolledTo = list.scrollTop;
  }

  function writeFragment() {
    const fields = new URLSearchParams(location.hash.slice(1));
    for (const [key, value] of Object.entries({ "log-text": search.value, "log-host": source.value, "log-line": chosen < 0 ? "" : String(chosen + 1) })) {
      if (value) fields.set(key, value);
      else fields.delete(key);
    }
    history.replaceState(null, "", `#${fields}`);
  }

  function readFragment() {
    const fields = new URLSearchParams(location.hash.slice(1)), index = Number(fields.get("log-line")) - 1;
    search.value = fields.get("log-text") ?? "";
    source.selectedIndex = Math.max(0, [...source.options].findIndex(({ value }) => value === fields.get("log-host")));
    chosen = lines[index] ? index : -1;
    anchor = chosen < 0 ? opening : chosen;
    show();
    if (search.value || source.value || chosen >= 0) list.parentElement?.scrollIntoView();
  }

  function applyFilters() {
    followReader();
    show();
    writeFragment();
  }

  /** @param {Event} event */
  function openInContext({ target }) {
    const index = lines.findIndex((line) => target instanceof Node && line.contains(target));
    // A drag selects text to copy.
    if (index < 0 || !list.classList.contains("filtered") || getSelection()?.toString() && list.contains(getSelection()?.anchorNode ?? null)) return;
    anchor = chosen = index;
    search.value = source.value = "";
    list.focus({ preventScroll: true });
    show();
    list.scrollIntoView({ block: "nearest" });
    writeFragment();
  }

  source.addEventListener("change", applyFilters);
  search.addEventListener("input", applyFilters);
  list.addEventListener("click", openInContext);
  list.addEventListener("keydown", (event) => {
    if (event.key === "Enter") openInContext(event);
  });
  addEventListener("hashchange", readFragment);
  readFragment();
}

setUpLog(/** @type {HTMLElement} */ (document.getElementById("log-lines")));
