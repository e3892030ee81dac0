/** `service update`, `service promote`, `service rollback` and `service scale`. */
import { SwarmdError } from '../../../base/errors.ts';
import { warnOfSelection } from '../../output/selector.ts';
import { type Service, STACK_LABEL } from '../../../model/objects.ts';
import { pinsDigest } from '../../../model/workload/pull-policy.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { UsageError, fullName, type Run, type SwarmdCommand } from '../../command.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { FlagReader } from '../../flags/values.ts';
import { printForecast } from '../../output/forecast.ts';
import { withApi, withConnectionFlags } from '../../connection/host.ts';
import { retryOnConflict, requireSameSpec } from '../../../presentation/conflict-retry.ts';
import { fetchIds, forEachRef } from '../../connection/lookup.ts';
import { printLine, printWarnings, clusterOf } from '../../output/format.ts';
import { reportRoutes } from '../../output/routes.ts';
import { type ResolvedImage, resolveImage } from '../../image-digest.ts';
import { withImage } from '../../../projects/images.ts';
import { warnOfRootProcesses, warnOfLocalVolumes } from '../../../projects/spec-warnings.ts';
import { registryAuthFor } from '../../registry-auth.ts';
import { changeSpec } from '../../flags/service-change.ts';
import { addServiceFlags } from '../../flags/service.ts';
import { reportOutcome } from '../../wait/outcome.ts';
import { afterChange, waitForService } from '../../wait/service.ts';
import { findService, inspectService } from './list.ts';
import { withCompletions } from '../../../model/workload/jobs.ts';
import { sharedBundles } from '../../../model/stack/sent-files.ts';
import { reportTaskWarnings } from '../stack/task-warnings.ts';

/** A service before and after a command's write. */
interface Change {
  readonly before: Service;
  readonly written: Service;
}

export function registerServiceUpdate(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('update', 'change a service; its tasks are replaced step by step')
    .argument('<service>', 'name or id')
    .value('--image <image>', 'image to run')
    .value('--args <command>', 'arguments of the command')
    .value('--runtime <runtime>', "one of the engine's runtimes, such as nvidia; docker for its default")
    .flag('--force', 'replace the tasks even if nothing changed')
    .flag('--rollback', 'go back to the previous spec');
  addServiceFlags(command, 'update');
  withConnectionFlags(command);
  command.run(run, (args, self) => update(run.cli, self, args[0] ?? ''));
}

async function update(cli: CliEnv, command: SwarmdCommand, ref: string): Promise<number> {
  const flags = new FlagReader(command.opts());
  const timeoutMs = flags.durationMs('timeout') ?? null;
  if (flags.bool('rollback') === true && flags.bool('dry-run') === true) {
    throw new UsageError('--dry-run cannot be used with --rollback', fullName(command));
  }
  if (flags.bool('rollback') === true) {
    for (const name of ignoredByRollback(command))
      printWarnings(cli, [`--${name} is ignored with --rollback`]);
    return rollback(cli, command, ref);
  }
  return withApi(command, cli, async (api) => {
    const isForecast = flags.bool('dry-run') === true;
    const ids = await fetchIds(api, isForecast ? [] : flags.list('network-add'));
    const changed = async (): Promise<{ service: Service; spec: ServiceSpec }> => {
      const service = await findService(cli, api, ref);
      const environment = (name: string): string | undefined => cli.env[name];
      return { service, spec: changeSpec({ flags, spec: service.spec, environment, ids }) };
    };
    if (isForecast) {
      const { service, spec } = await changed();
      const forecast = await api.call('service.forecast', { service: service.id, spec });
      printWarnings(cli, flags.warnings);
      printForecast(cli, forecast, undefined);
      return 0;
    }
    let resolved: ResolvedImage | undefined;
    const change = await retryOnConflict(async () => {
      const { service: latest, spec } = await changed();
      const { image, pullPolicy } = spec.task.container;
      const credentials = flags.bool('with-registry-auth') === true ? registryAuthFor(cli, image) : {};
      if (flags.has('image') && flags.bool('resolve-image') !== false && pinsDigest(pullPolicy))
        resolved ??= await resolveImage(
          cli,
          command,
          api,
          image,
          credentials.registryAuth,
          spec.labels[STACK_LABEL],
        );
      const named = flags.has('image') ? withImage(spec, resolved ?? { image }, latest.spec) : spec;
      const params = { ref: latest.id, version: latest.meta.version, spec: named, ...credentials };
      const updated = await api.call('service.update', params);
      printWarnings(cli, flags.warnings);
      printWarnings(cli, updated.warnings);
      warnOfSelection(cli, updated);
      if (flags.has('user')) await warnOfRootProcesses(clusterOf(cli, api), [spec]);
      await warnOfLocalVolumes(clusterOf(cli, api), 'flag', [named], [latest]);
      return { before: latest, written: updated };
    });
    printLine(cli, ref);
    const exitCode = await waitUnlessDetached(cli, api, change, { ref, flags, timeoutMs });
    if (flags.has('route-add') || flags.has('route-update'))
      await reportRoutes(cli, api, { service: change.written.id }, flags.bool('quiet') === true);
    return exitCode;
  });
}

