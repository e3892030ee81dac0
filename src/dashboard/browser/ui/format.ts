/** How numbers, sizes, sentences and times are written on every page. Times are local, on a 24-hour clock. */
import { capitalized, localTime } from '../../../presentation/format.ts';

const BYTE_UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];

const wholeFormat = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
const smallFormat = new Intl.NumberFormat('en', { maximumSignificantDigits: 3 });

/** `0.25`, `12.3`, `10,000`. */
export function numberText(value: number): string {
  return (value >= 100 ? wholeFormat : smallFormat).format(value);
}

/** `1.5 MiB`. */
export function bytesText(bytes: number): string {
  const power = Math.min(BYTE_UNITS.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return `${numberText(bytes / 1024 ** power)} ${BYTE_UNITS[power]}`;
}

/** Writes the sizes in a text of the CLI, such as `0.2 CPU, 1GiB`, as {@link bytesText} does. */
export function spacedUnits(text: string): string {
  return text.replaceAll(/(?<=\d)(?=[KMGTP]iB\b)/g, ' ');
}

/** `1 CPU`, `0.25 CPUs`. */
export function cpusText(nanoCpus: number): string {
  const count = numberText(nanoCpus / 1e9);
  return `${count} ${count === '1' ? 'CPU' : 'CPUs'}`;
}

/** Capitalizes the first word, unless it may be a name, such as `shop_db` or `node-2`. */
export function sentence(text: string): string {
  return /^[a-z]+ /.test(text) ? capitalized(text) : text;
}

function timeFormat(options: Intl.DateTimeFormatOptions): (ms: number) => string {
  const format = new Intl.DateTimeFormat([], { hourCycle: 'h23', ...options });
  return (ms) => (Number.isNaN(new Date(ms).getTime()) ? `${ms}` : format.format(ms));
}

/** `14:05:09`. */
export const clockText: (ms: number) => string = timeFormat({ timeStyle: 'medium' });

/** `Sun, Dec 27`. */
export const dayText: (ms: number) => string = timeFormat({
  weekday: 'short',
  day: 'numeric',
  month: 'short',
});

/** `Dec 27, 2026, 14:05:09`. */
export const dateTimeText: (ms: number) => string = timeFormat({ dateStyle: 'medium', timeStyle: 'medium' });

/** `Sun, Dec 27, 14:05:09`, for a recent time. */
export function momentText(ms: number): string {
  return `${dayText(ms)}, ${clockText(ms)}`;
}

/** The value of a `datetime-local` input. */
export function inputText(ms: number): string {
  return localTime(ms).replace(/\.\d+$/, '');
}
