/**
 * Up to 0.3.0, `PWD` had no default, and `--project-directory` also read the working directory's `.env`. Both
 * can decide a project's name, passwords and paths, so a project of those releases keeps them until `down`.
 */
import { deepEqual } from '../../base/deep-equal.ts';
import { SwarmdError } from '../../base/errors.ts';
import type { SwarmdCommand } from '../../cli/command.ts';
import { withApi } from '../../cli/connection/host.ts';
import type { ApiConnection, CliEnv } from '../../cli/context.ts';
import { printError } from '../../cli/output/format.ts';
import { clusterLevel } from '../../cli/commands/stack/managers.ts';
import { LEVEL_0_4 } from '../../base/feature-level.ts';
import { isOneOff } from '../../model/stack/one-off.ts';
import { loadStack, type LoadStackInput, readStackName } from '../../stacks/compose/load-stack.ts';

/** A scope in which the two readings may differ. */
export type ChangedScope = 'pwd' | 'dotEnv';

const TEXTS = {
  pwd: { former: 'PWD is not set', remedy: 'set PWD to an empty value' },
  dotEnv: {
    former: "--project-directory reads the working directory's .env first",
    remedy: 'name the files with -f and --env-file',
  },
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
  const ask = (): Promise<boolean> => withApi(command, cli, (api) => isFromEarlierRelease(api, stack));
  // `config` also works without a daemon.
  if ((await (command.name() === 'config' ? orNull(ask) : ask())) !== true) return await reading;
  const note = `until "down", ${stack} is read as the release that deployed it did: ${TEXTS[scope].former}. To keep its values and paths after that, ${TEXTS[scope].remedy}`;
  if (['up', 'down', 'config'].includes(command.name())) printError(cli, `warning: ${note}`);
  return former;
}

/** Earlier managers do not record `firstLevel`, so their new projects count too. */
async function isFromEarlierRelease(api: ApiConnection, stack: string): Promise<boolean> {
  const services = (await api.call('service.list', { stack })).filter(({ spec }) => !isOneOff(spec));
  const [oldest] = services.sort((a, b) => a.meta.createdAt - b.meta.createdAt);
  return oldest === undefined ? (await clusterLevel(api)) < LEVEL_0_4 : oldest.firstLevel === undefined;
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
