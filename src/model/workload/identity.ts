/** What stable identity gives a task: its ordinal and its host name. */
import { STACK_LABEL } from '../meta.ts';
import { networkProvider } from '../placement/sharing.ts';
import type { ServiceSpec, TaskSpec } from '../spec.ts';
import { isIndexed, withIndexVariable } from './jobs.ts';

/** The members of a task that number it. */
interface InSlot {
  readonly slot: number;
  readonly firstOrdinal?: number;
}

/** The slot less one, plus the first ordinal. For a replicated job it is the completion index, and for a global task 0. */
export function taskOrdinal({ slot, firstOrdinal = 0 }: InSlot): number {
  return Math.max(0, slot - 1 + firstOrdinal);
}

/** Leaves room for the ordinal in the 63 characters of a DNS label. */
const HOSTNAME_PREFIX_MAX = 52;

type Named = Pick<ServiceSpec, 'task'> & Partial<Pick<ServiceSpec, 'name' | 'labels' | 'identity' | 'mode'>>;

/** Tasks share their spec object, which comparisons and the store's encoding rely on for speed. */
const derivedSpecs = new WeakMap<Named, TaskSpec>();

/**
 * The spec of the service's tasks. With stable identity, a container's default host name is `SHORTNAME-ORDINAL`. An indexed
 * job adds its variable.
 */
export function taskSpecOf(spec: Named): TaskSpec {
  const { task, identity, name = '', labels = {} } = spec;
  if (isIndexed(spec)) {
    if (!derivedSpecs.has(spec)) derivedSpecs.set(spec, withIndexVariable(task));
    return derivedSpecs.get(spec) ?? task;
  }
  if (identity === undefined || task.container.hostname !== undefined) return task;
  // A process needs a sandbox for a host name, and a shared network namespace comes with its owner's.
  if (task.runtime !== 'docker' || networkProvider(task) !== undefined) return task;
  const known = derivedSpecs.get(spec);
  if (known !== undefined) return known;
  const prefix = `${labels[STACK_LABEL] ?? ''}_`;
  const shortName = name.startsWith(prefix) ? name.slice(prefix.length) : name;
  const hostname = `${shortName.replaceAll(/[_.]/g, '-').slice(0, HOSTNAME_PREFIX_MAX)}-{{.Task.Ordinal}}`;
  const named = { ...task, container: { ...task.container, hostname } };
  derivedSpecs.set(spec, named);
  return named;
}
