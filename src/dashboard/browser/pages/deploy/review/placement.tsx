/** Where the tasks of a deployment would run. */
import type { JSX } from 'preact';
import { counted } from '../../../../../base/counted.ts';
import type { ForecastMove } from '../../../../../model/forecast.ts';
import type { ObjectChange, StackTarget } from '../../../../../model/stack/api.ts';
import { call } from '../../../api/client.ts';
import { useRead } from '../../../api/query.ts';
import { Loading, Notice } from '../../../ui/states.tsx';
import { Status } from '../../../ui/status.tsx';
import { type Column, Table } from '../../../ui/table.tsx';
import { moveSeverity, worstMovesFirst } from '../../tasks/moves.ts';

interface PlacementProps {
  readonly target: StackTarget;
  /** Of the target's plan. */
  readonly digest: string;
  readonly changes: readonly ObjectChange[];
}

const OUTCOMES = {
  create: 'starts',
  replace: 'is replaced',
  move: 'moves',
  remove: 'stops',
  pending: 'waits',
} as const;

const COLUMNS: readonly Column<ForecastMove>[] = [
  { title: 'Task', value: ({ name }) => name },
  {
    title: 'Forecast',
    value: ({ kind }) => OUTCOMES[kind],
    cell: (move) => <Status severity={moveSeverity(move)}>{OUTCOMES[move.kind]}</Status>,
  },
  { title: 'Node', value: ({ kind, from, to }) => (kind === 'move' ? `${from} → ${to}` : to || from || '–') },
];

export function Placement({ target, digest, changes }: PlacementProps): JSX.Element {
  const { data, error } = useRead(digest, (signal) => call('stack.forecast', target, { signal }));
  if (data === undefined)
    return error === null ? <Loading /> : <p class="soft">There is no forecast: {error.message}</p>;
  const services = new Set(changes.filter(({ kind }) => kind === 'service').map(({ name }) => name));
  const moves = worstMovesFirst(
    data.moves.filter(({ service, preempted }) => preempted === true || services.has(service)),
  );
  const reasons = Map.groupBy(
    moves.filter(({ reason, kind }) => reason !== '' || kind === 'pending'),
    ({ service, reason }) => `${service}: ${reason}`,
  );
  return (
    <div class="stack">
      {Array.from(reasons, ([reason, tasks]) => {
        const count = counted(tasks.length, 'task');
        return tasks.some(({ kind }) => kind === 'pending') ? (
          <Notice severity="troubled" title={`${count} cannot be placed`}>
            {reason}
          </Notice>
        ) : (
          <Notice severity="troubled" title={reason} />
        );
      })}
      {moves.length === 0 ? (
        <p class="soft">No task starts, moves or stops.</p>
      ) : (
        <div class="deploy-table">
          <Table noun="tasks" rows={moves} columns={COLUMNS} keyOf={({ name, kind }) => `${kind}/${name}`} />
        </div>
      )}
      {!data.settled && <p class="soft">The change is large, so this is only its beginning.</p>}
    </div>
  );
}
