/** The flags that all commands which deploy a stack share, and the options that they stand for. */
import { resolveModes } from '../../../model/image-origin.ts';
import { parseDurationMs } from '../../../model/quantities.ts';
import type { StackChanges } from '../../../model/stack/api.ts';
import { fullName, type SwarmdCommand, UsageError } from '../../command.ts';
import { withConnectionFlags } from '../../connection/host.ts';
import type { CliEnv } from '../../context.ts';
import { unwrap } from '../../flags/values.ts';
import { pinStack } from '../../../projects/images.ts';
import { type ResolveMode, registriesOf } from '../../image-digest.ts';
import type { TargetOptions } from '../../../projects/target.ts';
import { clusterOf } from '../../output/format.ts';
import type { StackWrites } from '../../wait/own-deployment.ts';
import type { StackWaitOptions } from '../../wait/stack.ts';

export interface DeployOptions extends TargetOptions, StackWaitOptions {
  readonly dryRun: boolean;
  /** Return without waiting for the services. */
  readonly detach: boolean;
  /** The managers roll the stack back if a service fails, or is not up within `timeoutMs`. */
  readonly atomic: boolean;
  readonly withRegistryAuth: boolean;
  /** Applies the plan only once the nodes have its new images. */
  readonly pullsAhead?: boolean;
  /** The digest of a plan that was shown earlier; any other plan is refused. */
  readonly digest?: string | undefined;
  /** Prints the diff instead of a line per object, and applies only the plan that was printed. */
  readonly showDiff?: boolean;
  /** Adds to the diff what the command changes after the deployment. It runs after `check`. */
  readonly amend?: (changes: StackChanges['changes']) => StackChanges['changes'];
  /** One line for the history. */
  readonly note?: string;
  /** Sees the plan that is about to be applied, and throws to refuse it. */
  readonly check?: (plan: StackChanges) => void;
  /** Sees what the command has written, before any wait. */
  readonly onWritten?: (writes: StackWrites) => void;
}

export const TIMEOUT = '10m';

/** The options of a deployment without flags, which leaves images as they are written. */
export const plainDeployOptions: DeployOptions = {
  prune: false,
  quiet: false,
  strict: false,
  dryRun: false,
  detach: true,
  atomic: false,
  timeoutMs: unwrap('timeout', parseDurationMs(TIMEOUT)),
  withRegistryAuth: false,
  withImages: (_api, services) => Promise.resolve(services),
};

export const PLAN_FLAG = [
  '--plan <digest>',
  'apply only the plan that "stack diff" showed with this digest',
] as const;
export const REGISTRY_AUTH = [
  '--with-registry-auth',
  'forward your registry credentials to the nodes',
] as const;

/** Adds the flags of every command that applies a stack, from files or from a revision. */
export function withApplyFlags(command: SwarmdCommand): SwarmdCommand {
  command
    .flag('-d, --detach', 'do not wait (default; --detach=false waits for all services)', true)
    .flag('--atomic', 'wait, and roll the whole stack back if a service fails or is not up in time')
    .flag('--dry-run', 'show what would be created, updated and removed; nothing is changed')
    .flag('-q, --quiet', 'suppress progress output')
    .flag('--strict', 'treat warnings about the files, and a rollback while waiting, as errors')
    .value('--timeout <duration>', 'how long to wait with --detach=false or --atomic', TIMEOUT)
    .flag(...REGISTRY_AUTH);
  return withConnectionFlags(command);
}

export function withResolveFlag(command: SwarmdCommand): SwarmdCommand {
  return command.oneOf(
    '--resolve-image <mode>',
    'pin image tags to digests: always (default), changed (only if the file names another image) or never',
    resolveModes,
  );
}

/** Adds the flags of every command that deploys files. */
export function withDeployFlags(command: SwarmdCommand): SwarmdCommand {
  return withApplyFlags(withResolveFlag(command));
}

interface DeployFlags {
  readonly detach?: boolean;
  readonly atomic?: boolean;
  readonly dryRun?: boolean;
  readonly prune?: boolean;
  readonly quiet?: boolean;
  readonly strict?: boolean;
  readonly withRegistryAuth?: boolean;
  readonly resolveImage?: ResolveMode;
  readonly timeout?: string;
  readonly monitor?: string;
  readonly plan?: string;
}

/** Reads those of the flags above, `--prune` and `--plan` that the command has. Throws UsageError. */
export function deployOptionsOf(cli: CliEnv, command: SwarmdCommand): DeployOptions {
  const flags = command.opts<DeployFlags>();
  // An unset variable in a script must not turn the check off.
  if (flags.plan === '')
    throw new UsageError('--plan needs the digest that "stack diff" printed', fullName(command));
  const withRegistryAuth = flags.withRegistryAuth === true;
  const atomic = flags.atomic === true;
  const waitsForAtomic = atomic && command.getOptionValueSource('detach') === 'default';
  return {
    prune: flags.prune === true,
    quiet: flags.quiet === true,
    strict: flags.strict === true,
    dryRun: flags.dryRun === true,
    detach: flags.detach === true && !waitsForAtomic,
    atomic,
    timeoutMs: unwrap('timeout', parseDurationMs(flags.timeout ?? TIMEOUT)),
    ...(flags.monitor !== undefined && { monitorMs: unwrap('monitor', parseDurationMs(flags.monitor)) }),
    withRegistryAuth,
    withImages: (api, services, existing) =>
      pinStack(
        {
          ...clusterOf(cli, api),
          registries: registriesOf(cli, command, api, { services, dryRun: flags.dryRun === true }),
        },
        flags.resolveImage ?? 'always',
        services,
        existing,
      ),
    digest: flags.plan,
  };
}
