/** Ports whose number on the node is known before the task is created, so that its variables can name them. */
import type { PortMapping, Task } from '../objects.ts';
import { containersOf } from '../pod.ts';
import type { PortConfig, PortProtocol } from '../spec.ts';
import { usesStartFacts } from '../task-template.ts';

/** Whether the value of some variable has a placeholder that matches `pattern`. */
export function hasPlaceholder({ spec }: Pick<Task, 'spec'>, pattern: RegExp): boolean {
  return containersOf(spec).some(({ env }) =>
    env.some((entry) => {
      const value = entry.slice(entry.indexOf('=') + 1);
      return pattern.test(value) && usesStartFacts(value);
    }),
  );
}

/** The task's host-mode ports that are settled before it is created. Its runtime numbers the others when it starts. */
export function earlyPorts(task: Task): readonly PortConfig[] {
  const onHost = task.endpointPorts.filter(({ publishMode }) => publishMode === 'host');
  if (onHost.length === 0 || hasPlaceholder(task, /\bport\b/)) return onHost;
  return onHost.filter(({ dynamic }) => dynamic === true);
}

/** Whether two ports, or their mappings, are for the same port of the task. */
export function hasSameTarget(
  a: Pick<PortMapping, 'protocol' | 'targetPort'>,
  b: Pick<PortMapping, 'protocol' | 'targetPort'>,
): boolean {
  return a.protocol === b.protocol && a.targetPort === b.targetPort;
}

/** The port at which a task listens for a target port: its node's, if that port is dynamic. */
export function ownPortOf(
  { endpointPorts }: Pick<Task, 'endpointPorts'>,
  mappings: readonly PortMapping[],
  protocol: PortProtocol,
  targetPort: number,
): number {
  const isIt = (port: PortMapping | PortConfig): boolean => hasSameTarget(port, { protocol, targetPort });
  if (!endpointPorts.some((port) => port.dynamic === true && isIt(port))) return targetPort;
  return mappings.find(isIt)?.hostPort ?? targetPort;
}
