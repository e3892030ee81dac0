/** Derives a process task's log size limit from its log driver options. */
import type { TaskSpec } from '../../../model/spec.ts';

const UNITS: Readonly<Record<string, number>> = { '': 1, k: 1024, m: 1024 ** 2, g: 1024 ** 3 };

/** Parses a size such as `10m` into bytes; null if it is invalid. */
export function logSize(text: string): number | null {
  const match = /^(\d{1,9})([kmg]?)b?$/i.exec(text);
  return match === null ? null : Number(match[1]) * (UNITS[(match[2] ?? '').toLowerCase()] ?? 1);
}

/** Bytes to keep per stream: 0 for the driver `none`, null for the default. */
export function logBytesOf(driver: TaskSpec['logDriver']): number | null {
  if (driver === undefined) return null;
  if (driver.name === 'none') return 0;
  const size = logSize(driver.options['max-size'] ?? '');
  return size === null ? null : size * Number(driver.options['max-file'] ?? 1);
}
