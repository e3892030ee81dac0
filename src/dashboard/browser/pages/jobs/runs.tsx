/** The runs of a job. */
import type { JSX } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { shortId } from '../../../../presentation/format.ts';
import { scheduleFacts } from '../../../../presentation/schedule.ts';
import type { ServiceView } from '../../../../model/api.ts';
import { roughDuration } from '../../../../model/history/event.ts';
import type { Severity } from '../../../../model/summary/api.ts';
import type { Rows } from '../../api/watch.ts';
import { href, useAt, useNow } from '../../app/location.ts';
import { dateTimeText } from '../../ui/format.ts';
import { Card, Facts } from '../../ui/layout.tsx';
import { Empty, Loaded } from '../../ui/states.tsx';
import { Status } from '../../ui/status.tsx';
import { type Column, Table } from '../../ui/table.tsx';
import { useEvents } from '../history/use-history.ts';
import { settingsOf } from '../services/settings.ts';
import { RUN_ACTIONS, type Run, runsOf } from './job-runs.ts';

const SEVERITIES: Readonly<Record<Run['result'], Severity>> = {
  running: 'notice',
  complete: 'fine',
  failed: 'broken',
  stopped: 'troubled',
  skipped: 'troubled',
};
/** A run of one task has four events. */
const EVENTS_READ = 200;
const TASKS_SHOWN = 3;

interface RunsProps {
  readonly job: ServiceView;
  /** The tasks that still exist, and so have a page and logs. */
  readonly tasks: Rows['tasks'] | undefined;
}

export function Runs({ job, tasks }: RunsProps): JSX.Element {
  const nowMs = useNow();
  const { at } = useAt();
  const [count, setCount] = useState(EVENTS_READ);
  const query = useEvents(
    { services: [job.id], actions: RUN_ACTIONS, ...(at !== undefined && { untilMs: at }) },
    count,
  );
  const runs = useMemo(() => runsOf(query.data?.events ?? []), [query.data]);
  const schedule = settingsOf(scheduleFacts(job, nowMs));
  const earlier = (
    <button type="button" class="button" onClick={() => setCount(4 * count)}>
      Show earlier runs
    </button>
  );
  const empty = <Empty title="No runs">No run of this job began in the history that was read.</Empty>;
  return (
    <>
      {schedule.length > 0 && (
        <Card>
          <Facts facts={schedule} />
        </Card>
      )}
      <Card title="Runs" actions={query.data?.hasOlder === true ? earlier : undefined} flush>
        <Loaded query={query}>
          {() => (
            <Table
              noun="runs"
              rows={runs}
              columns={columnsOf(tasks, nowMs)}
              keyOf={({ id }) => id}
              empty={empty}
            />
          )}
        </Loaded>
      </Card>
    </>
  );
}

function columnsOf(existing: Rows['tasks'] | undefined, nowMs: number): Column<Run>[] {
  const durationOf = ({ startedAt, endedAt = nowMs, result }: Run): number =>
    result === 'skipped' ? 0 : Math.max(0, endedAt - startedAt);
  const logsOf = ({ tasks }: Run): JSX.Element => {
    const kept = tasks.filter(({ id }) => existing?.has(id) === true).slice(-TASKS_SHOWN);
    return (
      <span class="row">
        {kept.map(({ id, name }) => (
          <a key={id} class="mono" title={name} href={href(['task', id], { tab: 'logs' })}>
            {shortId(id)}
          </a>
        ))}
        {kept.length === 0 && tasks.length > 0 && existing !== undefined && (
          <span class="soft">no longer kept</span>
        )}
      </span>
    );
  };
  return [
    {
      title: 'Started',
      value: ({ startedAt }) => startedAt,
      cell: ({ startedAt }) => dateTimeText(startedAt),
    },
    {
      title: 'Result',
      value: ({ result, reason }) => `${result} ${reason}`,
      cell: ({ result, reason }) => (
        <>
          <Status severity={SEVERITIES[result]}>{result}</Status>
          {reason !== '' && <div class="soft small lines">{reason}</div>}
        </>
      ),
    },
    {
      title: 'Duration',
      value: durationOf,
      cell: (run) => (run.result === 'skipped' ? '–' : roughDuration(durationOf(run))),
    },
    { title: 'Started by', value: ({ trigger }) => trigger, isMinor: true },
    {
      title: 'Tasks',
      cell: ({ tasks }) =>
        Array.from(
          Map.groupBy(tasks, ({ end }) => end?.action ?? 'active'),
          ([action, { length }]) => `${length} ${action}`,
        ).join(', ') || '–',
      isMinor: true,
    },
    { title: 'Logs by task', cell: logsOf },
  ];
}
