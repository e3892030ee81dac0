/** Notices that a password has changed, after the services that had it are gone (ADR 174). */
import { hash } from 'node:crypto';
import { containersOf } from '../../model/pod.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { holdsCredential, isCredentialName } from './fields.ts';

/** One in 65,536 values has the same mark, so a mark does not identify a password. */
const MARK_LENGTH = 4;

/** Whether a variable, as `NAME=VALUE`, looks like a password. */
export function isCredentialEntry(entry: string): boolean {
  const name = variableName(entry);
  return isCredentialName(name) || holdsCredential(entry.slice(name.length + 1));
}

export function variableName(entry: string): string {
  return entry.split('=', 1)[0] ?? '';
}

/** `NAME=MARK` for each variable that looks like a password. */
export function credentialMarks(services: readonly ServiceSpec[]): string[] {
  const entries = services.flatMap(({ task }) => containersOf(task).flatMap(({ env }) => env));
  return [...new Set(entries.filter(isCredentialEntry))].map(
    (entry) => `${variableName(entry)}=${hash('sha256', entry).slice(0, MARK_LENGTH)}`,
  );
}

/** The marked variables to which the services give another value. */
export function changedSince(marks: readonly string[], services: readonly ServiceSpec[]): string[] {
  const others = credentialMarks(services).filter((mark) => !marks.includes(mark));
  return [...new Set(others.map(variableName)).intersection(new Set(marks.map(variableName)))];
}
