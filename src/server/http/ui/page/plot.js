// A plot of the last minutes, which grows to the right.
import { element } from "./dom.js";

const POINTS = 150;
const LEAST_POINTS = 30; // for which there is room from the beginning
const WIDTH = 300;
const HEIGHT = 80;

const svg = (name, attributes) => {
  const made = document.createElementNS("http://www.w3.org/2000/svg", name);
  for (const [key, value] of Object.entries(attributes)) made.setAttribute(key, value);
  return made;
};

export class Plot {
  // `format` turns a value into text.
  constructor(title, names, format) {
    this.format = format;
    this.lines = names.map((name, i) => ({
      name,
      values: [],
      path: svg("path", { class: `line${i}` }),
      label: element("span", { className: `line${i}` }),
    }));
    const picture = svg("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", "aria-hidden": "true" });
    picture.append(...this.lines.map((line) => line.path));
    this.top = element("span", { className: "top" });
    this.view = element(
      "figure",
      {},
      element("figcaption", {}, title, ...this.lines.map((line) => line.label)),
      element("div", { className: "picture" }, picture, this.top),
    );
  }

  // One value for each line; null: there is none.
  add(values) {
    this.lines.forEach((line, i) => {
      line.values.push(values[i]);
      if (line.values.length > POINTS) line.values.shift();
    });
    const span = Math.max(this.lines[0].values.length, LEAST_POINTS) - 1;
    const highest = Math.max(...this.lines.flatMap((line) => line.values)) || 1;
    for (const line of this.lines) {
      let path = "";
      line.values.forEach((value, i) => {
        if (value === null) return;
        const isStart = i === 0 || line.values[i - 1] === null;
        const x = WIDTH - ((line.values.length - 1 - i) * WIDTH) / span;
        path += `${isStart ? "M" : "L"}${x.toFixed(1)} ${(HEIGHT - 2 - (value / highest) * (HEIGHT - 4)).toFixed(1)}`;
      });
      line.path.setAttribute("d", path);
      line.label.textContent = `${line.name} ${this.format(line.values.at(-1))}`;
    }
    this.top.textContent = this.format(highest);
  }
}
