/**
 * Where a project's container differs from Compose's on purpose, because deployed projects rely on it. These are notes,
 * so that `--strict` still accepts such files.
 */
import type { ContainerSpec } from '../../../model/spec.ts';
import { hasPlainBraces, isTemplate } from '../../../model/task-template.ts';
import type { Warnings } from '../yaml/reader.ts';
import type { Mark } from '../yaml/tree.ts';

function note(warnings: Warnings, { file, line }: Mark, key: string, message: string): void {
  warnings.push({ file, line, key, message, isNotApplicable: true });
}

/** Compose binds the file of a secret or config, so it has the mode of its `source`, whatever mode is `written`. */
export function noteFileMode(
  warnings: Warnings,
  mark: Mark,
  path: string,
  source: number,
  written: number | undefined,
): void {
  const message =
    written === undefined
      ? (source & 0o004) === 0 &&
        'the file is private, but unlike under Compose every user in the container can read it; set `mode` and `uid` to restrict it'
      : (source & ~written & 0o005) !== 0 &&
        '`mode` restricts who can use the file, although Compose ignores it; remove `mode` if the program cannot read the file';
  if (message !== false) note(warnings, mark, path, message);
}

/** Names the settings that a node expands, but not their values, which may be secret. */
export function noteTemplates(
  warnings: Warnings,
  mark: Mark,
  path: string,
  { env, hostname = '', mounts }: ContainerSpec,
): void {
  const keys = env.flatMap((entry) => {
    const [name = ''] = entry.split('=', 1);
    const value = entry.slice(name.length + 1);
    return isTemplate(value) && !hasPlainBraces(value) ? `environment.${name}` : [];
  });
  if (isTemplate(hostname)) keys.push('hostname');
  if (mounts.some(({ source = '', target }) => isTemplate(source) || isTemplate(target)))
    keys.push('volumes');
  const message = 'unlike under Compose, {{...}} is expanded as a template; write {{"{{"}} for a literal {{';
  for (const key of keys) note(warnings, mark, `${path}.${key}`, message);
}
