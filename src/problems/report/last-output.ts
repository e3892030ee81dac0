/**
 * The line that a report quotes from a failed task's output.
 * Invariant: it hides what `up` hides, because reports get shared. A line that cannot be masked is not shown.
 */
import { SwarmdError } from '../../base/errors.ts';
import { hiddenValuesOf } from '../../model/access/masks.ts';
import type { ApiClient } from '../../model/api.ts';
import { secretIdsOf } from '../../model/file-references.ts';
import { OUTPUT_WINDOW_MS } from '../../model/history/failure-output.ts';
import { plainLogText } from '../../model/log-filter.ts';
import type { Task } from '../../model/objects.ts';
import type { LogRecord } from '../../model/task-io.ts';

/** Log lines read from a failed task. */
const LAST_LINES = 5;
/** Limit on the characters shown of a line. */
const LINE_LENGTH_MAX = 300;
/** The latest failures of a service that are searched for an output. */
const FAILURES_MAX = 50;

export type OutputApi = Pick<ApiClient, 'call' | 'serviceLogs'>;

type Line = Pick<LogRecord, 'stream' | 'line'>;

/** A task's last line with words, preferably on stderr. Some programs end an error with a line such as `^`. */
export async function lastOutputOf(api: OutputApi, ref: string, signal: AbortSignal): Promise<string> {
  const task = await api.call('task.inspect', { ref }, { signal });
  const lines = await maskedLog(api, task, signal).catch((error: unknown) => {
    if (error instanceof SwarmdError && error.code === 'PERMISSION_DENIED')
      return keptOutput(api, task, signal);
    throw error;
  });
  const nonEmpty = lines
    .map(({ stream, line }) => ({ stream, text: plainLogText(line).trim() }))
    .filter(({ text }) => /[\p{L}\p{N}]/u.test(text));
  const last = nonEmpty.findLast(({ stream }) => stream === 'stderr') ?? nonEmpty.at(-1);
  return last?.text.slice(0, LINE_LENGTH_MAX) ?? '';
}

/** A viewer's spec lacks the values to look for. It is also refused `hideSecrets`, so it gets no unmasked line. */
async function maskedLog(api: OutputApi, { id, spec }: Task, signal: AbortSignal): Promise<Line[]> {
  const hiding = secretIdsOf(spec).length + hiddenValuesOf(spec).length > 0 && { hideSecrets: true };
  const { LogMasker } = await import('../../model/access/log-masker.ts');
  const { specCredentials } = await import('../../stacks/plan/spec-credentials.ts');
  // The manager has removed the escape sequences that could split a value.
  const masker = new LogMasker([specCredentials(spec)], (text) => text);
  const selection = { ref: id, follow: false, tail: LAST_LINES, sinceMs: null, ...hiding };
  const records: LogRecord[] = [];
  for await (const batch of api.serviceLogs(selection, { signal }))
    if (batch.kind === 'lines') records.push(...masker.push(batch.records));
  return [...records, ...masker.flush()];
}

/** What the leader masked when the task failed. A crash loop keeps only some outputs, so it may be an earlier task's. */
async function keptOutput(api: OutputApi, task: Task, signal: AbortSignal): Promise<Line[]> {
  const { events } = await api.call(
    'event.list',
    {
      services: [task.serviceId],
      kinds: ['task'],
      notableOnly: true,
      sinceMs: task.meta.createdAt - OUTPUT_WINDOW_MS,
      newest: true,
      limit: FAILURES_MAX,
    },
    { signal },
  );
  const kept = events.filter(({ output }) => output !== undefined);
  const { output = [] } = kept.findLast(({ objectId }) => objectId === task.id) ?? kept.at(-1) ?? {};
  return output.map((line) => ({ stream: 'stdout', line }));
}
