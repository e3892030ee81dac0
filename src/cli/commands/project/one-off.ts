/** The life of a one-off on the client: it is created, awaited, used and removed, also after Ctrl-C. */
import { sleep } from '../../../base/clock.ts';
import { escapeValue } from '../../../base/control-characters.ts';
import {
  type ErrorCode,
  errorMessage,
  failedPrecondition,
  hasCode,
  SwarmdError,
} from '../../../base/errors.ts';
import { LEVEL_0_3 } from '../../../base/feature-level.ts';
import type { ServiceView } from '../../../model/api.ts';
import { STACK_LABEL, type Task } from '../../../model/objects.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { isOneOff, ONE_OFF_CLIENT_WAIT_MS } from '../../../model/stack/one-off.ts';
import { isStoppedBySwarmd } from '../../../model/status/task-codes.ts';
import { foundNoNode, hasEnded, isDesired, isLive } from '../../../model/task-state.ts';
import { withSignal } from '../../connection/host.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printError } from '../../output/format.ts';
import { registryAuthFor } from '../../registry-auth.ts';
import { POLL_MS } from '../../wait/poll.ts';
import { readDeployed } from './deployed.ts';
import { predatesProjects } from '../../../model/stack/project.ts';

/** The exit code of a shell's command after Ctrl-C. */
export const INTERRUPTED = 130;
/** Concurrent one-offs of one service. */
const ONE_OFFS_MAX = 99;
/** Leaves room for `-run-99` in the part of a name after its stack's. */
const STEM_LENGTH_MAX = 56;
const NO_NODE_WAIT_MS = 10_000;
/** For a last question to the managers, after the connection was lost. */
const FATE_WAIT_MS = 10_000;
const CUT_OFF: readonly ErrorCode[] = ['UNAVAILABLE', 'NO_LEADER', 'TIMEOUT', 'CANCELLED'];

/** Throws unless every node knows projects: an older one would start a one-off without its client. */
export async function requireProjectNodes(api: ApiConnection, what = 'this command'): Promise<void> {
  const old = (await api.call('node.list', {})).find(predatesProjects);
  if (old !== undefined)
    throw failedPrecondition(
      `${what} needs feature level ${LEVEL_0_3} on all nodes; upgrade ${escapeValue(old.description.hostname)}`,
    );
}

interface OneOffFlags {
  readonly withRegistryAuth?: boolean;
  /** The job's name in its project; by default a numbered one. */
  readonly name?: string;
  /** The job stays if `use` succeeds. */
  readonly stays?: boolean;
}

/** Calls `use` once the container exists and waits for its client. */
export async function withOneOff<T>(
  cli: CliEnv,
  api: ApiConnection,
  spec: ServiceSpec,
  flags: OneOffFlags,
  use: (task: Task) => Promise<T>,
): Promise<T> {
  if (flags.name !== undefined) await freeName(cli, api, spec.labels[STACK_LABEL] ?? '', flags.name);
  const service = await create(cli, api, spec, flags);
  let stays = false;
  let task: Task | undefined;
  try {
    task = await startingTask(cli, api, service);
    const result = await use(task);
    stays = flags.stays === true && !cli.interrupt.aborted;
    return result;
  } catch (error) {
    if (!(error instanceof SwarmdError) || !CUT_OFF.includes(error.code) || cli.interrupt.aborted)
      throw error;
    const message = `${error.message}\n${await fateOf(api, service, task)}`;
    throw new SwarmdError(error.code, message, { cause: error, details: error.details });
  } finally {
    if (!stays)
      await removeOneOff(cli, api, service).catch((error: unknown) =>
        printError(
          cli,
          `warning: ${service.spec.name} may still exist, until the cluster removes it: ${errorMessage(error)}`,
        ),
      );
  }
}

/** What is known of a one-off whose client was cut off. Without a `task`, no client has attached to start it. */
async function fateOf(api: ApiConnection, { spec, meta }: ServiceView, task?: Task): Promise<string> {
  if (task === undefined) return `${spec.name} has not started, and will not. You can run the command again`;
  const signal = AbortSignal.timeout(FATE_WAIT_MS);
  const last = await api.call('task.inspect', { ref: task.id }, { signal }).catch(() => task);
  const exitCode = last.status.container?.exitCode;
  const isOver = hasEnded(last) && !wasCutShort(last) && !isStoppedBySwarmd(last.status);
  // Earlier one-offs have had the same name.
  const logs = `swarmd service logs --since ${new Date(meta.createdAt).toISOString()} ${spec.name}`;
  return isOver && exitCode !== undefined
    ? `${spec.name} has ended with exit code ${exitCode}. To read all its output, run "${logs}"`
    : `${spec.name} may have done all, some or none of its work. swarmd stops a command that has lost its client, and does not run it again. ` +
        `Before you repeat the command, read its output with "${logs}"`;
}

/** Removes an earlier one-off of that name, if it has ended. */
async function freeName(cli: CliEnv, api: ApiConnection, stack: string, key: string): Promise<void> {
  const { all, tasks } = await readDeployed(api, stack);
  const earlier = all.find(({ spec }) => spec.name === `${stack}_${key}` && isOneOff(spec));
  if (earlier !== undefined && tasks.some((task) => task.serviceId === earlier.id && hasEnded(task)))
    await removeOneOff(cli, api, earlier);
}

