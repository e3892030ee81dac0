/** `stack deploy --follow`, `stack sync` and `stack unfollow`, and what `up --follow` shares with them. */
import { escapeValue } from '../../../base/control-characters.ts';
import { LEVEL_0_5 } from '../../../base/feature-level.ts';
import type { ApiParams, ServiceView } from '../../../model/api.ts';
import type { SourceResult } from '../../../model/follow/api.ts';
import {
  newerSetting,
  shortCommit,
  SOURCE_INTERVAL_MS,
  type SourceSpec,
} from '../../../model/follow/source.ts';
import type { ResolveMode } from '../../../model/image-origin.ts';
import { registryOf } from '../../../model/image-reference.ts';
import { parseDurationMs } from '../../../model/quantities.ts';
import { fullName, type Run, type SwarmdCommand, UsageError } from '../../command.ts';
import { withApi } from '../../connection/host.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { unwrap } from '../../flags/values.ts';
import { printError, printLine, printWarnings } from '../../output/format.ts';
import { sourceNotes } from '../../../presentation/source.ts';
import { appliedLines, dryRunLines, hasChanges, victimLines } from '../../../presentation/stack-changes.ts';
import { registryAuthFor } from '../../registry-auth.ts';
import { printDiff } from '../../output/diff.ts';
import { reportSuperseded } from '../../wait/outcome.ts';
import { watchAttempt, type WatchOptions } from '../follow/attempt.ts';
import type { FollowFlags } from '../follow/flags.ts';
import { guardFollowing } from '../follow/guard.ts';
import { waitForStack } from './after-deploy.ts';
import { findStack } from './guard.ts';
import type { StackFiles } from '../../../projects/sources.ts';
import { type DeployOptions, deployOptionsOf } from './deploy-options.ts';
import { requireLevel, requireStacks } from '../../../projects/level.ts';
import { byName, writesOf } from '../../wait/own-deployment.ts';
import { runWithApi } from '../../connection/run.ts';

type SourceFlags = FollowFlags & StackFiles & { readonly resolveImage?: ResolveMode };

export function follow(cli: CliEnv, command: SwarmdCommand, stack: string | null): Promise<number> {
  const options = deployOptionsOf(cli, command);
  if (stack === null)
    throw new UsageError('--follow needs the name of the stack: --follow URL NAME', fullName(command));
  if (command.opts<{ build?: boolean }>().build === true)
    throw new UsageError(
      '--build cannot be combined with --follow; "swarmd up --follow" builds each commit',
      fullName(command),
    );
  if (options.digest !== undefined)
    throw new UsageError('--plan cannot be combined with --follow', fullName(command));
  if (command.opts<SourceFlags>().traefikLabels === true)
    throw new UsageError(
      '--traefik-labels cannot be combined with --follow; use "swarmd up --follow URL --traefik-labels", or commit the x-routes that "swarmd stack config --traefik-labels" prints',
      fullName(command),
    );
  const spec = specOf(command.opts<SourceFlags>(), options);
  return withApi(command, cli, async (api) => {
    await requireStacks(api, '--follow');
    const intent = { isNamed: true, nameFlag: 'the argument ', isConfirmed: false } as const;
    const deployed = await findStack(api, stack);
    await guardFollowing(cli, api, { ...intent, following: { stack, spec }, deployed }, options);
    return await startFollowing(cli, api, { stack, spec }, options);
  });
}

type Following = Pick<ApiParams<'source.follow'>, 'stack' | 'spec' | 'values'>;

/** Sets the source, and waits for its latest commit as the options say. Resolves to the exit code. */
export async function startFollowing(
  cli: CliEnv,
  api: ApiConnection,
  following: Following,
  options: WatchOptions,
): Promise<number> {
  const { stack, spec } = following;
  const newer = newerSetting(spec);
  if (newer !== null) await requireLevel(api, LEVEL_0_5, newer);
  const existing = await api.call('service.list', { stack });
  const registryAuth = options.withRegistryAuth ? await registryAuthOf(cli, api, following) : {};
  const result = await api.call('source.follow', { ...following, registryAuth, dryRun: options.dryRun });
  report(cli, stack, result, options);
  if (!options.quiet && !options.dryRun) printLine(cli, `Stack ${stack} follows ${escapeValue(spec.url)}`);
  return options.dryRun ? 0 : await wait(cli, api, stack, result, existing, options);
}

export function specOf(flags: SourceFlags, { prune, strict, atomic, timeoutMs }: DeployOptions): SourceSpec {
  return {
    url: flags.follow ?? '',
    branch: flags.branch ?? '',
    tag: flags.tag ?? '',
    ...(flags.allowForcePush === true && { allowForcePush: true }),
    composeFiles: flags.composeFile,
    envFiles: flags.envFile ?? [],
    profiles: flags.profile ?? [],
    intervalMs:
      flags.interval === undefined ? SOURCE_INTERVAL_MS : unwrap('interval', parseDurationMs(flags.interval)),
    credentials: flags.gitCredentials ?? '',
    prune,
    strict,
    resolveImage: flags.resolveImage ?? 'always',
    ...(atomic ? { atomicTimeoutMs: timeoutMs } : {}),
  };
}

