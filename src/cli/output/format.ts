/** Output helpers shared by all commands: tables, `--format`, ids, durations and sizes. */
import { styleText } from 'node:util';
import { escapeText, escapeValue } from '../../base/control-characters.ts';
import type { CliEnv, Terminal } from '../context.ts';
import { fitTable } from './table.ts';
import { renderTemplate, templateFields } from './template.ts';
import type { ApiCaller, Cluster, Reporter } from '../../projects/ports.ts';

/** A row of a listing by field name, such as `{ID: '…', Name: 'web'}`. */
export type Row = Readonly<Record<string, string | boolean>>;

/** A row that also has lists, which only JSON and templates show. */
export type NestedRow = Readonly<Record<string, Row[string] | readonly object[]>>;

function withoutLists(row: NestedRow): Row {
  return Object.fromEntries(
    Object.entries(row).flatMap(([name, value]) => (typeof value === 'object' ? [] : [[name, value]])),
  );
}

/** A column: its header, the row's field, and optionally a function that renders the cell. */
export type Column = readonly [header: string, field: string, cell?: (row: Row) => string];

const headerOf = (field: string): string => field.replace(/([a-z])([A-Z])/g, '$1 $2').toUpperCase();

/** A field alone has its name as the header: `LastAttempt` is under `LAST ATTEMPT`. */
export function columnsOf(...columns: readonly (string | Column)[]): readonly Column[] {
  return columns.map((column) => (typeof column === 'string' ? [headerOf(column), column] : column));
}

/** The output flags of a listing. */
export interface ListOptions {
  readonly format?: string | undefined;
  readonly quiet?: boolean | undefined;
  readonly trunc?: boolean | undefined;
  /** The headers of the columns that a narrow terminal may hide, the most useful first. */
  readonly optional?: readonly string[];
}

/** Wraps the terminal so that control characters in all text are escaped. Commands only ever receive this wrapper. */
export function withEscapedOutput(cli: CliEnv): CliEnv {
  const { terminal } = cli;
  const escaping = (stream: Terminal['stdout']): Terminal['stdout'] => ({
    write: (text) => stream.write(typeof text === 'string' ? escapeText(text) : text),
  });
  return {
    ...cli,
    terminal: { ...terminal, stdout: escaping(terminal.stdout), stderr: escaping(terminal.stderr) },
  };
}

/** Prints without escaping: for our own colors and cursor movements, and for data that must stay exact. */
export function printRaw(cli: CliEnv, text: string, stream: 'stdout' | 'stderr' = 'stdout'): void {
  cli.terminal[stream].write(Buffer.from(text));
}

/** Aborts at an interrupt, or once the reader of standard output has gone, as `head` does. */
export function whileRead(cli: CliEnv, output = cli.openStdio().output): AbortSignal {
  const closed = new AbortController();
  output.once('error', () => closed.abort());
  return AbortSignal.any([cli.interrupt, closed.signal]);
}

export function printLine(cli: CliEnv, line: string): void {
  cli.terminal.stdout.write(`${line}\n`);
}

/** The text with the flags that the commands in it need. */
export function withAdvice(cli: CliEnv, text: string): string {
  return cli.completeAdvice?.(text) ?? text;
}

/** Prints one line: a line feed in `line` is escaped. */
export function printError(cli: CliEnv, line: string): void {
  printQuoted(cli, withAdvice(cli, line));
}

/** Like {@link printError}, for text whose commands are not our advice, such as a container's output. */
export function printQuoted(cli: CliEnv, line: string): void {
  cli.terminal.stderr.write(`${escapeValue(line)}\n`);
}

export function reporterOf(cli: CliEnv): Reporter {
  return { report: (kind, text) => printError(cli, kind === 'progress' ? text : `${kind}: ${text}`) };
}

export function clusterOf(cli: CliEnv, api: ApiCaller): Cluster {
  return { ...reporterOf(cli), api, clock: cli.clock, interrupt: cli.interrupt };
}

export function printWarnings(cli: CliEnv, warnings: Iterable<string> = []): void {
  for (const warning of warnings) printError(cli, `warning: ${warning}`);
}

/** Prints multi-line text. The caller must escape the values within each line. */
export function printErrorLines(cli: CliEnv, text: string): void {
  cli.terminal.stderr.write(`${withAdvice(cli, text)}\n`);
}

type Style = 'bold' | 'green' | 'red' | 'yellow';

