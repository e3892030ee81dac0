/** The share of a service's tasks that an update has replaced. */
import type { JSX } from 'preact';
import type { Rows } from '../../api/watch.ts';
import { rolloutCounts } from '../tasks/task-rows.ts';

interface RolloutBarProps {
  readonly name: string;
  /** Undefined while they load. */
  readonly tasks: Rows['tasks'] | undefined;
  readonly desired: number;
}

export function RolloutBar({ name, tasks, desired }: RolloutBarProps): JSX.Element {
  const { updated, starting, old } = rolloutCounts(tasks?.values() ?? []);
  // Canaries and surge tasks run beside the old ones.
  const all = Math.max(1, desired, updated + starting + old);
  const parts = [
    ['updated', updated, 'new'],
    ['starting', starting, 'starting'],
    ['old', old, 'old'],
  ] as const;
  return (
    <div class="rollout">
      <div class="rollout-bar">
        {parts.map(([part, count]) => (
          <span key={part} class={`rollout-${part}`} style={{ width: `${(100 * count) / all}%` }} />
        ))}
        <progress aria-label={`Update of ${name}`} max={all} value={updated} />
      </div>
      <div class="rollout-legend soft small">
        {tasks !== undefined &&
          parts.map(([part, count, label]) => (
            <span key={part}>
              <span class={`mark rollout-${part}`} /> {count} {label}
            </span>
          ))}
      </div>
    </div>
  );
}
