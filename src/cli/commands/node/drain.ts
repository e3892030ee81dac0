/** Tells which budgets, volumes or lost engine hold the drain of a node, and waits for its end. */
import { sleep } from '../../../base/clock.ts';
import type { NodeView } from '../../../model/api.ts';
import { drainHoldsOf, type TaskView } from '../../../model/status/conditions.ts';
import { isTerminalState, isDesired } from '../../../model/task-state.ts';
import { KEPT_DATA_NOTE } from '../../../model/volumes/kept.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { engineHolds, oncePrinter } from '../../output/engine-holds.ts';
import { failedPrecondition } from '../../../base/errors.ts';
import type { DrainedGroup } from '../../../model/api/views.ts';
import { escapeValue } from '../../../base/control-characters.ts';
import { capitalized } from '../../../presentation/format.ts';
import { operationTitle } from '../../../presentation/volumes.ts';
import { printError, printWarnings } from '../../output/format.ts';
import { waitForTasks } from '../volume/wait.ts';
import { throughOutages } from '../../wait/outages.ts';

const POLL_MS = 500;

/** The tasks that have yet to leave a drained node. None if it is not drained, or down. */
async function tasksLeft(api: ApiConnection, node: NodeView): Promise<readonly TaskView[]> {
  if (node.spec.availability !== 'drain' || node.status.state === 'down') return [];
  const params = { service: null, node: node.id, stack: null };
  const tasks = await api.call('task.list', params);
  return tasks.filter(({ status }) => !isTerminalState(status.state));
}

/** One message for each budget that holds the node's drain, and one if its engine does. */
export async function drainHolds(api: ApiConnection, node: NodeView): Promise<string[]> {
  const tasks = await tasksLeft(api, node);
  return [...drainHoldsOf(tasks), ...engineHolds([node], tasks)];
}

function groupText(group: DrainedGroup): string {
  const subject = `volume ${group.names.join(', ')}`;
  return group.state === 'stuck'
    ? `warning: ${subject} cannot move: ${group.reason}`
    : `${subject} will move`;
}

/** Ends as `volume move` does: waits for the volume's tasks, and says where it went. */
async function reportMove(
  cli: CliEnv,
  api: ApiConnection,
  name: string,
  { description }: NodeView,
): Promise<void> {
  const { volumes } = await api.call('volume.list', { name });
  const [move] = volumes
    .flatMap(({ managed = [] }) => managed.flatMap(({ operations }) => operations))
    .filter(({ kind, from }) => kind === 'move' && from === description.hostname)
    .sort((a, b) => b.phaseSince - a.phaseSince);
  if (move?.phase !== 'done') return;
  printWarnings(cli, await waitForTasks(cli, api, move, printError));
  printError(cli, escapeValue(`${capitalized(operationTitle(move))} is done`));
}

/**
 * Prints what holds the drain. With `waits`, it goes on until no task is left or the drain is called off, and fails
 * if volumes stay behind.
 */
export async function followDrain(
  cli: CliEnv,
  connection: ApiConnection,
  drained: NodeView,
  waits: boolean,
): Promise<void> {
  const api = throughOutages(cli, connection);
  const printOnce = oncePrinter(cli);
  // The volumes of a group move in one operation, so the first stands for all.
  const moving = new Set<string>();
  for (let node = drained; ;) {
    const tasks = await tasksLeft(api, node);
    const hint = `The drain continues once more tasks are ready. To drain now and risk downtime: swarmd node update --availability drain --force ${node.description.hostname}`;
    const holds = drainHoldsOf(tasks);
    const { volumesLeft: groups = [] } = node;
    const lines = [
      ...holds,
      ...(holds.length === 0 ? [] : [hint]),
      ...engineHolds([node], tasks),
      ...groups.map(groupText),
    ];
    if (groups.some(({ state }) => state !== 'stuck')) lines.push(KEPT_DATA_NOTE);
    printOnce(lines);
    if (!waits) return;
    for (const name of groups.flatMap(({ names }) => names.slice(0, 1))) moving.add(name);
    if (tasks.length + groups.length === 0) {
      if (node.spec.availability === 'drain')
        await Promise.all(Array.from(moving, (name) => reportMove(cli, api, name, node)));
      return;
    }
    if (groups.length > 0 && groups.every(({ state }) => state === 'stuck') && tasks.every(isDesired))
      throw failedPrecondition(
        `node ${node.description.hostname} still has ${groups.flatMap(({ names }) => names).join(', ')}, and the tasks that would move with them stay there; remove the cause and repeat this command`,
      );
    await sleep(cli.clock, POLL_MS, cli.interrupt);
    node = await api.call('node.inspect', { ref: node.id });
  }
}
