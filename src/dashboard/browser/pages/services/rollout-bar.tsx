/** The share of a service's tasks that an update has replaced. */
import type { JSX } from 'preact';
import type { Rows } from '../../api/watch.ts';
import { rolloutCounts } from '../tasks/task-rows.ts';

interface RolloutBarProps {
  /** Undefined while they load. */
  readonly tasks: Rows['tasks'] | undefined;
  readonly desired: number;
}

export function RolloutBar({ tasks, desired }: RolloutBarProps): JSX.Element {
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
      <div
        class="rollout-bar"
        role="progressbar"
        aria-label="Updated tasks"
        aria-valuenow={updated}
        aria-valuemax={all}
      >
        {parts.map(([name, count]) => (
          <span key={name} class={`rollout-${name}`} style={{ width: `${(100 * count) / all}%` }} />
        ))}
      </div>
      <div class="rollout-legend soft small">
        {tasks !== undefined &&
          parts.map(([name, count, label]) => (
            <span key={name}>
              <span class={`mark rollout-${name}`} /> {count} {label}
            </span>
          ))}
      </div>
    </div>
  );
}
