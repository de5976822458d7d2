// Ends the playground's `createViewer(data)`, whose body is the shared scripts of the report.
// `tests/javascript/viewer.d.ts` declares the types of these names.

// The report marks the diagram's visible period on its overview, which the playground does not have.
function paintWindow() {}

return {
  E, codeOf, textOf, wayOf, nameOf, isLoss, isEverywhere, lastAt, clip, quoted,
  view, diagram, layOut, redraw, hit, reveal, yAt, readColours, chartFigure,
};
