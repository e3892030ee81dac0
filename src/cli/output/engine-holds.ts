/** Tells a user who waits for tasks to stop that an engine which does not respond is in the way. */
import { escapeValue } from '../../base/control-characters.ts';
import type { ClusterNode, Task } from '../../model/objects.ts';
import { lacksRuntime } from '../../model/slots/slot-state.ts';
import { holdsPlace } from '../../model/task-state.ts';
import type { CliEnv } from '../context.ts';
import { printError } from './format.ts';

/** One message for each node that cannot stop its tasks among `tasks`. */
export function engineHolds(nodes: readonly ClusterNode[], tasks: readonly Task[]): string[] {
  const byNode = Map.groupBy(tasks.filter(holdsPlace), ({ nodeId }) => nodeId);
  return nodes
    .filter(
      (node) => node.status.state !== 'down' && byNode.get(node.id)?.some((task) => lacksRuntime(node, task)),
    )
    .map(
      ({ description }) =>
        `the tasks on ${description.hostname} cannot be stopped while its engine does not respond; restart that engine`,
    );
}

/** For a loop that polls: returns a function that prints the messages which it has not printed before. */
export function oncePrinter(cli: CliEnv): (messages: readonly string[]) => void {
  const printed = new Set<string>();
  return (messages) => {
    for (const message of messages) {
      if (!printed.has(message)) printError(cli, escapeValue(message));
      printed.add(message);
    }
  };
}
