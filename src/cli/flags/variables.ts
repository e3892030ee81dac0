/** The flags for variables from secrets and configs, and for hooks. */
import type { ConfigId, SecretId } from '../../model/ids.ts';
import type { FileReference, TaskSpec } from '../../model/spec.ts';
import type { IdsByName } from '../../stacks/plan/resolve.ts';
import { UsageError } from '../command.ts';
import { hooksOf } from './probe.ts';
import type { FlagReader } from './values.ts';
import { compact } from '../../base/compact.ts';

/** `task` with these flags of `create` or `update` applied. */
export function withVariableFlags(flags: FlagReader, ids: IdsByName, task: TaskSpec): TaskSpec {
  const { hooks, ...container } = task.container;
  const secrets = addedVariables(flags, 'secret', ids.secrets);
  const configs = addedVariables(flags, 'config', ids.configs);
  const added = new Set([...secrets, ...configs].map(({ file }) => file.name));
  const nameOf = (entry: string): string => entry.split('=', 1)[0] ?? '';
  const plain = new Set([...flags.list('env'), ...flags.list('env-add')].map(nameOf));
  const kept = <Use extends FileReference<SecretId | ConfigId>>(
    kind: string,
    uses: readonly Use[],
  ): Use[] => {
    const removed = new Set([...added, ...plain]);
    return flags
      .without(
        `env-${kind}`,
        uses,
        (text) => (use) => use.variable === true && use.file.name === nameOf(text),
      )
      .filter(({ variable, file }) => variable !== true || !removed.has(file.name));
  };
  return {
    ...task,
    container: {
      ...container,
      ...compact({ hooks: hooksOf(flags, hooks) }),
      // A plain value that is already there would win over the one that is added now.
      env: container.env.filter((entry) => plain.has(nameOf(entry)) || !added.has(nameOf(entry))),
      secrets: [...kept('secret', container.secrets), ...secrets],
      configs: [...kept('config', container.configs), ...configs],
    },
  };
}

function addedVariables<Id extends SecretId | ConfigId>(
  flags: FlagReader,
  kind: 'secret' | 'config',
  ids: ReadonlyMap<string, Id>,
): FileReference<Id>[] {
  return [`env-${kind}`, `env-${kind}-add`].flatMap((flag) =>
    flags.list(flag).map((text) => {
      const [, variable, name] = /^([^=]+)=(.+)$/.exec(text) ?? [];
      if (variable === undefined || name === undefined)
        throw new UsageError(`--${flag}: "${text}" is not NAME=${kind.toUpperCase()}`);
      const id = ids.get(name);
      if (id === undefined) throw new UsageError(`--${flag}: ${kind} not found: ${name}`, '', 1);
      return { id, name, file: { name: variable, uid: '0', gid: '0', mode: 0o444 }, variable: true };
    }),
  );
}
