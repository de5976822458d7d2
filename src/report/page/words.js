// Words and elements: how times are written, and how anything gets into the page.
//
// Text goes in through textContent and attributes through setAttribute, here and nowhere else, so
// that a name which looks like markup stays a name.

function element(tag, attributes = {}, ...children) {
  const made = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (name === "on") for (const [event, handler] of Object.entries(value)) made.addEventListener(event, handler);
    else if (value !== undefined && value !== false) made.setAttribute(name, value === true ? "" : value);
  }
  for (const child of children) made.append(child);
  return made;
}

const byId = (id) => document.getElementById(id);

// An instant in seconds, to the microsecond. Further digits are cut off, as in the terminal.
function instant(ns, decimals = 6) {
  return (Math.floor(ns / 10 ** (9 - decimals)) / 10 ** decimals).toFixed(decimals) + " s";
}

// A span in about three digits.
function span(ns) {
  const [unit, size] = ns >= 1e9 ? ["s", 1e9] : ns >= 1e6 ? ["ms", 1e6] : ns >= 1e3 ? ["µs", 1e3] : ["ns", 1];
  const value = ns / size;
  const decimals = size === 1 || value >= 100 ? 0 : value >= 10 ? 1 : 2;
  return value.toFixed(decimals) + " " + unit;
}

function clip(text, letters) {
  return text.length <= letters ? text : letters < 2 ? "" : text.slice(0, letters - 1) + "…";
}

/**
 * Omits fields in the middle of a long text. Its end stays, because it says what became of a message.
 * @param {string} text
 * @param {number} letters
 */
function abridged(text, letters) {
  if (text.length <= letters) return text;
  const head = text.slice(0, letters / 2).replace(/, [^,]*$/, ",");
  const tail = text.slice(-letters / 2).replace(/^[^,]*, /, ", ");
  return `${head} …${tail}`;
}

// Splits a text into lines that fit a width, at spaces if it can. `widthOf` measures a line.
function wrapped(text, room, widthOf) {
  const lines = [];
  for (let word of text.split(/\s+/).filter(Boolean)) {
    if (lines.length > 0 && widthOf(`${lines.at(-1)} ${word}`) <= room) {
      lines.push(`${lines.pop()} ${word}`);
      continue;
    }
    while (word.length > 1 && widthOf(word) > room) {
      let length = Math.max(1, Math.floor(word.length * room / widthOf(word)));
      while (length > 1 && widthOf(word.slice(0, length)) > room) length--;
      lines.push(word.slice(0, length));
      word = word.slice(length);
    }
    lines.push(word);
  }
  return lines;
}

// A sentence whose backticks have become quotation marks, for a canvas or an attribute.
const quoted = (text) => text.replace(/(^|[ (])`/g, "$1“").replace(/`(?=$|[ (),.:;…'])/g, "”");

const counted = (count, one, many = one + "s") => `${count} ${count === 1 ? one : many}`;

// The type of the message that event i sends, or the operation of a request or response.
const nameOf = (i) => codeOf(i) === "Send" && data.messages[E.label[i]] || textOf(i).split(/[ ({]/, 1)[0];

// From where to where, for people: `c → p1`.
function wayOf(i) {
  if (isEverywhere(i)) return "";
  const who = ends[E.who[i]].name, peer = ends[E.peer[i]].name;
  switch (codeOf(i).split("(")[0]) {
    case "Send": case "Reply": case "Invoke": case "Lose": return `${who} → ${peer}`;
    case "Deliver": case "End": return who === peer ? who : `${who} ← ${peer}`;
    default: return who;
  }
}

function eventButton(i, text) {
  return element("button", { type: "button", class: "event", "data-event": numberOf(i) }, text || "#" + numberOf(i));
}
