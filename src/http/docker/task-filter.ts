/** The filter `is-task` of the list of containers. The engine applies it only to the tasks of its own Swarm mode. */
import { TASK_LABEL } from '../../model/slots/kept-container.ts';
import { DockerError } from './errors.ts';
import { type Filters, parseFilters } from './filters.ts';
import type { Description } from './projects/descriptions.ts';
import { pathOf } from './url.ts';

export const IS_TASK = 'is-task';

function wantsTasks(filters: Filters): boolean | undefined {
  const values = filters.get(IS_TASK);
  if (values === undefined) return undefined;
  const isTrue = values.includes('true') || values.includes('1');
  if (isTrue !== (values.includes('false') || values.includes('0'))) return isTrue;
  throw new DockerError(400, `invalid filter '${IS_TASK}=[${values.join(' ')}]'`);
}

/** The list's URL for the engine. The caller applies the filter to the response, and then the limit. */
export function withoutTaskFilter(url: string): string {
  const search = new URLSearchParams(url.slice(pathOf(url).length));
  const filters = parseFilters(search.get('filters') ?? undefined);
  if (wantsTasks(filters) === undefined) return url;
  search.set('filters', JSON.stringify({ ...Object.fromEntries(filters), [IS_TASK]: undefined }));
  // A limit includes the stopped containers.
  if (Number(search.get('limit')) > 0) search.set('all', '1');
  search.delete('limit');
  return `${pathOf(url)}?${search.toString()}`;
}

export function matchesTaskFilter(filters: Filters, { Labels }: Description): boolean {
  const isTask = (Labels?.[TASK_LABEL] ?? Labels?.['com.docker.swarm.task.id']) !== undefined;
  return (wantsTasks(filters) ?? isTask) === isTask;
}