/** The given flags that `service rollback` does not have. */
function ignoredByRollback(command: SwarmdCommand): string[] {
  const used = command.parent?.commands.find((one) => one.name() === 'rollback')?.options ?? [];
  return command.options
    .filter((option) => !option.hidden && command.getOptionValueSource(option.attributeName()) === 'cli')
    .map((option) => option.name())
    .filter((name) => name !== 'rollback' && !used.some((option) => option.name() === name));
}

async function waitUnlessDetached(
  cli: CliEnv,
  api: ApiConnection,
  { before, written }: Change,
  { ref, flags, timeoutMs }: { ref: string; flags: FlagReader; timeoutMs: number | null },
): Promise<number> {
  if (flags.bool('detach') === true) return 0;
  const strict = flags.bool('strict') === true;
  const isRun = flags.bool('force') === true;
  const quiet = flags.bool('quiet') === true;
  const wait = { quiet, watchMaxMs: Infinity, timeoutMs, isRun, ...afterChange(before, written) };
  const outcome = await waitForService(cli, api, written, wait);
  return reportOutcome(cli, outcome, strict, ref);
}

export function registerServiceRollback(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('rollback', 'go back to the previous spec of a service')
    .argument('<service>', 'name or id')
    .flag('-d, --detach', 'do not wait')
    .flag('-q, --quiet', 'no progress')
    .value('--timeout <duration>', 'maximum time to wait');
  withConnectionFlags(command);
  command.run(run, (args, self) => rollback(run.cli, self, args[0] ?? ''));
}

async function rollback(cli: CliEnv, command: SwarmdCommand, ref: string): Promise<number> {
  const flags = new FlagReader(command.opts());
  const timeoutMs = flags.durationMs('timeout') ?? null;
  return withApi(command, cli, async (api) => {
    const service = await findService(cli, api, ref);
    const written = await retryOnConflict(async () => {
      const { specVersion, meta } = await inspectService(api, service.id);
      requireSameSpec(ref, service, { specVersion }, 'inspect it, then roll it back');
      return await api.call('service.rollback', { ref: service.id, version: meta.version });
    });
    printWarnings(cli, written.warnings);
    printLine(cli, ref);
    const quiet = flags.bool('quiet') === true;
    const { isSuperseded } = afterChange(service, written);
    const wait = { quiet, watchMaxMs: Infinity, timeoutMs, isRollback: true, isSuperseded };
    const outcome = flags.bool('detach') === true ? null : await waitForService(cli, api, service, wait);
    const { name, labels, task } = service.spec;
    const stack = labels[STACK_LABEL];
    if (stack !== undefined && sharedBundles(task).size > 0)
      await reportTaskWarnings(
        cli,
        api,
        { stack, services: [name] },
        new Set(outcome === null ? [name] : []),
      );
    return outcome === null ? 0 : reportOutcome(cli, outcome, false, ref);
  });
}

export function registerServicePromote(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('promote', 'accept the canaries of a service, and finish its update')
    .argument('<service>', 'name or id')
    .flag('-d, --detach', 'do not wait')
    .flag('-q, --quiet', 'no progress')
    .flag('--strict', 'exit with 1 if the rest of the update is rolled back')
    .value('--timeout <duration>', 'maximum time to wait');
  withConnectionFlags(command);
  command.run(run, (args, self) => promote(run.cli, self, args[0] ?? ''));
}