/** Numbers are reused, because the records of volumes are kept by the names of services. */
async function create(
  cli: CliEnv,
  api: ApiConnection,
  spec: ServiceSpec,
  { withRegistryAuth = false, name: key }: OneOffFlags,
): Promise<ServiceView> {
  const auth = withRegistryAuth ? registryAuthFor(cli, spec.task.container.image) : {};
  const stem = spec.name.slice(0, `${spec.labels[STACK_LABEL] ?? ''}_`.length + STEM_LENGTH_MAX);
  for (let number = 1; ; number++) {
    cli.interrupt.throwIfAborted();
    // Ctrl-C must not lose the id of what was created.
    const signal = AbortSignal.timeout(ONE_OFF_CLIENT_WAIT_MS);
    const name = key !== undefined ? `${spec.labels[STACK_LABEL]}_${key}` : `${stem}-run-${number}`;
    try {
      return await api.call('service.create', { spec: { ...spec, name }, ...auth }, { signal });
    } catch (error) {
      if (!hasCode(error, 'ALREADY_EXISTS', 'CONFLICT') || key !== undefined || number === ONE_OFFS_MAX)
        throw error;
    }
  }
}

async function startingTask(cli: CliEnv, api: ApiConnection, { id, spec }: ServiceView): Promise<Task> {
  const failure = (reason: string): Error =>
    failedPrecondition(escapeValue(`${spec.name} cannot start: ${reason}`));
  let placeableAtMs = cli.clock.monotonicMs();
  let shown = '';
  for (;;) {
    const [tasks, { dependencyStatus }] = await Promise.all([
      api.call('task.list', { service: id, node: null, stack: null }),
      api.call('service.inspect', { ref: id }),
    ]);
    const task = tasks.find((one) => !isLive(one)) ?? tasks[0];
    const wait = dependencyStatus?.wait;
    if (wait?.state === 'failed') throw failure(wait.problem);
    if (task !== undefined && !isLive(task)) throw failure(task.status.error || 'its task was stopped');
    if (task?.status.state === 'starting') return task;
    if (task === undefined || !foundNoNode(task) || wait !== undefined)
      placeableAtMs = cli.clock.monotonicMs();
    else if (cli.clock.monotonicMs() - placeableAtMs > NO_NODE_WAIT_MS) throw failure(task.status.error);
    const note = wait?.message ?? task?.status.error ?? '';
    if (note !== '' && note !== shown) printError(cli, `${spec.name}: ${note}`);
    shown = note;
    await sleep(cli.clock, POLL_MS, cli.interrupt);
  }
}

/** The exit code of `run`. A command that the cluster stopped has not done its work, even if it exits with 0. */
export async function outcomeOf(
  cli: CliEnv,
  api: ApiConnection,
  ref: string,
  exitCode: number,
): Promise<number> {
  // The command's own code stands if the managers cannot say more.
  const task = await api.call('task.inspect', { ref }).catch(() => null);
  if (task === null || !wasCutShort(task)) return exitCode;
  printError(
    cli,
    `${task.serviceAnnotations.name} was stopped by the cluster, as in a drain or a removal; it is not run again`,
  );
  return exitCode || 1;
}

export function wasCutShort(task: Task): boolean {
  return hasEnded(task) ? task.status.state === 'shutdown' : !isDesired(task);
}

/** Starts the command and leaves it running. Only an attached client can start it, so it still runs at most once. */
export async function startDetached(cli: CliEnv, api: ApiConnection, { id: ref }: Task): Promise<void> {
  const channel = api.openChannel(
    { ref, purpose: { kind: 'attach', stdin: false } },
    { signal: cli.interrupt },
  );
  const ended = (async (): Promise<true> => {
    for await (const frame of channel) if (frame.kind === 'exit') break;
    return true;
  })();
  try {
    await Promise.race([ended, channel.write({ kind: 'detach' })]);
    while ((await Promise.race([ended, sleep(cli.clock, POLL_MS, cli.interrupt)])) !== true) {
      const task = await api.call('task.inspect', { ref });
      if (task.status.state === 'running') return;
    }
  } catch (error) {
    // With --rm, a short command's job may be gone already.
    if (!hasCode(error, 'NOT_FOUND')) throw error;
    await ended;
  } finally {
    channel.destroy();
  }
}

/** Waits until the command has ended, so that the next one does not meet it on its volumes. */
export async function removeOneOff(
  cli: CliEnv,
  interruptible: ApiConnection,
  { id, spec }: ServiceView,
): Promise<void> {
  const signal = AbortSignal.timeout(Math.ceil(spec.task.container.stopGraceMs) + ONE_OFF_CLIENT_WAIT_MS);
  const api = withSignal(interruptible, signal);
  await api.call('service.remove', { ref: id }).catch((error: unknown) => {
    if (!hasCode(error, 'NOT_FOUND')) throw error;
  });
  const query = { service: null, node: null, stack: spec.labels[STACK_LABEL] ?? null };
  while ((await api.call('task.list', query)).some((task) => task.serviceId === id && !hasEnded(task)))
    await sleep(cli.clock, POLL_MS, signal);
}
