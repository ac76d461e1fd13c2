// What the views of keys share: links to keys and prefixes, and the search field.
import { encodeText, keyText, toPath } from "./bytes.js";
import { element } from "./dom.js";

// A key below `prefix`, up to and including its next separator. One at the beginning of the key does not count.
// isPrefix: whether there is one.
export function partOf(key, prefix) {
  const start = Math.max(prefix.length, 1);
  const separator = key.slice(start).search(/[/:]/);
  const isPrefix = separator >= 0;
  return { name: isPrefix ? key.slice(0, start + separator + 1) : key, isPrefix };
}

export const isPrefix = (name) => /.[/:]$/s.test(name);

// `bySize`: the list of a prefix opens with its largest parts.
export const linkTo = ({ name, isPrefix, bySize }, text = null) =>
  element("a", { href: `#/${!isPrefix ? "key" : bySize ? "sizes" : "keys"}/${toPath(name)}` }, text ?? keyText(name));

// Links to all prefixes of the name, and the search field with `searched` in it.
export function trail(name, searched = "") {
  const links = [linkTo({ name: "", isPrefix: true }, "all keys")];
  for (let start = 0; start < name.length; ) {
    const part = partOf(name, name.slice(0, start));
    links.push(" ", linkTo(part, keyText(part.name.slice(start))));
    start = part.name.length;
  }
  const field = element("input", { type: "search", value: searched, placeholder: "Search for keys that contain…", "aria-label": "Search", autocapitalize: "none" });
  const onsubmit = (event) => {
    event.preventDefault();
    const { value } = event.target[0];
    location.hash = value === "" ? "#/keys/" : `#/search/${toPath(encodeText(value))}`;
  };
  return element("div", { class: "trail" }, element("p", {}, links), element("form", { onsubmit }, field));
}