async function promote(cli: CliEnv, command: SwarmdCommand, ref: string): Promise<number> {
  const flags = new FlagReader(command.opts());
  const timeoutMs = flags.durationMs('timeout') ?? null;
  return withApi(command, cli, async (api) => {
    const service = await findService(cli, api, ref);
    const written = await retryOnConflict(async () => {
      const { specVersion, meta } = await inspectService(api, service.id);
      requireSameSpec(ref, service, { specVersion }, 'inspect it, then promote it');
      return await api.call('service.promote', { ref: service.id, version: meta.version });
    });
    printLine(cli, ref);
    return waitUnlessDetached(cli, api, { before: service, written }, { ref, flags, timeoutMs });
  });
}

export function registerServiceScale(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('scale', 'set the number of tasks: swarmd service scale web=5 api=2')
    .argument('<service=replicas...>', 'services and their replicas')
    .flag('-d, --detach', 'do not wait')
    .flag('-q, --quiet', 'no progress')
    .value('--timeout <duration>', 'maximum time to wait for each service')
    .flag('--dry-run', 'show where the tasks would go, for each service separately; nothing is changed');
  withConnectionFlags(command);
  command.run(run, (args, self) => scale(run.cli, self, args));
}

function parseScale(
  command: SwarmdCommand,
  text: string,
): { readonly ref: string; readonly replicas: number } {
  const match = /^(.+)=([0-9]{1,9})$/.exec(text);
  if (match === null)
    throw new UsageError(
      `invalid argument "${text}": must be SERVICE=REPLICAS, such as web=3`,
      fullName(command),
      1,
    );
  return { ref: match[1] ?? '', replicas: Number(match[2]) };
}

interface ScaleFlags {
  readonly detach?: boolean;
  readonly dryRun?: boolean;
  readonly quiet?: boolean;
}

async function scale(cli: CliEnv, command: SwarmdCommand, args: readonly string[]): Promise<number> {
  const wanted = new Map(
    args.map((text) => parseScale(command, text)).map((entry) => [entry.ref, entry.replicas]),
  );
  const { detach, dryRun, quiet = false } = command.opts<ScaleFlags>();
  const timeoutMs = new FlagReader(command.opts()).durationMs('timeout') ?? null;
  return withApi(command, cli, async (api) => {
    const scaled: Change[] = [];
    let exitCode = await forEachRef(cli, [...wanted.keys()], async (ref) => {
      const replicas = wanted.get(ref) ?? 0;
      try {
        scaled.push(await retryOnConflict(() => scaleOne(cli, api, ref, replicas, dryRun === true)));
      } catch (error) {
        throw asTyped(error, `${ref}=${replicas}`);
      }
    });
    if (detach === true || dryRun === true) return exitCode;
    for (const { before, written } of scaled) {
      const wait = { quiet, watchMaxMs: Infinity, timeoutMs, ...afterChange(before, written) };
      const outcome = await waitForService(cli, api, written, wait);
      exitCode = Math.max(exitCode, reportOutcome(cli, outcome, false, written.spec.name));
      if (outcome.kind === 'interrupted') break;
    }
    return exitCode;
  });
}

/** Replaces the spec field's name in a validation error with the argument that the user typed. */
function asTyped(error: unknown, typed: string): unknown {
  if (!(error instanceof SwarmdError)) return error;
  const { code, message, details, cause } = error;
  return new SwarmdError(
    code,
    message.replace(/^mode(?:\.\w+)?: /, () => `${typed}: `),
    { details, cause },
  );
}

async function scaleOne(
  cli: CliEnv,
  api: ApiConnection,
  ref: string,
  replicas: number,
  dryRun: boolean,
): Promise<Change> {
  const service = await findService(cli, api, ref);
  const { mode } = service.spec;
  if (mode.kind !== 'replicated' && mode.kind !== 'replicated-job') {
    throw new SwarmdError(
      'FAILED_PRECONDITION',
      `scale can only be used with replicated or replicated-job mode; service ${ref} is of mode ${mode.kind}: it runs one task on each node and cannot be scaled`,
    );
  }
  const changed = mode.kind === 'replicated' ? { ...mode, replicas } : withCompletions(mode, replicas);
  const spec = { ...service.spec, mode: changed };
  if (dryRun) {
    printLine(cli, `${ref} scaled to ${replicas} would mean:`);
    printForecast(cli, await api.call('service.forecast', { service: service.id, spec }), undefined);
    return { before: service, written: service };
  }
  const scaled = await api.call('service.update', { ref: service.id, version: service.meta.version, spec });
  printWarnings(cli, scaled.warnings);
  printLine(cli, `${ref} scaled to ${replicas}`);
  return { before: service, written: scaled };
}
