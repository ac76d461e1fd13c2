// Keys and values are strings with one character for each byte. So they compare in the order of the store.

export const toBase64 = btoa;
export const fromBase64 = atob;

// The range_end that selects all keys with the prefix.
export function prefixEnd(prefix) {
  const kept = prefix.replace(/\xff+$/, "");
  if (kept === "") return "\0";
  return kept.slice(0, -1) + String.fromCharCode(kept.charCodeAt(kept.length - 1) + 1);
}

// The keys with the prefix, from the key `from` on, for a request.
export const rangeOf = (prefix, from = prefix) => ({ key: toBase64(from || "\0"), range_end: toBase64(prefixEnd(prefix)) });

export const toArray = (bytes) => Uint8Array.from(bytes, (c) => c.charCodeAt(0));
export const encodeText = (text) => String.fromCharCode(...new TextEncoder().encode(text));

// The text if the bytes are UTF-8, else null.
export function decodeText(bytes) {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(toArray(bytes));
  } catch {
    return null;
  }
}

// The first bytes, without a part of a character at their end.
export function beginning(bytes, size) {
  while (size > 0 && (bytes.charCodeAt(size) & 0xc0) === 0x80) --size;
  return bytes.slice(0, size);
}

const hex = (character) => character.charCodeAt(0).toString(16).padStart(2, "0");

// For a line of text: characters that do not print are written as \xNN.
export function printable(bytes) {
  const text = decodeText(bytes);
  if (text !== null) return text.replace(/[\0-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069]/g, (c) => (c < "\x80" ? "\\x" + hex(c) : "\ufffd"));
  return bytes.replace(/[^\x20-\x7e]/g, (c) => "\\x" + hex(c));
}

// For a key, so that different keys look different: also backslashes, invisible characters and all spaces but single ones
// between words are written as codes.
export function keyText(bytes) {
  const coded = (text) => [...encodeText(text)].map((c) => "\\x" + hex(c)).join("");
  const text = decodeText(bytes);
  if (text === null) return bytes.replace(/[^\x21-\x5b\x5d-\x7e]/g, (c) => "\\x" + hex(c));
  return text.replace(/^ +| {2,}| $|\\(?=x)|(?! )[\p{C}\p{Z}\p{Default_Ignorable_Code_Point}]/gu, coded);
}

// One word for bash or zsh. The bytes must not contain NUL.
export function shellWord(bytes) {
  if (/^[\w/.:@+,-]+$/.test(bytes)) return bytes;
  if (/^[\x21-\x26\x28-\x7e]+$/.test(bytes)) return `'${bytes}'`;
  return `$'${bytes.replace(/[^\w/.:@+,-]/g, (c) => "\\x" + hex(c))}'`;
}

// Sixteen bytes a line, with their text beside them.
export function hexDump(bytes) {
  const lines = [];
  for (let i = 0; i < bytes.length; i += 16) {
    const part = bytes.slice(i, i + 16);
    const codes = [...part].map(hex).join(" ").padEnd(47);
    lines.push(`${i.toString(16).padStart(8, "0")}  ${codes}  ${part.replace(/[^\x20-\x7e]/g, ".")}`);
  }
  return lines.join("\n");
}

// The bytes as a part of a URL, and back.
export const toPath = (bytes) => bytes.replace(/[^\w\-.~/:=@]/g, (c) => "%" + hex(c));
export const fromPath = (path) => path.replace(/%([0-9a-f]{2})/gi, (_, code) => String.fromCharCode(parseInt(code, 16)));
