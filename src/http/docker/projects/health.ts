/** Shows the result of a node's early health checks, which the engine does not know of. */
import type { TaskStatus } from '../../../model/objects.ts';

interface Health {
  readonly Status?: string;
}

/** A list has `Status` and `Health`, and a string as `State`. */
export interface HealthFields {
  readonly Status?: string;
  readonly Health?: Health | null;
  readonly State?: string | { readonly StartedAt?: string; readonly Health?: Health | null };
}

function passed<T extends Pick<HealthFields, 'Health'>>(owner: T): T {
  return owner.Health?.Status === 'starting'
    ? { ...owner, Health: { ...owner.Health, Status: 'healthy' } }
    : owner;
}

/** Only ever turns `starting` into `healthy`. */
export function withEarlyHealth<T extends HealthFields>(one: T, { state, healthy, at }: TaskStatus): T {
  if (state !== 'running' || healthy !== true) return one;
  const { State, Status } = one;
  if (typeof State !== 'object')
    return { ...passed(one), ...(Status && { Status: Status.replace('(health: starting)', '(healthy)') }) };
  const isOfEarlierRun = at < Date.parse(State.StartedAt ?? '');
  return isOfEarlierRun ? one : { ...one, State: passed(State) };
}