/** The user's credentials for the registries that the commit names, and for no other. */
async function registryAuthOf(
  cli: CliEnv,
  api: ApiConnection,
  following: Following,
): Promise<Record<string, string>> {
  const params = { ...following, spec: { ...following.spec, resolveImage: 'never' }, dryRun: true } as const;
  const { images } = await api.call('source.follow', params);
  return Object.fromEntries(
    images.flatMap((image) => {
      const { registryAuth } = registryAuthFor(cli, image);
      return registryAuth === undefined ? [] : [[registryOf(image), registryAuth]];
    }),
  );
}

function report(
  cli: CliEnv,
  stack: string,
  { commit, changes, forecast, attempt }: SourceResult,
  { quiet, dryRun, showDiff }: DeployOptions,
): void {
  printWarnings(cli, changes?.warnings);
  if ((quiet && !dryRun) || attempt !== undefined) return;
  const print = (lines: readonly string[]): void => {
    for (const line of lines) printLine(cli, escapeValue(line));
  };
  print([`Commit ${shortCommit(commit.id)}: ${commit.subject}`, ...(forecast ? victimLines(forecast) : [])]);
  if (changes === null) print([`Nothing new to deploy to stack ${stack}`]);
  else if (dryRun && showDiff === true) {
    if (hasChanges(changes)) printDiff(cli, changes);
    else print([`No setting of stack ${stack} changes`]);
    print(['nothing was changed or built; a service with a build is shown with its last image']);
  } else print((dryRun ? dryRunLines : appliedLines)(changes.changes));
}

async function wait(
  cli: CliEnv,
  api: ApiConnection,
  stack: string,
  { changes: applied, attempt }: SourceResult,
  existing: readonly ServiceView[],
  options: WatchOptions,
): Promise<number> {
  if (attempt !== undefined)
    return await watchAttempt(cli, api, { stack, number: attempt, existing }, options);
  if (applied === null) return 0;
  const services = applied.changes.filter(({ kind, action }) => kind === 'service' && action !== 'remove');
  const deployed = {
    stack,
    services: services.map(({ name }) => name),
    changed: new Set(services.filter(({ action }) => action !== 'keep').map(({ name }) => name)),
    before: byName(existing),
    ...writesOf(applied),
    revision: applied.changes.some(({ action }) => action !== 'keep') ? applied.revision : null,
  };
  return await waitForStack(cli, api, deployed, options);
}

export function registerStackFollow(parent: SwarmdCommand, run: Run): void {
  const sync = parent
    .sub('sync', "deploy the latest commit of a stack's git repository now")
    .argument('<stack>', 'name')
    .flag(
      '--force',
      'also if it was deployed before or the branch was force-pushed; undoes drift and rollbacks',
    )
    .flag('-d, --detach', 'do not wait for the services (default after "stack deploy --follow")', true)
    .flag('-q, --quiet', 'suppress progress output')
    .value('--timeout <duration>', 'how long to wait for the services', '10m');
  runWithApi(sync, run, (api, cli, [stack = '']) => syncNow(cli, sync, api, stack));
  const unfollow = parent
    .sub('unfollow', "stop following a stack's git repository; the stack keeps running")
    .argument('<stack>', 'name');
  runWithApi(unfollow, run, async (api, cli, [stack = '']) => {
    await requireStacks(api, 'stack unfollow');
    await api.call('source.remove', { stack });
    printLine(cli, stack);
  });
}

/**
 * Deploys the latest commit. For a project it shows the build, and by default waits as `up` does.
 * @param isSuperseded whether another command has replaced what this one stored. Both may join the same attempt.
 */
export async function syncNow(
  cli: CliEnv,
  command: SwarmdCommand,
  api: ApiConnection,
  stack: string,
  isSuperseded?: () => Promise<boolean>,
): Promise<number> {
  const options = deployOptionsOf(cli, command);
  const force = command.opts<{ force?: boolean }>().force === true;
  await requireStacks(api, 'stack sync');
  const existing = await api.call('service.list', { stack });
  const spec = (await api.call('stack.list', {})).find(({ id }) => id === stack)?.source?.spec;
  const isProject = spec?.project !== undefined;
  const result = await api.call('source.sync', { stack, force, ...(isProject && { detach: true }) });
  if (await isSuperseded?.()) return reportSuperseded(cli, stack, 'commits');
  report(cli, stack, result, options);
  if (result.attempt === undefined)
    for (const note of sourceNotes(await api.call('stack.inspect', { stack }))) printError(cli, note);
  const exitCode = await wait(cli, api, stack, result, existing, {
    ...options,
    detach: options.detach && (!isProject || command.getOptionValueSource('detach') !== 'default'),
    atomic: spec?.atomicTimeoutMs !== undefined,
  });
  // The attempt reads the values only when it loads the commit.
  const isLost = exitCode === 0 && !cli.interrupt.aborted && (await isSuperseded?.());
  return isLost ? reportSuperseded(cli, stack, 'commits') : exitCode;
}
