//! The style sheet of the space-time diagram.
//!
//! ```text
//!   shapes ──CSS class──▶ style sheet ──theme──▶ light colours, or dark by prefers-color-scheme
//! ```
//!
//! Every rule is scoped by the root class, because a page may embed several SVGs.

pub(super) const STYLE_SHEET: &str = "
.space-time{font-family:var(--sans);font-size:12px}
.space-time .ground{fill:var(--ground)}
.space-time text{fill:var(--ink)}
.space-time .heading{font-size:16px}
.space-time .faint,.space-time .time{fill:var(--faint)}
.space-time .time{font-size:11px;text-anchor:end;font-variant-numeric:tabular-nums}
.space-time .role{font-size:10px;fill:var(--faint);text-anchor:middle}
.space-time .caption{font-size:13.5px;font-weight:600;fill:var(--danger)}
.space-time .leader{stroke:var(--line);stroke-opacity:.3;stroke-width:.8}
.space-time .name{font-weight:600;text-anchor:middle}
.space-time .box{fill:var(--raised);stroke:var(--line)}
.space-time .label,.space-time .status{font-family:var(--mono);font-size:10.5px;paint-order:stroke;stroke:var(--ground);stroke-width:3.5px;stroke-linejoin:round}
.space-time .status{font-weight:600;stroke-width:6px}
.space-time .life{stroke:var(--line);stroke-width:1.2}
.space-time .down{stroke:var(--danger);stroke-width:1.6;stroke-dasharray:2 6}
.space-time .paused{stroke:var(--line);stroke-width:2;stroke-dasharray:1 4}
.space-time .doubt{fill:var(--doubt);stroke:var(--doubt-line);stroke-width:.8}
.space-time .hatch{stroke:var(--doubt-line);stroke-width:1.4}
.space-time .band{fill:var(--danger);fill-opacity:.07}
.space-time .bracket{fill:none;stroke:var(--danger);stroke-width:1.5}
.space-time .fault{fill:var(--danger);font-weight:600}
.space-time .gap{fill:none;stroke:var(--line);stroke-width:1.2}
.space-time .folded{fill:var(--faint);font-style:italic}
.space-time .cited{fill:var(--cited);fill-opacity:.7}
.space-time .ring{fill:none;stroke:var(--danger);stroke-width:2}
.space-time .verdict{fill:var(--danger);font-weight:600}
.space-time .shaft{stroke-width:1.5;fill:none}
.space-time .head{stroke:none}
.space-time .lost .shaft{stroke-dasharray:5 4}
.space-time .cross{stroke-width:2.2}
.space-time .message:hover .shaft{stroke-width:3}
.space-time .m0 *{stroke:var(--m0)}.space-time .m0 .head{fill:var(--m0)}
.space-time .m1 *{stroke:var(--m1)}.space-time .m1 .head{fill:var(--m1)}
.space-time .m2 *{stroke:var(--m2)}.space-time .m2 .head{fill:var(--m2)}
.space-time .m3 *{stroke:var(--m3)}.space-time .m3 .head{fill:var(--m3)}
.space-time .m4 *{stroke:var(--m4)}.space-time .m4 .head{fill:var(--m4)}
.space-time .client *{stroke:var(--client)}.space-time .client .head{fill:var(--client)}
.space-time .lost *{stroke:var(--danger)}
.space-time .shape{fill:var(--ground);stroke:var(--ink);stroke-width:1.4}
.space-time .solid{fill:var(--ink);stroke:var(--ink);stroke-width:1.4}
.space-time .crash{stroke:var(--danger);stroke-width:3.2}
.space-time .boot{fill:var(--boot);stroke:none}
.space-time .stroke{fill:none;stroke:var(--ink);stroke-width:1.3}
.space-time .step{fill:var(--ground);stroke:var(--danger);stroke-width:1.4;stroke-dasharray:2 1.5}
.space-time .operation{fill:var(--m0);fill-opacity:.22;stroke:var(--m0);stroke-width:1}
.space-time .operation.unknown{fill:var(--ground);stroke:var(--m0);stroke-dasharray:3 2}
.space-time .operation.not-done{fill:var(--m1);stroke:var(--m1)}
";

/// The further rules of a diagram with refills or purges.
pub(super) const REPLICA_MARKS: &str = "
.space-time .refill{fill:var(--boot);fill-opacity:.22;stroke:var(--boot);stroke-width:.8}
.space-time .purge{fill:none;stroke:var(--ink);stroke-width:1.4}
";

/// The hatch pattern for in-doubt lifelines.
pub(super) const HATCH_PATTERN: &str = "<defs><pattern id=\"space-time-hatch\" width=\"5\" height=\"5\" \
     patternUnits=\"userSpaceOnUse\" patternTransform=\"rotate(45)\">\
     <line class=\"hatch\" x1=\"0\" y1=\"0\" x2=\"0\" y2=\"5\"/></pattern></defs>";