/** Colors `text` if the terminal supports it. Print the result with {@link printRaw}. */
export function styled({ terminal }: CliEnv, style: Style, text: string): string {
  return terminal.color ? styleText(style, text, { validateStream: false }) : text;
}

/** Whether a table is for a person to read. Pipes, `--format` and `--no-trunc` get every row on one line. */
export function isFitted({ terminal }: CliEnv, { format, trunc }: ListOptions): boolean {
  return terminal.isTty && format === undefined && trunc !== false;
}

/** Columns padded to their widest cell, three blanks between them. On a terminal, the table fits its width. */
export function formatTable(
  cli: CliEnv,
  headers: readonly string[],
  cells: readonly (readonly string[])[],
  options: ListOptions = {},
): string {
  const rows = cells.map((row) => row.map(escapeValue));
  if (!isFitted(cli, options)) return alignColumns(headers, rows);
  return `${fitTable(headers, rows, cli.terminal.columns, options.optional).join('\n')}\n`;
}

function alignColumns(headers: readonly string[], rows: readonly (readonly string[])[]): string {
  const widths = headers.map((header, i) =>
    Math.max(header.length, ...rows.map((row) => (row[i] ?? '').length)),
  );
  const line = (cells: readonly string[]): string =>
    cells
      .map((cell, i) => (i === headers.length - 1 ? cell : cell.padEnd((widths[i] ?? 0) + 3)))
      .join('')
      .trimEnd();
  return [line(headers), ...rows.map(line)].map((text) => `${text}\n`).join('');
}

/** Prints a listing according to `--format` and `--quiet`. `quietField` is what `-q` prints. */
export function printList(
  cli: CliEnv,
  rows: readonly NestedRow[],
  columns: readonly Column[],
  options: ListOptions,
  quietField = 'ID',
): void {
  const { stdout } = cli.terminal;
  const format = options.format ?? 'table';
  if (options.quiet === true && (format === 'table' || format === '')) {
    for (const row of rows.map(withoutLists)) printLine(cli, escapeValue(String(row[quietField] ?? '')));
  } else if (format === 'table' || format === '') {
    stdout.write(
      formatTable(
        cli,
        columns.map(([header]) => header),
        rows
          .map(withoutLists)
          .map((row) => columns.map(([, field, cell]) => cell?.(row) ?? String(row[field] ?? ''))),
        options,
      ),
    );
  } else if (format === 'json') {
    for (const row of rows) printLine(cli, JSON.stringify(row));
  } else if (format.startsWith('table ')) {
    printTemplateTable(cli, rows, columns, format.slice('table '.length));
  } else {
    for (const row of rows) printRaw(cli, `${renderRow(format, row)}\n`);
  }
}

/**
 * Renders a row, escaping its values but not the template. With `json` the output is escaped instead, so that it stays
 * valid.
 */
function renderRow(template: string, row: NestedRow): string {
  if (/\bjson\b/.test(template)) return escapeText(renderTemplate(template, row, true));
  const fields = Object.entries(row).map(([name, value]) => [
    name,
    typeof value === 'string' ? escapeValue(value) : value,
  ]);
  return renderTemplate(template, Object.fromEntries(fields), true);
}

function printTemplateTable(
  cli: CliEnv,
  rows: readonly NestedRow[],
  columns: readonly Column[],
  template: string,
): void {
  const headers = Object.fromEntries(
    templateFields(template).map((field) => {
      const column = columns.find(([, name]) => name.toLowerCase() === field.toLowerCase());
      return [field, column?.[0] ?? headerOf(field)];
    }),
  );
  const cells = (row: NestedRow): string[] => renderRow(template, row).split('\t');
  printRaw(cli, alignColumns(cells(headers), rows.map(cells)));
}

/**
 * Prints objects as `inspect` does: a JSON list, one JSON object a line, or a template for each. A template is how scripts
 * extract a value, so its output is escaped only on a terminal.
 */
export function printInspect(cli: CliEnv, objects: readonly unknown[], format: string | undefined): void {
  if (format === undefined || format === '') printLine(cli, JSON.stringify(objects, null, 4));
  else if (format === 'json') for (const object of objects) printLine(cli, JSON.stringify(object));
  else if (cli.terminal.isTty) for (const object of objects) printLine(cli, renderTemplate(format, object));
  else for (const object of objects) printRaw(cli, `${renderTemplate(format, object)}\n`);
}
