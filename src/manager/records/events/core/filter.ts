/** Which events a caller may see, and which ones a filter selects. */
import { type Authority, includesRole, isInScope } from '../../../../model/access/caller.ts';
import { contracts } from '../../../../model/access/permissions.ts';
import type { EventFilter } from '../../../../model/history/event-api.ts';
import type { HistoryEvent } from '../../../../model/history/event.ts';
import type { Subject } from './entry.ts';

/** A scoped caller sees the nodes and its own stacks. Secrets are seen by those who may list them. */
export function isVisible(caller: Authority, { kind, stack }: Pick<Subject, 'kind' | 'stack'>): boolean {
  if (kind === 'secret' && !includesRole(caller.role, contracts['secret.list'].role)) return false;
  return kind === 'node' || isInScope(caller, stack);
}

/** The length of the ids that lists show. A shorter prefix could be meant as a name. */
export const ID_PREFIX_MIN = 12;

function isNamed(refs: readonly string[] | undefined, name?: string, id?: string): boolean {
  return (
    refs?.some((ref) => ref === name || (ref.length >= ID_PREFIX_MIN && id?.startsWith(ref) === true)) ?? true
  );
}

const NOTABLE_TASK_ACTIONS = new Set([
  'failed',
  'unhealthy',
  'evicted',
  'orphaned',
  'replaced',
  'recalled',
  'abandoned',
]);

export function matchesFilter(filter: EventFilter, event: HistoryEvent): boolean {
  return (
    (filter.alertsOnly !== true || event.alert !== undefined) &&
    (filter.notableOnly !== true || event.kind !== 'task' || NOTABLE_TASK_ACTIONS.has(event.action)) &&
    isNamed(filter.kinds, event.kind) &&
    isNamed(filter.actions, event.action) &&
    isNamed(filter.stacks, event.stack) &&
    isNamed(filter.services, event.serviceName, event.serviceId) &&
    isNamed(filter.nodes, event.nodeName, event.nodeId)
  );
}
