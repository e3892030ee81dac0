/** Lenient readers for the JSON that `ip` and `bridge` print: a malformed value reads as empty. */
import { tryParseJson } from '../../base/json.ts';

/** The objects in a JSON array. */
export function parseList(output: string): Record<string, unknown>[] {
  const value = tryParseJson(output);
  return Array.isArray(value) ? value.filter((item) => typeof item === 'object' && item !== null) : [];
}

export function record(value: unknown): Record<string, unknown> {
  return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {};
}

export function text(value: unknown): string {
  return typeof value === 'string' ? value : '';
}

export function number(value: unknown): number {
  return typeof value === 'number' ? value : 0;
}
