/** `stack diff`. */
import { fullName, type Run, type SwarmdCommand, UsageError } from '../../command.ts';
import { printDiff } from '../../output/diff.ts';
import type { StackTarget } from '../../../model/stack/api.ts';
import { withApi, withConnectionFlags } from '../../connection/host.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printLine, clusterOf, reporterOf } from '../../output/format.ts';
import { hasChanges, withComposeKeys } from '../../../presentation/stack-changes.ts';
import { keepBuiltImages } from '../../../projects/builds.ts';
import type { StackFiles } from '../../../projects/sources.ts';
import { requireFiles, withStackFiles } from './deploy.ts';
import { deployOptionsOf, withResolveFlag } from './deploy-options.ts';
import { reportWarnings } from '../../../projects/warnings.ts';
import { targetOf } from '../../../projects/target.ts';
import { warnOfPlan } from './deployment.ts';
import { parseRevision, revisionTarget } from './history.ts';
import { requireStacks } from '../../../projects/level.ts';
import { readStack } from './manifests.ts';

/** The exit code of `--exit-code` for a difference; 1 stays the code of errors. */
const DIFFERS = 2;

interface DiffFlags extends StackFiles {
  readonly to?: string;
  readonly exitCode?: boolean;
  readonly format?: string;
}

export function registerStackDiff(parent: SwarmdCommand, run: Run): void {
  const command = withStackFiles(parent.sub('diff', 'show what a deployment or a rollback would change'))
    .value('--to <revision>', 'compare with an earlier revision instead of compose files')
    .flag('--exit-code', `exit with ${DIFFERS} if anything would change`)
    .oneOf('--format <format>', 'text (default) or json', ['text', 'json']);
  withResolveFlag(command).flag('--with-registry-auth', 'use your registry credentials to resolve images');
  withConnectionFlags(command).run(run, ([name], self) => diff(run.cli, self, name ?? null));
}

async function diff(cli: CliEnv, command: SwarmdCommand, name: string | null): Promise<number> {
  const flags = command.opts<DiffFlags>();
  const readTarget = await (flags.to === undefined ? fromFiles : fromRevision)(cli, command, name);
  return await withApi(command, cli, async (api) => {
    await requireStacks(api, 'stack diff');
    const plan = await api.call('stack.plan', await readTarget(api));
    warnOfPlan(cli, plan);
    if (flags.format === 'json') printLine(cli, JSON.stringify(withComposeKeys(plan)));
    else {
      printDiff(cli, plan);
      if (hasChanges(plan)) printLine(cli, `Plan: ${plan.digest}`);
    }
    return flags.exitCode === true && hasChanges(plan) ? DIFFERS : 0;
  });
}

/** Checks the command line before a connection is made, and returns what needs one. */
type TargetSource = (
  cli: CliEnv,
  command: SwarmdCommand,
  name: string | null,
) => Promise<(api: ApiConnection) => Promise<StackTarget>>;

const fromFiles: TargetSource = async (cli, command, name) => {
  const plan = await readStack(cli, command, name, requireFiles(command, name));
  const options = deployOptionsOf(cli, command);
  reportWarnings(reporterOf(cli), plan, false);
  return async (api) => {
    const existing = await api.call('service.list', { stack: plan.name }, { signal: cli.interrupt });
    return await targetOf(clusterOf(cli, api), await keepBuiltImages(api, plan), existing, options);
  };
};

const fromRevision: TargetSource = async (_cli, command, name) => {
  const { composeFile, to = '' } = command.opts<DiffFlags>();
  if (composeFile.length > 0) throw new UsageError('--to and -c cannot be combined', fullName(command));
  if (name === null) throw new UsageError('--to needs the name of a stack', fullName(command), 1);
  const target = revisionTarget(name, parseRevision(command, to));
  return () => Promise.resolve(target);
};
