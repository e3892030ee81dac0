/** Removes the values of variables from secrets and configs from what a node logs and stores of its tasks. */
import { Buffer } from 'node:buffer';
import type { TaskId } from '../../../model/ids.ts';
import { hiddenValuesOf } from '../../../model/access/masks.ts';
import { volumeProviders } from '../../../model/placement/sharing.ts';
import { containersOf } from '../../../model/pod.ts';
import type { TaskSpec } from '../../../model/spec.ts';
import { indexValues, MASK, withoutValues } from '../../../model/access/value-search.ts';
import type { AssignmentTables } from '../assignments.ts';
import type { Observation, WorkerEvent, WorkerState } from '../local-task.ts';
import { mapMessages } from '../../../model/status/termination-messages.ts';

function concealedText(
  text: string,
  spec: TaskSpec | undefined,
  tables: Pick<AssignmentTables, 'secret' | 'config'>,
  more: readonly string[] = [],
): string {
  const payloads = (spec === undefined ? [] : containersOf(spec)).flatMap((container) =>
    (['secret', 'config'] as const).flatMap((kind) =>
      container[`${kind}s`].flatMap(({ id, variable }) =>
        variable === true ? [tables[kind].get(id)?.data] : [],
      ),
    ),
  );
  // A restarted daemon has no payloads until it reaches the managers. Only the start of a message is swarmd's own.
  if (payloads.includes(undefined)) return text.replace(/: .*/s, `: ${MASK}`);
  const values = payloads.map((data = '') => Buffer.from(data, 'base64').toString());
  // In one search: a value that has a mask inside is no longer recognized.
  return withoutValues(text, [indexValues([...values, ...more])]);
}

/** The leader stores a backup hook's failure as it is. Mounted secrets and sent files are not searched, so the output goes. */
export function concealedHookFailure(
  text: string,
  spec: TaskSpec,
  tables: Pick<AssignmentTables, 'secret' | 'config'>,
): string {
  const hasFiles =
    volumeProviders(spec).length > 0 ||
    containersOf(spec).some(({ secrets }) => secrets.some(({ variable }) => variable !== true));
  const shown = text.replace(/(?<=exit code -?\d+, ).+/s, (output) =>
    hasFiles ? MASK : concealedText(output, spec, tables, hiddenValuesOf(spec)),
  );
  return concealedText(shown, spec, tables);
}

/** Engines quote a command that they cannot run, and probes and hooks quote a program's output. */
export function concealedEvent(
  event: WorkerEvent,
  { tasks }: WorkerState,
  tables: Pick<AssignmentTables, 'secret' | 'config'>,
): WorkerEvent {
  const conceal = (taskId: TaskId, text: string): string =>
    concealedText(text, text === '' ? undefined : tasks.get(taskId)?.task?.spec, tables);
  // The separator marks all of it as a quotation.
  const quoted = (taskId: TaskId, text: string): string => conceal(taskId, `: ${text}`).replace(/^: /, '');
  const observation = (found: Observation): Observation => {
    const seen = mapMessages(found, (message) => quoted(found.taskId, message));
    const { taskId, error, reason, checkOutput } = seen;
    if (error === '' && reason === undefined && checkOutput === undefined) return seen;
    return {
      ...seen,
      error: conceal(taskId, error),
      ...(reason && { reason: conceal(taskId, reason) }),
      ...(checkOutput && { checkOutput: quoted(taskId, checkOutput) }),
    };
  };
  if (event.kind === 'listed') return { ...event, tasks: event.tasks.map(observation) };
  if (event.kind === 'done') return { ...event, observed: event.observed && observation(event.observed) };
  if (event.kind !== 'failed') return event;
  return { ...event, failure: { ...event.failure, message: conceal(event.taskId, event.failure.message) } };
}
