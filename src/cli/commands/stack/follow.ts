/** `stack deploy --follow`, `stack sync` and `stack unfollow`. */
import { escapeValue } from '../../../base/control-characters.ts';
import type { ServiceView } from '../../../model/api.ts';
import type { SourceResult } from '../../../model/follow/api.ts';
import { shortCommit, SOURCE_INTERVAL_MS, type SourceSpec } from '../../../model/follow/source.ts';
import type { ResolveMode } from '../../../model/image-origin.ts';
import { registryOf } from '../../../model/image-reference.ts';
import { parseDurationMs } from '../../../model/quantities.ts';
import { fullName, type Run, type SwarmdCommand, UsageError } from '../../command.ts';
import { withApi, withConnectionFlags } from '../../connection/host.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { unwrap } from '../../flags/values.ts';
import { printError, printLine, printWarnings } from '../../output/format.ts';
import { sourceNotes } from '../../../presentation/source.ts';
import { appliedLines, dryRunLines, victimLines } from '../../../presentation/stack-changes.ts';
import { registryAuthFor } from '../../registry-auth.ts';
import type { StackFiles } from '../../../projects/sources.ts';
import { type DeployOptions, deployOptionsOf } from './deploy-options.ts';
import { requireStacks } from '../../../projects/level.ts';
import { waitForStack } from './wait.ts';
import { runWithApi } from '../../connection/run.ts';

interface FollowFlags extends StackFiles {
  readonly follow?: string;
  readonly branch?: string;
  readonly tag?: string;
  readonly interval?: string;
  readonly gitCredentials?: string;
  readonly resolveImage?: ResolveMode;
}

export function withFollowFlags(command: SwarmdCommand): SwarmdCommand {
  return command
    .value(
      '--follow <url>',
      'have the cluster deploy each commit of this git repository; files are paths in it',
    )
    .value('--branch <name>', "branch to follow (default: the repository's default branch)")
    .value('--tag <name>', 'tag to follow, instead of a branch')
    .value('--interval <duration>', 'how often the repository is polled (default: 1m)')
    .value(
      '--git-credentials <secret>',
      'secret with a token or USER:PASSWORD; for ssh, a private key and known hosts',
    );
}

/** Whether the command has `--follow`. Throws UsageError if it has only flags that need it. */
export function isFollow(command: SwarmdCommand): boolean {
  const { follow, branch, tag, interval, gitCredentials } = command.opts<FollowFlags>();
  const given = Object.entries({ branch, tag, interval, 'git-credentials': gitCredentials }).find(
    ([, value]) => value !== undefined,
  );
  if (follow === undefined && given !== undefined)
    throw new UsageError(`--${given[0]} needs --follow`, fullName(command));
  return follow !== undefined;
}

export function follow(cli: CliEnv, command: SwarmdCommand, stack: string | null): Promise<number> {
  const options = deployOptionsOf(cli, command);
  if (stack === null)
    throw new UsageError('--follow needs the name of the stack: --follow URL NAME', fullName(command));
  if (command.opts<{ build?: boolean }>().build === true)
    throw new UsageError('--build cannot be combined with --follow', fullName(command));
  if (options.digest !== undefined)
    throw new UsageError('--plan cannot be combined with --follow', fullName(command));
  if (command.opts<FollowFlags>().traefikLabels === true)
    throw new UsageError(
      '--traefik-labels cannot be combined with --follow; commit the x-routes that "swarmd stack config --traefik-labels" prints',
      fullName(command),
    );
  const spec = specOf(command.opts<FollowFlags>(), options);
  return withApi(command, cli, async (api) => {
    await requireStacks(api, '--follow');
    const existing = await api.call('service.list', { stack });
    const registryAuth = options.withRegistryAuth ? await registryAuthOf(cli, api, stack, spec) : {};
    const result = await api.call('source.follow', { stack, spec, registryAuth, dryRun: options.dryRun });
    report(cli, stack, result, options);
    if (!options.quiet && !options.dryRun) printLine(cli, `Stack ${stack} follows ${escapeValue(spec.url)}`);
    return options.dryRun ? 0 : await wait(cli, api, result, existing, options);
  });
}

function specOf(flags: FollowFlags, { prune, strict, atomic, timeoutMs }: DeployOptions): SourceSpec {
  return {
    url: flags.follow ?? '',
    branch: flags.branch ?? '',
    tag: flags.tag ?? '',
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
  stack: string,
  spec: SourceSpec,
): Promise<Record<string, string>> {
  const params = { stack, spec: { ...spec, resolveImage: 'never' }, dryRun: true } as const;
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
  { commit, changes, forecast }: SourceResult,
  { quiet, dryRun }: DeployOptions,
): void {
  printWarnings(cli, changes?.warnings);
  if (quiet && !dryRun) return;
  const lines =
    changes === null
      ? [`Nothing new to deploy to stack ${stack}`]
      : (dryRun ? dryRunLines : appliedLines)(changes.changes);
  const victims = forecast === undefined ? [] : victimLines(forecast);
  for (const line of [`Commit ${shortCommit(commit.id)}: ${commit.subject}`, ...victims, ...lines])
    printLine(cli, escapeValue(line));
}

async function wait(
  cli: CliEnv,
  api: ApiConnection,
  { changes: applied }: SourceResult,
  existing: readonly ServiceView[],
  options: DeployOptions,
): Promise<number> {
  if (applied === null) return 0;
  const services = applied.changes.filter(({ kind, action }) => kind === 'service' && action !== 'remove');
  const deployed = {
    stack: applied.stack,
    services: services.map(({ name }) => name),
    changed: new Set(services.filter(({ action }) => action !== 'keep').map(({ name }) => name)),
    before: new Map(existing.map(({ spec, updateStatus }) => [spec.name, updateStatus])),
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
    .flag('-d, --detach', 'do not wait (default; --detach=false waits for all services)', true)
    .flag('-q, --quiet', 'suppress progress output')
    .value('--timeout <duration>', 'how long to wait with --detach=false', '10m');
  withConnectionFlags(sync).run(run, ([stack = ''], self) => syncNow(run.cli, self, stack));
  const unfollow = parent
    .sub('unfollow', "stop following a stack's git repository; the stack keeps running")
    .argument('<stack>', 'name');
  runWithApi(unfollow, run, async (api, cli, [stack = '']) => {
    await requireStacks(api, 'stack unfollow');
    await api.call('source.remove', { stack });
    printLine(cli, stack);
  });
}

function syncNow(cli: CliEnv, command: SwarmdCommand, stack: string): Promise<number> {
  const options = deployOptionsOf(cli, command);
  const force = command.opts<{ force?: boolean }>().force === true;
  return withApi(command, cli, async (api) => {
    await requireStacks(api, 'stack sync');
    const existing = await api.call('service.list', { stack });
    const result = await api.call('source.sync', { stack, force });
    report(cli, stack, result, options);
    const view = await api.call('stack.inspect', { stack });
    for (const note of sourceNotes(view)) printError(cli, note);
    return await wait(cli, api, result, existing, {
      ...options,
      atomic: view.source?.spec.atomicTimeoutMs !== undefined,
    });
  });
}
