/** Selects log lines by text and time. Managers and the dashboard's pages share it, so that they find the same lines. */
import { escapeText } from '../base/control-characters.ts';
import type { LogRecord } from './task-io.ts';

/** The most services and tasks in one log stream. */
export const LOG_REFS_MAX = 1_000;
/** The longest text to search for, in characters. */
export const LOG_SEARCH_LENGTH_MAX = 1_000;
/** How much of a line is searched again with its next piece. It leaves room for escape sequences. */
const OVERLAP_CHARACTERS = 4 * LOG_SEARCH_LENGTH_MAX;
/** A line whose match comes after more pieces loses its start. */
const PIECES_MAX = 64;

export const NO_KEPT_LOGS = 'the logs of removed tasks are kept only once all managers are upgraded';

/** It applies to the lines that `tail` and `sinceMs` have selected. */
export interface LogFilter {
  /** Only lines that contain this text, ignoring case and escape sequences. */
  readonly contains?: string;
  /** Only lines up to this time, in wall-clock milliseconds. */
  readonly untilMs?: number;
}

const ESC = '\u001b';
const BELL = '\u0007';
/** Control sequences, operating system commands and the choice of a character set (ECMA-48). */
const SEQUENCES = new RegExp(
  `${ESC}(?:\\[[0-?]*[ -/]*[@-~]|\\][^${BELL}${ESC}]*(?:${BELL}|${ESC}\\\\)|[()][0-B])|\\r$`,
  'g',
);

/** A line as people read it: without escape sequences, and with other control characters spelled out. */
export function plainLogText(line: string): string {
  return escapeText(line.replace(SEQUENCES, ''));
}

/** Matches `text` literally, ignoring case. */
export function searchPattern(text: string): RegExp {
  return new RegExp(text.replaceAll(/[$()*+.?[\\\]^{|}]/g, '\\$&'), 'i');
}

/** A line that arrives in pieces. */
interface OpenLine {
  /** The pieces that wait for a match. Null once the line has matched. */
  held: LogRecord[] | null;
  /** The end of its text so far. */
  end: string;
  /** A cut may split a character. */
  readonly decoder: InstanceType<typeof TextDecoder>;
}

/** Gets the records of each log in their order, and returns those that pass. `log` tells several logs apart. */
export type LineFilter = (records: readonly LogRecord[], log?: string) => LogRecord[];

/** A line in pieces passes whole, from the call that completes its match on. A second filter therefore changes nothing. */
export function lineFilter({ contains = '', untilMs = Infinity }: LogFilter): LineFilter {
  if (contains === '') return (records) => records.filter(({ atMs }) => atMs <= untilMs);
  const pattern = searchPattern(contains);
  const open = new Map<string, OpenLine>();
  const takePiece = (key: string, record: LogRecord): LogRecord[] => {
    const line = open.get(key) ?? { held: [], end: '', decoder: new TextDecoder() };
    if (record.partial === true) open.set(key, line);
    else open.delete(key);
    const { held, decoder } = line;
    if (held === null) return [record];
    const bytes = record.bytes && Uint8Array.from(atob(record.bytes), (one) => one.charCodeAt(0));
    const text = line.end + (bytes ? decoder.decode(bytes, { stream: true }) : record.line);
    line.end = text.slice(-OVERLAP_CHARACTERS);
    if (held.push(record) > PIECES_MAX) held.shift();
    if (!pattern.test(plainLogText(text))) return [];
    line.held = null;
    return held;
  };
  return (records, log = '') => {
    const passed: LogRecord[] = [];
    for (const record of records) {
      if (record.atMs > untilMs) continue;
      if (record.partial === true || (open.size > 0 && open.has(`${log} ${record.stream}`)))
        passed.push(...takePiece(`${log} ${record.stream}`, record));
      else if (pattern.test(plainLogText(record.line))) passed.push(record);
    }
    return passed;
  };
}
