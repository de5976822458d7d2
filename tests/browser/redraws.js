// Finds the controls whose focus, selection or typed text a redraw changes.
//
//   one control of each kind ──▶ focus it, type, select ──▶ redraw ──▶ compare

const CONTROLS = "input, textarea, select, button, summary, a[href], [tabindex='0']";

/** Waits until the page has drawn the results of all its requests. */
async function waitUntilIdle() {
  do await new Promise(requestAnimationFrame);
  while (document.documentElement.dataset.state === "busy" || document.querySelector("[aria-busy=true]"));
}

/**
 * Names an element by its id, or else by its position. A redraw may replace it with an equal one.
 * @param {Element | null} element
 * @returns {string}
 */
function selectorOf(element) {
  if (!element?.parentElement) return ":root";
  if (element.id) return `#${CSS.escape(element.id)}`;
  return `${selectorOf(element.parentElement)} > :nth-child(${[...element.parentElement.children].indexOf(element) + 1})`;
}

/** @param {Element} control */
const isField = (control) => control.matches("textarea, [type=text], [type=number], [type=search]");

/**
 * Types over the value of a field.
 * @param {HTMLInputElement} field
 * @param {string} text
 */
function typeOver(field, text) {
  field.select();
  document.execCommand(text ? "insertText" : "delete", false, text);
}

function inputState() {
  const focused = /** @type {HTMLInputElement} */ (document.activeElement);
  const chosen = [...document.querySelectorAll("#cluster :is([aria-pressed=true], .selected)")].map((it) => it.ariaLabel ?? it.getAttribute("data-link"));
  return {
    focus: selectorOf(focused),
    "typed text": focused.value,
    selection: JSON.stringify([focused.selectionStart, focused.selectionEnd, String(getSelection()), chosen]),
  };
}

/**
 * Returns the selectors of the last visible control of each kind.
 * @param {string} root
 */
function controlsIn(root) {
  const controls = [...document.querySelectorAll(`:is(${root}) :is(${CONTROLS})`)].filter((it) => it.checkVisibility() && !it.matches(":disabled"));
  const kindOf = (/** @type {Element} */ it) => [it.localName, it.getAttribute("type"), it.classList[0], isField(it) && it.parentElement?.localName].join();
  return [...new Map(controls.map((control) => [kindOf(control), selectorOf(control)])).values()];
}

/**
 * Returns a sentence for each change that a redraw makes, and the number of redraws.
 * @param {string} root The selector of the parts whose controls are tested.
 * @param {() => unknown} redraw
 */
async function inspectRedraws(root, redraw) {
  /** @type {string[]} */
  const faults = [];
  let count = 0;
  const compare = async (/** @type {string} */ situation) => {
    const before = inputState();
    await redraw();
    await waitUntilIdle();
    const after = Object.values(inputState()), changed = Object.entries(before).find(([, value], index) => value !== after[index]);
    if (changed) faults.push(`a redraw changes the ${changed[0]} ${situation}`);
    count++;
  };

  await waitUntilIdle();
  for (const selector of controlsIn(root)) {
    const original = /** @type {HTMLInputElement | null} */ (document.querySelector(selector));
    if (!original) {
      faults.push(`a redraw has removed ${selector}`);
      continue;
    }
    const find = () => /** @type {HTMLInputElement | null} */ (document.querySelector(selector)) ?? original, { value } = original;
    find().focus();
    if (!isField(find())) {
      getSelection()?.removeAllRanges();
      await compare(`at ${selector}`);
      continue;
    }
    find().select();
    await compare(`in the selected ${selector}`);
    find().focus();
    typeOver(find(), `${value}0`);
    await waitUntilIdle();
    await compare(`while typing in ${selector}`);
    find().focus();
    typeOver(find(), value);
    find().blur();
    await waitUntilIdle();
  }

  const paragraph = [...document.querySelectorAll(`:is(${root}) p`)].find((it) => it.checkVisibility() && it.textContent);
  if (paragraph) {
    getSelection()?.selectAllChildren(paragraph);
    await compare(`of the text in ${selectorOf(paragraph)}`);
  }
  return { faults, count };
}

Object.assign(globalThis, { inspectRedraws });
