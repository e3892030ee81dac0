/** The filter `is-task` of the list of containers. The engine applies it only to the tasks of its own Swarm mode. */
import { TASK_LABEL } from '../../model/slots/kept-container.ts';
import { booleanFilter, type Filters, parseFilters } from './filters.ts';
import type { Description } from './projects/descriptions.ts';
import { pathOf } from './url.ts';

export const IS_TASK = 'is-task';

/** The list's URL for the engine. The caller applies the filter to the response, and then the limit. */
export function withoutTaskFilter(url: string): string {
  const search = new URLSearchParams(url.slice(pathOf(url).length));
  const filters = parseFilters(search.get('filters') ?? undefined);
  if (booleanFilter(filters, IS_TASK) === undefined) return url;
  search.set('filters', JSON.stringify({ ...Object.fromEntries(filters), [IS_TASK]: undefined }));
  // A limit includes the stopped containers.
  if (Number(search.get('limit')) > 0) search.set('all', '1');
  search.delete('limit');
  return `${pathOf(url)}?${search.toString()}`;
}

export function matchesTaskFilter(filters: Filters, { Labels }: Description): boolean {
  const isTask = (Labels?.[TASK_LABEL] ?? Labels?.['com.docker.swarm.task.id']) !== undefined;
  return (booleanFilter(filters, IS_TASK) ?? isTask) === isTask;
}
