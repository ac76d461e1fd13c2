// Values as lines of text: Kubernetes objects, JSON, other text, or bytes.
import { HERE, page } from "./api.js";
import { beginning, decodeText, hexDump, printable, toArray } from "./bytes.js";
import { bytesText } from "./dom.js";

const PREVIEW_BYTES = 200;
const SHOWN_BYTES = 100_000;
// Indentation multiplies the size of a text by its depth.
const MOST_LEVELS = 50;
const MOST_INDENTED_CHARACTERS = 1_000_000;

const isDeeperThan = (levels, value) =>
  value instanceof Object && (levels === 0 || Object.values(value).some((child) => isDeeperThan(levels - 1, child)));

// JSON on several lines; other text as it is. So is JSON that JavaScript would change, such as long numbers.
function indented(text) {
  const squeezed = (json) => json.replace(/\s/g, "");
  try {
    const parsed = JSON.parse(text);
    if (isDeeperThan(MOST_LEVELS, parsed) || squeezed(JSON.stringify(parsed)) !== squeezed(text)) return text;
    const lines = JSON.stringify(parsed, null, 2);
    return lines.length > MOST_INDENTED_CHARACTERS ? text : lines;
  } catch {
    return text;
  }
}

// `isRaw`: JSON is not indented.
export function plainLines(value, isRaw = false) {
  const shown = beginning(value, SHOWN_BYTES);
  let text = decodeText(shown);
  // eslint-disable-next-line no-control-regex -- these bytes show that a value is no text
  if (text !== null && /[\0-\x08\x0e-\x1f]/.test(text)) text = null;
  if (text !== null && shown.length === value.length && !isRaw) text = indented(text);
  const lines = (text ?? hexDump(shown)).split("\n").map((line) => ({ text: line }));
  if (value.length > shown.length) lines.push({ text: `… and ${bytesText(value.length - shown.length)} more`, rest: value.slice(shown.length) });
  return lines;
}

export const mayBeObject = (value) => /^(k8s\0|k8s:enc:|\xd9\xd9\xf7)/.test(value) || (/^\s*\{/.test(value) && value.includes('"apiVersion"'));

// The member has the decoder of kvctl.
async function objectLines(value) {
  const response = await page("ui/object", HERE, toArray(value));
  if (!response.startsWith("[")) throw new Error("the member does not decode the object");
  return JSON.parse(response).map(({ text, hidden }) => {
    const secret = hidden.base64 ? `!!binary ${hidden.base64}` : JSON.stringify(hidden);
    return hidden ? { text: text.replace(/"<hidden[^"]*"$/, () => secret), masked: text } : { text };
  });
}

// [{ text, masked, rest }]. A line with a secret has `masked`, which is to be shown unless the user asks for the secret.
// The last line of a long value has the `rest` that is not shown.
export async function linesOf(value) {
  const lines = mayBeObject(value) ? await objectLines(value) : [];
  return lines.length > 0 ? lines : plainLines(value);
}

// One short line, without secrets.
export const previewOf = (value) => (mayBeObject(value) ? `Kubernetes object, ${bytesText(value.length)}` : printable(beginning(value, PREVIEW_BYTES)));
