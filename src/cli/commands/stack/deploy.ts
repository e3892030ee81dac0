/** `stack deploy`. */
import { escapeValue } from '../../../base/control-characters.ts';
import { SwarmdError } from '../../../base/errors.ts';
import { parseDurationMs } from '../../../model/quantities.ts';
import type { StackPlan } from '../../../compose/load-stack.ts';
import { UsageError, fullName, type Run, type SwarmdCommand } from '../../command.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { deployStack, previewStack, type DeployOptions } from './apply.ts';
import { unwrap } from '../../flags/values.ts';
import { withApi, withConnectionFlags } from '../../connection/host.ts';
import { pinStack, resolveModes, type ResolveMode } from '../../image-digest.ts';
import { printError } from '../../output/format.ts';
import { registryAuthFor } from '../../registry-auth.ts';
import { ENV_FILE, PROFILE, readStack, type StackFiles, warningText } from './compose-files.ts';
import { reportOutcome, waitForServices } from '../../wait.ts';

/** How long an unchanged service is monitored, so that a crash loop is noticed. */
const STEADY_MS = 5_000;

/** The flags that {@link withDeployFlags} adds. */
export interface DeployFlags {
  readonly detach: boolean;
  readonly dryRun?: boolean;
  readonly prune?: boolean;
  readonly quiet?: boolean;
  readonly strict?: boolean;
  readonly withRegistryAuth?: boolean;
  readonly resolveImage?: ResolveMode;
  readonly timeout: string;
}

export function registerStackDeploy(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('deploy', 'create or update a stack from compose files')
    .alias('up')
    .argument('[stack]', "name of the stack (default: the file's `name`)")
    .list('-c, --compose-file <file>', 'compose file, "-" for standard input; several are merged')
    .list('--env-file <file>', ENV_FILE)
    .list('--profile <name>', PROFILE)
    .flag(
      '--prune',
      'remove services that are no longer in the file, and unused versions of its secrets and configs',
    );
  withDeployFlags(command).run(run, (args, self) => deploy(run.cli, self, args[0] ?? null));
}

/** Adds the flags of every command that deploys a stack. */
export function withDeployFlags(command: SwarmdCommand): SwarmdCommand {
  command
    .flag('-d, --detach', 'do not wait (default; --detach=false waits for all services)', true)
    .flag('--dry-run', 'show what would be created, updated and removed; nothing is changed')
    .flag('-q, --quiet', 'suppress progress output')
    .flag('--strict', 'treat warnings about the files, and a rollback while waiting, as errors')
    .value('--timeout <duration>', 'how long to wait with --detach=false', '10m')
    .oneOf(
      '--resolve-image <mode>',
      'pin image tags to digests: always (default), changed (only if the file names another image) or never',
      resolveModes,
    )
    .flag('--with-registry-auth', 'forward your registry credentials to the nodes');
  return withConnectionFlags(command);
}

async function deploy(cli: CliEnv, command: SwarmdCommand, name: string | null): Promise<number> {
  const flags = command.opts<StackFiles>();
  if (flags.composeFile.length === 0) {
    const file = name !== null && /\.ya?ml$/.test(name) ? `: -c ${name}` : '';
    throw new UsageError(`specify at least one compose file with -c${file}`, fullName(command), 1);
  }
  const deployment = prepareDeployment(cli, command, await readStack(cli, name, flags));
  return withApi(command, cli, deployment);
}

/**
 * Validates the flags and reports the plan's warnings. Returns a function that deploys the plan and resolves to the
 * exit code.
 * @param apply applies the plan; not called in a dry run.
 */
export function prepareDeployment(
  cli: CliEnv,
  command: SwarmdCommand,
  plan: StackPlan,
  apply = deployStack,
): (api: ApiConnection) => Promise<number> {
  const flags = command.opts<DeployFlags>();
  const timeoutMs = unwrap('timeout', parseDurationMs(flags.timeout));
  const strict = flags.strict === true;
  reportWarnings(cli, plan, strict);
  return async (api) => {
    const quiet = flags.quiet === true;
    const withRegistryAuth = flags.withRegistryAuth === true;
    const authOf = (image: string): string | undefined =>
      withRegistryAuth ? registryAuthFor(cli, image).registryAuth : undefined;
    const mode = flags.resolveImage ?? 'always';
    const options: DeployOptions = {
      prune: flags.prune === true,
      quiet,
      withRegistryAuth,
      withImages: (specs, existing) => pinStack(cli, command, mode, specs, existing, authOf),
    };
    if (flags.dryRun === true) {
      await previewStack(cli, api, plan, options);
      return 0;
    }
    const { changed, before } = await apply(cli, api, plan, options);
    if (flags.detach) return 0;
    const names = plan.services.map((service) => service.name);
    const results = await waitForServices(cli, api, names, (name) => {
      const watchMaxMs = changed.has(name) ? Infinity : STEADY_MS;
      return { quiet, strict, watchMaxMs, timeoutMs, before: before.get(name) };
    });
    if (results.some(({ outcome }) => outcome.kind === 'interrupted')) {
      printError(
        cli,
        `The deployment continues in the background. To follow it: swarmd stack ps ${plan.name}`,
      );
    }
    const codes = results.map(({ ref, outcome }) =>
      outcome.kind === 'interrupted' ? 0 : reportOutcome(cli, outcome, strict, ref),
    );
    return Math.max(0, ...codes);
  };
}

/** Prints the warnings; with `strict`, throws if there are any. */
function reportWarnings(cli: CliEnv, plan: StackPlan, strict: boolean): void {
  const lines = plan.warnings.map(warningText);
  if (strict && lines.length > 0) {
    throw new SwarmdError('COMPOSE', `refused by --strict:\n  ${lines.map(escapeValue).join('\n  ')}`);
  }
  for (const line of lines) printError(cli, `warning: ${line}`);
}
