// The choice of light or dark colours, which reports on the same origin share.

import { layOutDiagram } from "./diagram.js";
import { byId } from "./dom.js";

const STORAGE_KEY = "splitbrain-theme";

const choice = byId("theme", HTMLSelectElement);

function apply() {
  document.documentElement.dataset.theme = choice.value;
  layOutDiagram();
}

try {
  choice.value = localStorage.getItem(STORAGE_KEY) ?? "auto";
  choice.addEventListener("change", () => localStorage.setItem(STORAGE_KEY, choice.value));
} catch {
  // Without storage, the choice lasts until the page is closed.
}
choice.addEventListener("change", apply);
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", apply);
apply();
