// A table that can be sorted, says where it is cut, and can be used while its rows change.
import { bar, button, countText, element, hasSelection, note } from "./dom.js";
import { ageText } from "./feed.js";

const MORE_ROWS = 100;
const AIMING_MS = 2000;

let input = { target: null, time: 0 }; // the last one of the user
for (const type of ["pointermove", "pointerdown", "pointerup", "keydown", "keyup"]) {
  addEventListener(type, ({ target, buttons, key }) => (input = { target, key, time: buttons ? Infinity : Date.now() }), true);
}
addEventListener("pointercancel", () => (input.time = Date.now()), true);

// Whether the user aims at one of its rows, has come to one with the keyboard, or has selected text in them.
function isInUse(body) {
  const isAimedAt = Date.now() - input.time < AIMING_MS || (input.key && body.contains(document.activeElement));
  return (body.contains(input.target) && isAimedAt) || hasSelection(body);
}

const compare = (a, b) => (a < b ? -1 : a > b ? 1 : 0);

let tables = 0;

export class Table {
  // A column is { title, cell(row), value(row), format(value), kind }. The first one names the row.
  //   value: what it is sorted by. With `format` it is a number: it needs no `cell`, and the largest comes first.
  //   kind: its CSS classes. A phone leaves out those with "wide".
  // A row is an object with a unique `id`.
  // `order`: the title of the column that sorts at first. `shares(row, column)`: for a bar; `column` is the one that sorts.
  constructor(title, columns, { order, most = MORE_ROWS, shares, empty, more = "More" } = {}) {
    Object.assign(this, { title, columns, most, shares, empty, more });
    this.id = `table${++tables}`;
    this.order = columns.find((column) => column.value && column.title === order);
    this.isReversed = false;
    this.shown = { rows: [], count: 0, time: 0 };
  }

  sorted(rows) {
    const { order } = this;
    if (!order) return rows;
    const sign = Boolean(order.format) === this.isReversed ? 1 : -1;
    return rows.toSorted((a, b) => sign * compare(order.value(a) ?? -1, order.value(b) ?? -1));
  }

  // The rows stand still while they are in use. The one with the focus stays when it has left the list.
  choose(all, hasMore) {
    const body = document.getElementById(this.id);
    if (body && isInUse(body)) return;
    const rows = this.sorted(all).slice(0, this.most);
    const focused = body && this.shown.rows[[...body.rows].findIndex((row) => row.contains(document.activeElement))];
    if (focused && !rows.some(({ id }) => id === focused.id)) rows.push(all.find(({ id }) => id === focused.id) ?? { ...focused, hasLeft: true });
    this.shown = { rows, count: all.length, hasMore, time: Date.now() };
  }

  head(column) {
    const isOrder = column === this.order;
    const sort = () => {
      this.isReversed = isOrder && !this.isReversed;
      this.order = column;
      getSelection().empty();
    };
    const direction = Boolean(column.format) === this.isReversed ? "ascending" : "descending";
    return element("th", { class: kindOf(column), scope: "col", "aria-sort": isOrder && direction }, column.value ? button(column.title, sort) : column.title);
  }

  row(row) {
    const shares = this.shares?.(row, this.order);
    return element("tr", { key: row.id, class: row.hasLeft && "left" }, this.columns.map((column, i) => {
      const value = column.value?.(row) ?? null;
      const content = column.cell ? column.cell(row) : value === null ? "–" : column.format(value);
      return element("td", { class: kindOf(column) }, content, i === 0 && [row.hasLeft && tag("no longer listed"), shares && bar(shares)]);
    }));
  }

  // `hasMore`: there are further rows, which the caller loads when `most` has grown; `onMore` tells it. `notes` go below the table.
  view(all, { hasMore = false, onMore, notes } = {}) {
    this.choose(all, hasMore);
    const { rows, count, time } = this.shown;
    const showMore = () => {
      this.most += MORE_ROWS;
      onMore?.();
      getSelection().empty();
    };
    const cut = this.shown.hasMore ? `${countText(rows.length)} rows, and there are more. ` : count > rows.length && `${countText(rows.length)} of ${countText(count)} rows. `;
    return element("section", { class: "card" },
      element("h2", {}, this.title, Date.now() - time > AIMING_MS && tag(`paused ${ageText(time)} ago, while you use it`)),
      rows.length === 0 ? note(this.empty) : element("table", { "aria-label": this.title },
        element("thead", {}, element("tr", {}, this.columns.map((column) => this.head(column)))),
        element("tbody", { id: this.id }, rows.map((row) => this.row(row)))),
      cut && note(cut, button(this.more, showMore)),
      notes);
  }
}

const kindOf = ({ kind = "", format }) => (format ? `number ${kind}` : kind);

export const tag = (text, kind = "") => [" ", element("span", { class: `tag ${kind}` }, text)];

// A column of the number in this field of the rows.
export const figure = (title, field, format, kind) => ({ title, value: (row) => row[field], format, kind });
