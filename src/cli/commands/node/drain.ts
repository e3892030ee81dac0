/** Tells which disruption budgets hold the drain of a node, and waits for its end. */
import { sleep } from '../../../base/clock.ts';
import { escapeValue } from '../../../base/control-characters.ts';
import type { NodeView } from '../../../model/api.ts';
import { drainHoldsOf, type TaskView } from '../../../model/status/conditions.ts';
import { isTerminalState } from '../../../model/task-state.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printError } from '../../output/format.ts';

const POLL_MS = 500;

/** The tasks that have yet to leave a drained node. None if it is not drained, or down. */
async function tasksLeft(api: ApiConnection, node: NodeView): Promise<readonly TaskView[]> {
  if (node.spec.availability !== 'drain' || node.status.state === 'down') return [];
  const params = { service: null, node: node.id, stack: null };
  const tasks = await api.call('task.list', params);
  return tasks.filter(({ status }) => !isTerminalState(status.state));
}

/** One message for each budget that holds the node's drain. */
export async function drainHolds(api: ApiConnection, node: NodeView): Promise<string[]> {
  return drainHoldsOf(await tasksLeft(api, node));
}

/** Prints what holds the drain. With `waits`, it goes on until no task is left or the drain is called off. */
export async function followDrain(
  cli: CliEnv,
  api: ApiConnection,
  drained: NodeView,
  waits: boolean,
): Promise<void> {
  const printed = new Set<string>();
  for (let node = drained; ; ) {
    const tasks = await tasksLeft(api, node);
    const hint = `To ignore budgets: swarmd node update --availability drain --force ${node.description.hostname}`;
    const holds = drainHoldsOf(tasks);
    for (const line of holds.length === 0 ? [] : [...holds, hint]) {
      if (!printed.has(line)) printError(cli, escapeValue(line));
      printed.add(line);
    }
    if (!waits || tasks.length === 0) return;
    await sleep(cli.clock, POLL_MS, cli.interrupt);
    node = await api.call('node.inspect', { ref: node.id });
  }
}
