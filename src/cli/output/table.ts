/** Fits a table to the width of a terminal, without cutting any value. */
import { textWidth, wrapText } from './text-width.ts';

/** A header, followed by the cells below it. */
type Cells = readonly string[];

const GAP = 3;
const NARROW_GAP = 2;
/** A reason up to this width stays in its cell. */
const REASON_WIDTH_MAX = 24;
const REASON_HEADER = /\b(?:ERROR|REASON|VERDICT|NOTE|DETAILS)$/;
/** These cells may have a reason after their state, as in `Exited: no such image`. */
const STATE_HEADER = /\b(?:STATUS|STATE|RESULT|OUTCOME)$/;

const widest = (cells: Cells): number => cells.reduce((most, cell) => Math.max(most, textWidth(cell)), 0);
const total = (widths: readonly number[], gap: number): number =>
  widths.reduce((sum, width) => sum + width + gap, -gap);
const padded = (text: string, width: number): string =>
  text + ' '.repeat(Math.max(0, width - textWidth(text)));

/**
 * The lines of the table. A table that is too wide loses its empty columns, and its long reasons go below it.
 * As far as needed, it then hides optional columns and wraps its cells. If even that is too wide, each row
 * becomes a list of fields.
 * @param optional the headers of the columns that may be hidden, the most useful first.
 */
export function fitTable(
  headers: Cells,
  rows: readonly Cells[],
  width: number,
  optional: readonly string[] = [],
): string[] {
  const all = headers.map((header, at) => [header, ...rows.map((row) => row[at] ?? '')]);
  if (total(all.map(widest), GAP) <= width) return gridLines(all, all.map(widest), GAP);
  if (rows.length === 0) return wrapText(headers.join(' '.repeat(NARROW_GAP)), width);
  const reasons = new Map<string, string>();
  const filled = all
    .filter((column) => column.slice(1).some(Boolean))
    .map((column) => withMarks(column, reasons));
  const shown = chooseColumns(filled, optional, width);
  const widths = shrink(shown, width);
  const below = [...reasons].flatMap(([reason, mark]) => ['', ...reasonLines(mark, reason, width)]);
  if (widths === null) return [...fieldLines(filled, width), ...below];
  const hidden = filled.filter((column) => !shown.includes(column)).map(([header]) => header);
  return [
    ...gridLines(shown, widths, total(widths, GAP) <= width ? GAP : NARROW_GAP),
    ...(hidden.length === 0 ? [] : wrapText(`(--format table also shows ${hidden.join(', ')})`, width)),
    ...below,
  ];
}

/** Replaces long reasons by marks such as `[1]`, and adds them to `marks`. Equal reasons share a mark. */
function withMarks([header = '', ...cells]: Cells, marks: Map<string, string>): Cells {
  const marked = cells.map((cell) => {
    const colon = STATE_HEADER.test(header) ? cell.indexOf(': ') : -1;
    if (colon < 0 && !REASON_HEADER.test(header)) return cell;
    const reason = colon < 0 ? cell : cell.slice(colon + 2);
    if (textWidth(reason) <= REASON_WIDTH_MAX) return cell;
    const mark = marks.get(reason) ?? `[${marks.size + 1}]`;
    marks.set(reason, mark);
    return colon < 0 ? mark : `${cell.slice(0, colon)} ${mark}`;
  });
  return [header, ...marked];
}

/** Semicolons separate a reason from its remedies, and each of them starts a line. */
function reasonLines(mark: string, reason: string, width: number): string[] {
  const clauses = reason.match(/(?:"[^"]*"|;(?! )|[^;])+;?/g) ?? [];
  return labelled(
    `${mark} `,
    clauses.map((clause) => clause.trim()),
    width,
  );
}

/** Indents the texts behind a label. A name or a command that is too wide for that starts at the left edge. */
function labelled(label: string, texts: readonly string[], width: number): string[] {
  const indent = textWidth(label);
  return texts
    .flatMap((text) => wrapText(text, width - indent))
    .flatMap((line, at) => {
      if (indent + textWidth(line) <= width) return padded(at === 0 ? label : '', indent) + line;
      return at === 0 ? [label.trimEnd(), line] : line;
    });
}

/** The width of a column whose lists, such as ports, have one item on each line. */
function listWidth(column: Cells): number {
  return widest(column.flatMap((cell) => cell.split(/(?<=,) /)));
}

function chooseColumns(columns: readonly Cells[], optional: readonly string[], width: number): Cells[] {
  const shown = columns.filter(([header = '']) => !optional.includes(header));
  for (const column of optional.flatMap((name) => columns.filter(([header]) => header === name)))
    if (total([...shown, column].map(listWidth), NARROW_GAP) <= width) shown.push(column);
  return columns.filter((column) => shown.includes(column));
}

/** Narrows lists first, then headers, then other text. Null if the longest words do not fit side by side. */
function shrink(columns: readonly Cells[], width: number): number[] | null {
  const widths = columns.map((column) => Math.min(widest(column), width + 1));
  const wordWidth = (column: Cells): number => widest(column.flatMap((cell) => wrapText(cell, 0)));
  const bodyWidth = (column: Cells): number => listWidth(column.slice(1));
  const words = columns.map(wordWidth);
  for (const floors of [columns.map(listWidth), columns.map(bodyWidth), words]) {
    while (total(widths, NARROW_GAP) > width) {
      const spare = widths.map((own, at) => own - Math.max(floors[at] ?? 0, words[at] ?? 0));
      if (Math.max(...spare) <= 0) break;
      const at = spare.indexOf(Math.max(...spare));
      widths[at] = (widths[at] ?? 0) - 1;
    }
  }
  return total(widths, NARROW_GAP) <= width ? widths : null;
}

function gridLines(columns: readonly Cells[], widths: readonly number[], gap: number): string[] {
  return (columns[0] ?? []).flatMap((_cell, row) => {
    const cells = columns.map((column, at) => wrapText(column[row] ?? '', widths[at] ?? 0));
    return Array.from({ length: Math.max(...cells.map(({ length }) => length)) }, (_, line) =>
      cells
        .map((lines, at) => padded(lines[line] ?? '', (widths[at] ?? 0) + gap))
        .join('')
        .trimEnd(),
    );
  });
}

function fieldLines(columns: readonly Cells[], width: number): string[] {
  const indent = widest(columns.map(([header = '']) => header)) + NARROW_GAP;
  const fieldsOf = (row: number): string[] =>
    columns.flatMap((column) => {
      const cell = column[row] ?? '';
      return cell === '' ? [] : labelled(padded(column[0] ?? '', indent), [cell], width);
    });
  return (columns[0] ?? []).flatMap((_, row) => (row === 0 ? [] : ['', ...fieldsOf(row)])).slice(1);
}
