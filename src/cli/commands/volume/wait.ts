/** Waits for an operation on volumes, and shows its progress and notes. */
import { sleep } from '../../../base/clock.ts';
import { escapeValue } from '../../../base/control-characters.ts';
import { errorMessage, failedPrecondition, SwarmdError } from '../../../base/errors.ts';
import { localVolumes } from '../../../model/placement/local-volumes.ts';
import { anonymousPrefix, parseAnonymous } from '../../../model/stack/project.ts';
import { conditionsOf, type TaskView } from '../../../model/status/conditions.ts';
import { isLive, keepsRunning } from '../../../model/task-state.ts';
import { hasEnded } from '../../../model/volumes/objects.ts';
import type { VolumeOperationView } from '../../../model/volumes/views.ts';
import { capitalized } from '../../../presentation/format.ts';
import { activityText, operationTitle, progressText } from '../../../presentation/volumes.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printError, printLine, printRaw, printWarnings } from '../../output/format.ts';
import { replicaKey } from '../../../model/slots/slot.ts';
import { POLL_MS, pollDelayMs } from '../../wait/poll.ts';
import { LongOutage, throughOutages } from '../../wait/outages.ts';

const START_MAX_MS = 30_000;

/** Prints each note once, and the progress: in place on a terminal, otherwise when the activity changes. */
function screenOf(cli: CliEnv): { show(operation: VolumeOperationView): void; clear(): void } {
  const { isTty, columns } = cli.terminal;
  const printed = new Set<string>();
  let activity = '';
  const clear = (): void => {
    if (isTty) printRaw(cli, '\r\u001B[2K');
  };
  const show = (operation: VolumeOperationView): void => {
    clear();
    for (const note of operation.notes) {
      if (!printed.has(note)) printLine(cli, escapeValue(note));
      printed.add(note);
    }
    if (hasEnded(operation)) return;
    const line = `  ${escapeValue(progressText(operation))}`;
    if (isTty) printRaw(cli, line.slice(0, Math.max(20, columns) - 1));
    else if (activityText(operation) !== activity) printLine(cli, line);
    activity = activityText(operation);
  };
  return { show, clear };
}

/** @param node the command's `--node`, which a cancellation needs too. */
export function continuationText(operation: VolumeOperationView, node?: string): string {
  const {
    stack,
    volumes: [name],
  } = operation;
  const [check, end] =
    stack === undefined
      ? [`volume inspect ${name}`, `volume cancel ${name}${node ? ` --node ${node}` : ''}`]
      : [`stack backups ${stack}`, `stack cancel ${stack}`];
  return `The ${operationTitle(operation)} continues in the background. To check: swarmd ${check}. To cancel it: swarmd ${end}`;
}

/** The tasks that mount the volumes, in the slots where none runs yet. */
async function startingTasks(api: ApiConnection, names: readonly string[]): Promise<TaskView[]> {
  const lists = await Promise.all(names.map((name) => api.call('volume.list', { name })));
  const ids = new Set(lists.flatMap(({ volumes }) => volumes).flatMap(({ serviceIds }) => serviceIds));
  const tasks = await Promise.all(
    Array.from(ids, (service) => api.call('task.list', { service, node: null, stack: null })),
  );
  const mounts = (task: TaskView): boolean =>
    localVolumes(task).some(({ name }) => names.includes(name)) ||
    names.some((name) => parseAnonymous(name)?.prefix === anonymousPrefix(task));
  const users = tasks.flat().filter((task) => isLive(task) && mounts(task));
  // A stalled update keeps a second task in the slot.
  const slots = Map.groupBy(users, replicaKey);
  return [...slots.values()].filter((own) => !own.some(keepsRunning)).flat();
}

/** Resolves to warnings. The operation has succeeded whether or not its tasks start. */
export async function waitForTasks(
  cli: CliEnv,
  api: ApiConnection,
  { id, kind, volumes }: VolumeOperationView,
  print = printLine,
): Promise<string[]> {
  const { clock } = cli;
  const startedAt = clock.monotonicMs();
  // A backup stops tasks only if `x-capture` says so.
  const isAwaited = ({ origin }: TaskView): boolean =>
    !['backup', 'copy', 'verify'].includes(kind) || (origin?.kind === 'volume' && origin.operationId === id);
  try {
    for (let isFirst = true; ; isFirst = false) {
      const tasks = (await startingTasks(api, volumes)).filter(isAwaited);
      const waiting = new Map(
        tasks.map((task) => [
          task.serviceAnnotations.name,
          conditionsOf(task)[0]?.message ?? task.status.state,
        ]),
      );
      const waitedMs = clock.monotonicMs() - startedAt;
      if (waiting.size === 0 || waitedMs > START_MAX_MS)
        return Array.from(
          waiting,
          ([name, why]) => `${name} does not run yet: ${why}; see "swarmd service ps ${name}"`,
        );
      if (isFirst) print(cli, escapeValue(`  waiting for ${[...waiting.keys()].join(', ')} to start`));
      await sleep(clock, POLL_MS, cli.interrupt);
    }
  } catch (error) {
    return cli.interrupt.aborted ? [] : [`cannot tell whether its tasks run: ${errorMessage(error)}`];
  }
}

/** Resolves to the operation once it is done, or to null after Ctrl-C. Throws if it fails. */
export async function waitForOperation(
  cli: CliEnv,
  connection: ApiConnection,
  started: VolumeOperationView,
  node?: string,
): Promise<VolumeOperationView | null> {
  const api = throughOutages(cli, connection);
  const { clock } = cli;
  const [screen, title, startedAt] = [screenOf(cli), operationTitle(started), clock.monotonicMs()];
  let operation = started;
  for (screen.show(operation); !hasEnded(operation); screen.show(operation)) {
    try {
      await sleep(clock, pollDelayMs(clock.monotonicMs() - startedAt, 0), cli.interrupt);
      operation = await api.call('volume.operation', { ref: started.id });
    } catch (error) {
      screen.clear();
      if (cli.interrupt.aborted) {
        printError(cli, continuationText(operation, node));
        return null;
      }
      if (!(error instanceof LongOutage)) throw error;
      throw new SwarmdError('OUTCOME_UNKNOWN', `${error.reason}. ${continuationText(operation, node)}`);
    }
  }
  if (operation.phase === 'failed') throw failedPrecondition(`the ${title} failed: ${operation.error}`);
  if (operation.stack === undefined) printWarnings(cli, await waitForTasks(cli, api, operation));
  printLine(cli, escapeValue(`${capitalized(title)} is done`));
  return operation;
}
