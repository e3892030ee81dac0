/**
 * Up to 0.3.0, `PWD` had no default, and `--project-directory` also read the working directory's `.env`. Both
 * can decide a project's name, passwords and paths, so a cluster that those releases created keeps them.
 * It cannot go by the project: one that was down during the upgrade has data, but looks like a new one.
 */
import { deepEqual } from '../../base/deep-equal.ts';
import { SwarmdError } from '../../base/errors.ts';
import type { SwarmdCommand } from '../../cli/command.ts';
import { withApi } from '../../cli/connection/host.ts';
import type { CliEnv } from '../../cli/context.ts';
import { printError } from '../../cli/output/format.ts';
import { loadStack, type LoadStackInput, readStackName } from '../../stacks/compose/load-stack.ts';

/** A scope in which the two readings may differ. */
export type ChangedScope = 'pwd' | 'dotEnv';

const TEXTS = {
  pwd: 'PWD has no default; set it, to an empty value if the project must keep its paths',
  dotEnv: "--project-directory reads the working directory's .env first; choose with -f and --env-file",
} as const;

/** The reading that applies. It asks the cluster only if the two give different projects. */
export async function chooseReading<T extends { readonly input: LoadStackInput }>(
  cli: CliEnv,
  command: SwarmdCommand,
  scope: ChangedScope,
  read: (isFormer: boolean) => Promise<T>,
): Promise<T> {
  const reading = read(false);
  const present = await orNull(() => reading);
  const former = await orNull(() => read(true));
  const stack = former && (await orNull(() => readStackName(former.input)));
  if (former === null || stack === null) return await reading;
  const content = present && (await contentOf(present.input));
  if (deepEqual(content, await contentOf(former.input))) return await reading;
  const ask = (): Promise<boolean> =>
    withApi(command, cli, async (api) => (await api.call('cluster.inspect', {})).firstLevel === undefined);
  // `config` also works without a daemon.
  if ((await (command.name() === 'config' ? orNull(ask) : ask())) !== true) return await reading;
  const note = `in a cluster that was created before 0.4.0, ${TEXTS[scope]}`;
  if (['up', 'config'].includes(command.name())) printError(cli, `warning: ${note}`);
  return former;
}

/** The name counts even if the files do not load. The services of inactive profiles may be deployed too. */
function contentOf(input: LoadStackInput): Promise<unknown> {
  const planOf = (one: LoadStackInput): Promise<unknown> =>
    orNull(() => JSON.stringify({ ...loadStack(one), warnings: [] }));
  return Promise.all([
    orNull(() => readStackName(input)),
    planOf(input),
    planOf({ ...input, profiles: ['*'] }),
  ]);
}

async function orNull<T>(work: () => T | Promise<T>): Promise<T | null> {
  try {
    return await work();
  } catch (error) {
    if (error instanceof SwarmdError) return null;
    throw error;
  }
}
