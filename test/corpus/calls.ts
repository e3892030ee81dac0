/** Calls a unit's names and ports from inside a task, and compares who responds with what the files promise. */
import assert from 'node:assert/strict';
import type { Task } from '../../src/model/objects.ts';
import { namesFor, tasksOf } from '../support/corpus/deploy.ts';
import type { Destination, Expected, Workload } from '../support/corpus/expected.ts';
import { BUSYBOX, REPLICAS_MAX } from './stand-ins.ts';

export interface Call {
  readonly name: string;
  readonly fullName: string;
  readonly port: number;
  /** The tasks behind the name, also those at other ports and those that a policy closes. */
  readonly tasks: number;
  /** The sorted responses. */
  readonly responses: readonly string[];
}

/** The calls that `from` can make. */
export function callsOf(expected: Expected, from: Workload, stack: string, tasks: readonly Task[]): Call[] {
  const exists = ({ targets }: Destination): boolean => (targets[0]?.ordinal ?? 0) < REPLICAS_MAX;
  return expected.destinations
    .filter((destination) => destination.protocol === 'tcp' && exists(destination))
    .flatMap((destination) => {
      const own = tasksOf(tasks, stack, from)[0];
      const listeners = destination.targets.flatMap((target) =>
        tasksOf(tasks, stack, target).map((task) => ({
          task,
          port: typeof target.port === 'number' ? target.port : portIn(task, target.port),
          isOpen: task === own || (expected.allows?.(from.key, target, 'tcp') ?? true),
        })),
      );
      const groups =
        destination.port === null
          ? Map.groupBy(listeners, ({ port }) => port)
          : [[destination.port, listeners] as const];
      return [...groups].flatMap(([port, group]) => {
        const responses = group
          .filter(({ isOpen }) => isOpen)
          .map((one) => `${one.task.serviceAnnotations.name}/${one.task.id}:${one.port}`)
          .sort();
        const [fullName = ''] = destination.names;
        return namesFor(destination, from).map((name) => ({
          name,
          fullName,
          port,
          tasks: listeners.length,
          responses,
        }));
      });
    });
}

/** The port that the node chose for a variable such as `PORT0`. */
function portIn({ spec, status }: Task, variable: string): number {
  const entry = spec.container.env.find((one) => one.startsWith(`${variable}=`)) ?? '';
  const target = Number(/\{\{port (\d+)/.exec(entry)?.[1]);
  return (
    status.ports?.find(({ targetPort }) => targetPort === target)?.hostPort ?? assert.fail(`no ${variable}`)
  );
}

/**
 * A shell script that prints `INDEX RESPONSE` lines. Connections to a virtual IP take turns, so one for each task reaches
 * all. The resolver sorts the addresses of a name that has several, so each of those is called too.
 */
export function scriptOf(calls: readonly Call[]): string {
  const lines = calls.map(({ name, fullName, port, tasks, responses }, index) => {
    const listed = tasks > 1 ? ` $(addresses ${fullName})` : '';
    const hosts = `${` ${name}`.repeat(Math.max(1, tasks))}${listed}`;
    // Calls that a policy drops only end by their timeout.
    return responses.length === 0 ? `ask ${index} 3 ${port}${hosts} &` : `ask ${index} 10 ${port}${hosts}`;
  });
  return [
    `addresses() { ${BUSYBOX} nslookup -type=a $1. | ${BUSYBOX} sed -n 's/^Address: \\([0-9.]*\\)$/\\1/p'; }`,
    `ask() { i=$1 w=$2 p=$3; shift 3; for h; do echo "$i $(${BUSYBOX} nc -w $w $h $p </dev/null)"; done; }`,
    ...lines,
    'wait',
  ].join('\n');
}

/** Describes each call whose responses in `output` are not the promised ones. */
export function wrongCalls(calls: readonly Call[], output: string): string[] {
  const lines = output.split('\n').map((line) => line.split(' '));
  return calls.flatMap(({ name, port, responses }, index) => {
    const got = new Set(
      lines.flatMap(([own, response]) => (own === String(index) && response ? response : [])),
    );
    const actual = [...got].sort().join();
    return actual === responses.join()
      ? []
      : `${name}:${port} reached [${actual}], not [${responses.join()}]`;
  });
}
