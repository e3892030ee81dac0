/** The flags that make `up` stay attached, and the services that they select. */
import { Option } from 'commander';
import { withPrerequisites } from '../../../../model/stack/dependencies.ts';
import { hasDefaultRestart, mayBeOneShot } from '../../../../model/workload/one-shot.ts';
import type { StackPlan } from '../../../../stacks/compose/load-stack.ts';
import { fullName, type SwarmdCommand, UsageError } from '../../../command.ts';
import { keyOf } from '../deployed.ts';
import { nameOf } from '../../../../projects/find.ts';
import type { Selection } from '../../../../projects/load.ts';
import type { ApiConnection } from '../../../context.ts';

interface AttachFlags {
  readonly attach: readonly string[];
  readonly noAttach?: readonly string[];
  readonly attachDependencies?: boolean;
  readonly abortOnContainerExit?: boolean;
  readonly abortOnContainerFailure?: boolean;
  readonly exitCodeFrom?: string;
  readonly timestamps?: boolean;
  readonly logPrefix: boolean;
  readonly deps: boolean;
  readonly t?: string;
}

/** What an attached `up` does. Services have their full names. */
export interface Attachment {
  readonly stack: string;
  /** The services whose output is shown, whose exits count, and that are stopped at the end. */
  readonly shown: readonly string[];
  readonly watched: readonly string[];
  readonly stopped: readonly string[];
  readonly abortsOn: 'exit' | 'failure' | null;
  readonly exitCodeFrom: string | null;
  readonly stopTimeout: string | undefined;
  readonly timestamps: boolean;
  readonly hasPrefix: boolean;
}

export function withAttachFlags(command: SwarmdCommand): SwarmdCommand {
  const without = new Option(
    '--no-attach <service>',
    'while attached, do not show the output of this service',
  );
  // It is a list of its own, not the negation of --attach.
  without.negate = false;
  return command
    .list('--attach <service>', 'stay attached, and show the output of this service only')
    .flag('--attach-dependencies', 'stay attached, and also show the output of dependencies')
    .flag('--abort-on-container-exit', 'stay attached, and stop the services when a container exits')
    .flag('--abort-on-container-failure', 'stay attached, and stop the services when a container fails')
    .value('--exit-code-from <service>', "--abort-on-container-exit, and return this service's exit code")
    .addOption(without.argParser((key, keys?: string[]) => [...(keys ?? []), key]))
    .flag('--no-log-prefix', 'while attached, show the lines only')
    .flag('--timestamps', 'while attached, show the time of each line');
}

/** `--no-attach` alone does not attach. */
export function attaches(command: SwarmdCommand): boolean {
  const flags = command.opts<Partial<AttachFlags>>();
  return (
    (flags.exitCodeFrom ?? flags.attach?.[0]) !== undefined ||
    [flags.attachDependencies, flags.abortOnContainerExit, flags.abortOnContainerFailure].includes(true)
  );
}

/** Throws for flags that contradict each other, and for unknown services. */
export async function attachmentOf(
  command: SwarmdCommand,
  { plan, names, input }: Selection,
): Promise<Attachment> {
  const flags = command.opts<AttachFlags>();
  const usage = (message: string): Error => new UsageError(message, fullName(command), 1);
  const abortsOnExit = flags.abortOnContainerExit === true || flags.exitCodeFrom !== undefined;
  const abortsOn = flags.abortOnContainerFailure === true ? 'failure' : abortsOnExit ? 'exit' : null;
  if (abortsOn === 'failure' && flags.abortOnContainerExit === true)
    throw usage('--abort-on-container-failure cannot be combined with --abort-on-container-exit');
  for (const [flag, key, value] of [
    ['--detach', 'detach', true],
    ['--wait', 'wait', true],
    ['--atomic', 'atomic', true],
    ['--no-start', 'start', false],
  ] as const)
    if (command.getOptionValueSource(key) === 'cli' && command.getOptionValue(key) === value)
      throw usage(`${flag} cannot be combined with --attach, --exit-code-from or --abort-on-container-*`);
  const started = flags.deps ? withPrerequisites(plan.services, names) : names;
  const startedName = (key: string): string => {
    const name = nameOf(
      plan.name,
      [...plan.services.map((spec) => spec.name), ...plan.disabledServices],
      key,
    );
    if (started.includes(name)) return name;
    throw usage(`cannot attach to ${key}, which this command does not start`);
  };
  const { unattachedServices } = await import('../../../../stacks/compose/render.ts');
  const hidden = [
    ...(flags.noAttach ?? []),
    ...(flags.attach.length > 0 || plan.manifests
      ? []
      : unattachedServices(
          input,
          started.map((name) => keyOf(plan.name, name)),
        )),
  ];
  const chosen =
    flags.attach.length > 0 ? flags.attach.map(startedName) : flags.attachDependencies ? started : names;
  const shown = chosen.filter((name) => !hidden.includes(keyOf(plan.name, name)));
  const exitCodeFrom = flags.exitCodeFrom === undefined ? null : startedName(flags.exitCodeFrom);
  const watched = command.args.length > 0 || shown.length === 0 ? names : shown;
  const source = exitCodeFrom === null ? [] : [exitCodeFrom];
  return {
    stack: plan.name,
    shown,
    watched: [...watched, ...source],
    stopped: [...names, ...source],
    abortsOn,
    exitCodeFrom,
    stopTimeout: flags.t,
    timestamps: flags.timestamps === true,
    hasPrefix: flags.logPrefix,
  };
}

/**
 * A test that fails must not run again before it is stopped, even if it has a port and so looks like a server.
 * A deployed service keeps its policy, because a change would replace its container and what `cp` has put there.
 */
export async function withSingleRun(
  api: ApiConnection,
  plan: StackPlan,
  attachment: Attachment | null,
): Promise<StackPlan> {
  const name = attachment?.exitCodeFrom ?? null;
  if (name === null) return plan;
  const deployed = await api.call('service.list', { stack: plan.name });
  if (deployed.some(({ spec }) => spec.name === name && hasDefaultRestart(spec))) return plan;
  const services = plan.services.map((spec) =>
    spec.name === name && hasDefaultRestart(spec) && !mayBeOneShot(spec)
      ? { ...spec, task: { ...spec.task, restart: { ...spec.task.restart, condition: 'none' as const } } }
      : spec,
  );
  return { ...plan, services };
}
