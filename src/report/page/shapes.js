// Shapes and colours: what happens at one place. Kind by shape, so that colour alone means nothing.

let colours = {};

// The colours of the sheet, read again when the theme changes.
function readColours() {
  const style = getComputedStyle(document.documentElement);
  const names = ["ink", "faint", "line", "ground", "raised", "danger", "doubt", "doubt-line", "boot", "cited", "accent",
    "band", "client", "m0", "m1", "m2", "m3", "m4"];
  colours = Object.fromEntries(names.map((name) => [name, style.getPropertyValue("--" + name).trim()]));
}

const FONT = "11px ui-sans-serif, system-ui, 'Segoe UI', Roboto, 'DejaVu Sans', sans-serif";
const BOLD = "600 " + FONT;
const MONO = "10.5px ui-monospace, 'SF Mono', 'DejaVu Sans Mono', monospace";

// The colour of a message: by its label.
function messageColour(i) {
  if (isClient(E.who[i]) || isClient(E.peer[i])) return colours.client;
  return colours["m" + (E.label[i] % 5)];
}

function drawShape(pen, i, x, y) {
  const code = codeOf(i).split("(")[0];
  const outline = (fill) => {
    pen.fillStyle = fill ? pen.strokeStyle : colours.ground;
    pen.fill();
    pen.stroke();
  };
  pen.lineWidth = 1.4;
  pen.strokeStyle = colours.ink;
  pen.setLineDash([]);
  pen.beginPath();
  switch (code) {
    case "Send": case "Reply": case "Deliver": case "Invoke": case "End":
      pen.strokeStyle = code === "Deliver" && E.sent[i] >= 0 ? messageColour(E.sent[i]) : messageColour(i);
      pen.arc(x, y, 4, 0, 7);
      return outline(code === "Send" || code === "Reply" || code === "Invoke");
    case "Force": case "Sync": case "Write": case "FileWrite": case "Durable": case "Synced":
      pen.rect(x - 4, y - 4, 8, 8);
      outline(code === "Durable" || code === "Synced");
      if (code === "Force" || code === "Sync") {
        pen.fillStyle = colours.ink;
        pen.fillRect(x - 2, y - 2, 4, 4);
      }
      return;
    case "Step":
      pen.strokeStyle = isOmittedStep(i) ? colours.danger : colours.faint;
      pen.moveTo(x, y - 3.8); pen.lineTo(x + 3.8, y); pen.lineTo(x, y + 3.8); pen.lineTo(x - 3.8, y); pen.closePath();
      return outline(!isOmittedStep(i));
    case "Timer":
      pen.arc(x, y, 5, 0, 7);
      outline(false);
      pen.beginPath();
      pen.moveTo(x, y - 3.4); pen.lineTo(x, y); pen.lineTo(x + 2.6, y);
      return pen.stroke();
    case "Crash":
      pen.strokeStyle = colours.danger;
      pen.lineWidth = 3.2;
      pen.moveTo(x - 6, y - 6); pen.lineTo(x + 6, y + 6); pen.moveTo(x + 6, y - 6); pen.lineTo(x - 6, y + 6);
      return pen.stroke();
    case "Boot":
      pen.strokeStyle = colours.boot;
      pen.moveTo(x, y - 6); pen.lineTo(x + 6, y + 5); pen.lineTo(x - 6, y + 5); pen.closePath();
      return outline(true);
    case "Lose":
      pen.strokeStyle = messageColour(E.sent[i] >= 0 ? E.sent[i] : i);
      pen.lineWidth = 2;
      pen.moveTo(x - 3.5, y - 3.5); pen.lineTo(x + 3.5, y + 3.5); pen.moveTo(x + 3.5, y - 3.5); pen.lineTo(x - 3.5, y + 3.5);
      return pen.stroke();
    default:
      pen.fillStyle = colours.ink;
      pen.font = "13px system-ui, 'DejaVu Sans', sans-serif";
      pen.textAlign = "center";
      pen.textBaseline = "middle";
      pen.fillText(E.kinds[E.kind[i]].symbol, x, y);
  }
}

// The texts of one frame. They are placed when all lines and shapes are drawn, so that none is crossed
// out, covers another text or a shape, or leaves `bounds`. Boxes are [left, top, right, bottom].
class Labels {
  constructor(pen, bounds) { this.pen = pen; this.bounds = bounds; this.taken = []; this.wanted = []; this.placed = []; }

  reserve(x, y, radius) { this.taken.push([x - radius, y - radius, x + radius, y + radius]); }

  // Asks for a text at one point. One that `must` be shown goes first, and may move up or down.
  place(text, x, y, style = {}) {
    const shifts = style.must ? [0, 16, -16, 32, -32] : [0];
    this.placeAny(shifts.map((shift) => [text, x, y + shift]), style);
  }

  // Asks for the first of some candidates [text, x, y] that has room.
  placeAny(candidates, style) { this.wanted.push({ candidates, alpha: this.pen.globalAlpha, ...style }); }

  finish() {
    const { pen } = this;
    pen.textAlign = "left";
    pen.textBaseline = "middle";
    for (const label of this.wanted.sort((a, b) => Boolean(b.must) - Boolean(a.must))) {
      pen.font = label.font ?? FONT;
      label.candidates.some(([text, x, y]) => this.tryAt(quoted(text), x, y, label));
    }
    pen.globalAlpha = 1;
  }

  tryAt(text, x, y, { align = "left", colour = colours.ink, plate = colours.ground, must, isFixed, alpha }) {
    const { pen } = this, [minX, minY, maxX, maxY] = this.bounds;
    if (y - 7 < minY || maxY < y + 7 || !must && (x < minX || maxX < x)) return false;
    // A text that may not move must end before the edge.
    const room = (must || align === "center" ? maxX - minX : align === "right" ? x - minX : maxX - x) - 6;
    const width = pen.measureText(text).width;
    if (width > room) return false;
    const wanted = align === "center" ? x - width / 2 : align === "right" ? x - width : x;
    const left = Math.max(minX + 3, Math.min(wanted, maxX - 3 - width)), box = [left - 3, y - 7, left + width + 3, y + 7];
    // The layout has made room for a fixed text.
    if (!isFixed && this.taken.some((other) => box[0] < other[2] && other[0] < box[2] && box[1] < other[3] && other[1] < box[3])) return false;
    this.taken.push(box);
    this.placed.push({ text, box });
    pen.globalAlpha = alpha;
    pen.fillStyle = plate;
    pen.fillRect(box[0], box[1], box[2] - box[0], box[3] - box[1]);
    pen.fillStyle = colour;
    pen.fillText(text, left, y + 0.5);
    return true;
  }
}
