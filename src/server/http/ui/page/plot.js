// A plot of the last minutes, with the present at its right.
import { element } from "./dom.js";

const WIDTH = 300;
const HEIGHT = 80;

// The next 1, 2 or 4 times a power of ten. Half of it is a round number too.
function roundedUp(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return [1, 2, 4, 10].map((factor) => factor * power).find((top) => top >= value);
}

// A value between two gaps becomes a dot, because each run begins with a line of no length.
function pathOf(values, pointOf) {
  return values.map((value, i) => {
    if (value === null) return "";
    const point = pointOf(value, values.length - 1 - i);
    return (values[i - 1] ?? null) === null ? `M${point}L${point}` : `L${point}`;
  }).join("");
}

// `series` has the values of each line in `names`, the oldest first and `interval` seconds apart. Null: there is none.
// `format` turns a value into text.
export function plot(title, names, format, series, interval) {
  const minutes = Math.max(1, Math.ceil(((series[0].length - 1) * interval) / 60));
  const top = roundedUp(Math.max(0, ...series.flat()) || 1);
  const pointOf = (value, age) =>
    `${(WIDTH * (1 - (age * interval) / (60 * minutes))).toFixed(1)} ${(HEIGHT * (1 - value / top)).toFixed(1)}`;
  const axis = (kind, texts) => element("div", { class: kind }, texts.map((text) => element("span", {}, text)));
  const newest = series.map((values) => values.at(-1) ?? null);
  return element("figure", { class: "card" },
    element("figcaption", {}, element("strong", {}, title),
      names.map((name, i) => element("span", { class: `line${i}` }, `${name} ${newest[i] === null ? "–" : format(newest[i])}`))),
    element("div", { class: "picture" },
      axis("value-axis", [format(top), format(top / 2), "0"]),
      element("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", "aria-hidden": "true" },
        [0, HEIGHT / 2, HEIGHT].map((y) => element("line", { x1: 0, x2: WIDTH, y1: y, y2: y })),
        series.map((values, i) => element("path", { class: `line${i}`, d: pathOf(values, pointOf) }))),
      axis("time-axis", [`${minutes} min ago`, "now"])));
}
