// Describes elements, and makes the document match a description. An element that stays in the description stays in the
// document, with its focus and its selection. Text from the cluster becomes text on the page, never HTML.

// A child is an element, a text, a list of children, or null or false for none. Children are matched by their place, or by
// the attribute `key`. An attribute is left out if it is null or false. One that begins with "on" is a function.
export const element = (name, attributes = {}, ...children) => ({ name, attributes, children });

function flattened(children, path = "") {
  return children.flatMap((child, i) => {
    if (Array.isArray(child)) return flattened(child, `${path}${i}.`);
    if (child === null || child === undefined || child === false) return [];
    return [[`${child.name} ${path}${child.attributes?.key ?? i}`, child]];
  });
}

function created(parent, { name }) {
  if (!name) return document.createTextNode("");
  return document.createElementNS(name === "svg" ? "http://www.w3.org/2000/svg" : parent.namespaceURI, name);
}

function update(node, child) {
  if (!child.name) {
    if (node.data !== String(child)) node.data = child;
    return;
  }
  for (const name of Object.keys({ ...node.described, ...child.attributes })) {
    const value = child.attributes[name] ?? false;
    if (name === "key" || value === node.described?.[name]) continue;
    if (name.startsWith("on")) node[name] = value || null;
    else if (value === false) node.removeAttribute(name);
    else node.setAttribute(name, value);
  }
  node.described = child.attributes;
  draw(node, child.children);
}

export function draw(parent, children) {
  const unused = new Set(parent.childNodes);
  const byKey = new Map([...unused].map((node) => [node.key, node]));
  const nodes = flattened(children).map(([key, child]) => {
    const node = unused.delete(byKey.get(key)) ? byKey.get(key) : Object.assign(created(parent, child), { key });
    update(node, child);
    return node;
  });
  for (const node of unused) node.remove();
  let next = parent.firstChild;
  for (const node of nodes) {
    // A node that is moved loses the focus. So the others move around it.
    if (node === next || node.contains(document.activeElement)) next = node.nextSibling;
    else parent.insertBefore(node, next);
  }
}

// As draw. If that removes the element with the focus, the nearest one around it gets the focus, so that Tab goes on from there.
export function drawWithFocus(parent, children) {
  const around = [];
  for (let node = document.activeElement; parent.contains(node); node = node.parentElement) around.push(node);
  draw(parent, children);
  if (around[0]?.isConnected !== false) return;
  const heir = around.find((node) => node.isConnected);
  heir.tabIndex = -1;
  heir.focus({ preventScroll: true });
}

export const hasSelection = (node) => !getSelection().isCollapsed && Boolean(node?.contains(getSelection().anchorNode));

export const note = (...children) => element("p", { class: "note" }, ...children);
export const button = (text, onclick, attributes = {}) => element("button", { onclick, ...attributes }, text);

const COPIED_MS = 2000;
let copied = { text: null, time: 0 };

// A command with a button that copies it. Browsers have navigator.clipboard only with TLS or at localhost.
export function command(text) {
  const copy = ({ currentTarget }) => {
    getSelection().selectAllChildren(currentTarget.previousElementSibling);
    if (!document.execCommand("copy")) return; // it stays selected, so the user can copy it
    copied = { text, time: Date.now() };
    getSelection().empty();
  };
  const label = copied.text === text && Date.now() - copied.time < COPIED_MS ? "Copied" : "Copy";
  return [element("code", {}, text), button(label, copy, { type: "button", class: "copy" })];
}

// A single word, a command with a placeholder in capitals, or one that the verdict names without its arguments.
const INCOMPLETE = /^\S*$|\b[A-Z]{2,}\b|^(kvctl member update|kvctl snapshot save|kvutl salvage)$/;

// A text that has its commands and flags in backticks. Only those that work as shown get a button.
// Never pass it a key, a user's name or an error message: their backticks would offer a stranger's command.
export const withCommands = (text) =>
  text.split("`").map((part, i) => (i % 2 === 0 ? part : INCOMPLETE.test(part) ? element("code", {}, part) : command(part)));

// `pairs`: [name, value]. Those with the value null are left out.
export const facts = (pairs) =>
  element("dl", {}, pairs.map(([name, value]) => value !== null && element("div", {}, element("dt", {}, name), element("dd", {}, value))));

// `shares`: fractions of its length, one after the other. The page's content policy allows no style attribute.
export function bar(shares) {
  const percent = (share) => `${(100 * Math.min(1, share || 0)).toFixed(1)}%`;
  return element("svg", { class: "bar", "aria-hidden": "true" }, shares.map((share, i) =>
    element("rect", { class: `line${i}`, x: percent(sum(shares.slice(0, i))), width: percent(share), height: "100%" })));
}

export const sum = (numbers) => numbers.reduce((a, b) => a + b, 0);

// Two digits are enough to see how large something is.
const short = (number) => (number >= 10 ? String(Math.round(number)) : number.toPrecision(2).replace(/\.0$/, ""));

export function bytesText(bytes) {
  let unit = 0;
  for (; bytes >= 1024 && unit < 4; ++unit) bytes /= 1024;
  return `${short(bytes)} ${["B", "KiB", "MiB", "GiB", "TiB"][unit]}`;
}

export const countText = (count) => Math.round(Number(count)).toLocaleString("en");
export const rateText = (rate) => (rate < 10 ? short(rate) : countText(rate));

export function timeText(seconds) {
  return seconds < 1 ? `${short(seconds * 1000)} ms` : `${short(seconds)} s`;
}

// In whole seconds, minutes, hours or days.
export function durationText(seconds) {
  const [size, unit] = [[86400, "days"], [3600, "h"], [60, "min"]].find(([length]) => seconds >= 2 * length) ?? [1, "s"];
  return `${countText(Math.floor(Math.max(0, seconds) / size))} ${unit}`;
}

// IDs are shown as kvctl shows them.
export const idText = (id) => BigInt(id).toString(16);
