/** Finds the credentials that are written in a task's spec, to mask them in its output. */
import { indexValues, type ValueIndex } from '../../model/access/value-search.ts';
import { containersOf } from '../../model/pod.ts';
import type { ContainerSpec, HookAction, TaskSpec } from '../../model/spec.ts';
import { holdsCredential } from './fields.ts';
import { urlPasswords } from './file-credentials.ts';

export function specCredentials(spec: TaskSpec): ValueIndex {
  return indexValues(containersOf(spec).flatMap(credentialsOf));
}

/** The values that a diff hides too, and the passwords in URLs. */
function credentialsOf(container: ContainerSpec): string[] {
  const hooks = Object.values<HookAction>({ ...container.hooks }).flatMap((one) =>
    one.kind === 'commands' ? one.commands : [],
  );
  const words = [
    ...(container.command ?? []),
    ...(container.args ?? []),
    ...hooks.flatMap(({ command, env = [] }) => [...command, ...env]),
  ];
  const flagged = words.filter(
    (_, i) => /^--[\w-]+$/.test(words[i - 1] ?? '') && holdsCredential(words[i - 1]),
  );
  const assigned = [...container.env, ...words.filter((word) => /[=:]/.test(word))].filter(holdsCredential);
  return [
    ...flagged,
    ...assigned.flatMap((entry) => [entry.slice(entry.indexOf('=') + 1), ...urlPasswords(entry)]),
  ];
}
