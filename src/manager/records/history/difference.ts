/** Compares two states of the cluster. */
import { maskedPath, maskNetworkSpec, maskServiceSpec } from '../../../model/access/masks.ts';
import type { ChangedObject, ChangedTasks, ClusterDifference } from '../../../model/history/past.ts';
import { type ClusterNode, STACK_LABEL, type Tables, type Task } from '../../../model/objects.ts';
import type { FieldChange } from '../../../model/stack/api.ts';
import { hasFailed, keepsRunning } from '../../../model/task-state.ts';
import { changedFields } from '../../../stacks/plan/fields.ts';
import { shownServiceFields } from '../../../stacks/plan/password-fields.ts';
import { namedSpec } from '../stacks/snapshot.ts';
import type { StateView } from '../../state/view.ts';

type Kind = ChangedObject['kind'];

/** What a comparison covers. */
export interface Selection {
  /** Whether it covers the cluster's settings and its nodes. */
  readonly hasNodes: boolean;
  /** Whether it has secrets' names, and the values that viewers do not get. */
  readonly hasValues: boolean;
  /** `stack` is undefined for the objects outside stacks. */
  hasStack(stack: string | undefined): boolean;
  /** Whether it has the stack's objects that only the first state has. They may have been another team's. */
  hasRemovals(stack: string | undefined): boolean;
}

function nodeSettings({ spec, status, description }: ClusterNode): object {
  const { hostname, swarmdVersion, engineVersion } = description;
  return { ...spec, state: status.state, address: status.address, hostname, swarmdVersion, engineVersion };
}

/** The objects of a kind that the selection covers, by id. One that is being deleted counts as removed. */
function objectsOf(view: StateView, kind: Kind, selection: Selection): Map<string, Tables[Kind]> {
  const isCovered = (object: Tables[Kind]): boolean => {
    if (kind === 'cluster' || kind === 'node') return selection.hasNodes;
    if (kind === 'secret' && !selection.hasValues) return false;
    return (
      !('pendingDelete' in object && object.pendingDelete) &&
      selection.hasStack(object.spec.labels[STACK_LABEL])
    );
  };
  return new Map([...view.all(kind)].filter(isCovered).map((object) => [object.id, object]));
}

function identify(kind: Kind, object: Tables[Kind]): Pick<ChangedObject, 'kind' | 'id' | 'name' | 'stack'> {
  const { id, spec } = object;
  if ('description' in object) return { kind, id, name: object.description.hostname || id };
  if (!('name' in spec)) return { kind, id, name: id };
  const stack = spec.labels[STACK_LABEL];
  return { kind, id, name: spec.name, ...(stack === undefined ? {} : { stack }) };
}

function fieldsOf(kind: Kind, id: string, views: readonly StateView[], isMasked: boolean): FieldChange[] {
  const both = <T extends Kind, S>(table: T, settings: (object: Tables[T], view: StateView) => S): [S, S] =>
    views.map((view) => settings(view.get(table, id) as Tables[T], view)) as [S, S];
  // The echo repeats settings in Docker's terms, and only the present has payloads.
  const unsaid = { dockerEcho: undefined, data: undefined };
  if (kind === 'service') {
    const specs = both(kind, ({ spec }, view) => namedSpec(view, isMasked ? maskServiceSpec(spec) : spec));
    const { labels } = specs[1];
    const hidden = views.flatMap(
      (view) => view.get('stack', labels[STACK_LABEL] ?? '')?.passwordFields ?? [],
    );
    return shownServiceFields(...specs, hidden).filter(({ path }) => path[0] !== 'dockerEcho');
  }
  if (kind === 'node') return changedFields(...both(kind, (node) => ({ ...nodeSettings(node), ...unsaid })));
  if (kind === 'network' && isMasked)
    return changedFields(...both(kind, ({ spec }) => maskNetworkSpec(spec)));
  return changedFields(...both(kind, ({ spec }) => ({ ...spec, ...unsaid })));
}

/** Without values, a field has only what comparing the masked specs tells of it. */
function shownFields(
  kind: Kind,
  id: string,
  views: readonly StateView[],
  { hasValues }: Selection,
): FieldChange[] {
  const fields = fieldsOf(kind, id, views, false);
  if (hasValues) return fields;
  const open = fieldsOf(kind, id, views, true).filter((field) => maskedPath(field) === null);
  const byPath = new Map(open.map((field) => [JSON.stringify(field.path), field]));
  return fields.map(({ path }) => byPath.get(JSON.stringify(path)) ?? { path, masked: true });
}

function changedObjects(
  kind: Kind,
  before: StateView,
  after: StateView,
  selection: Selection,
): ChangedObject[] {
  const [old, next] = [objectsOf(before, kind, selection), objectsOf(after, kind, selection)];
  const changes: ChangedObject[] = [];
  for (const [id, object] of old) {
    if (next.has(id)) continue;
    const removed = identify(kind, object);
    if (kind === 'cluster' || kind === 'node' || selection.hasRemovals(removed.stack))
      changes.push({ ...removed, action: 'remove', fields: [] });
  }
  for (const [id, object] of next) {
    const version = old.get(id)?.meta.version;
    if (version === object.meta.version) continue;
    const fields = version === undefined ? [] : shownFields(kind, id, [before, after], selection);
    if (version === undefined || fields.length > 0)
      changes.push({
        ...identify(kind, object),
        action: version === undefined ? 'create' : 'update',
        fields,
      });
  }
  return changes.sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }));
}

/** As `service ls` counts: a task on a lost node stays `running`, but is no longer wanted. */
const existsAndRuns = (task: Task | undefined): boolean => task !== undefined && keepsRunning(task);
const isFailure = (task: Task | undefined): boolean => task !== undefined && hasFailed(task);

function changedTasks(before: StateView, after: StateView, selection: Selection): ChangedTasks[] {
  const counts = new Map<string, { -readonly [K in keyof ChangedTasks]: ChangedTasks[K] }>();
  const count = (task: Task, old: Task | undefined, next: Task | undefined): void => {
    const { serviceId, serviceAnnotations } = task;
    const service = after.get('service', serviceId) ?? before.get('service', serviceId);
    const stack = (service?.spec ?? serviceAnnotations).labels[STACK_LABEL];
    const isRemoved = old !== undefined && after.get('service', serviceId)?.pendingDelete !== false;
    if (!selection.hasStack(stack) || (isRemoved && !selection.hasRemovals(stack))) return;
    const zero = { runningBefore: 0, runningAfter: 0, started: 0, stopped: 0, failed: 0 };
    const own = counts.getOrInsert(serviceId, { serviceId, service: serviceAnnotations.name, ...zero });
    own.runningBefore += Number(existsAndRuns(old));
    own.runningAfter += Number(existsAndRuns(next));
    own.started += Number(existsAndRuns(next) && !existsAndRuns(old));
    own.stopped += Number(existsAndRuns(old) && !existsAndRuns(next));
    own.failed += Number(isFailure(next) && !isFailure(old));
  };
  for (const task of after.all('task')) count(task, before.get('task', task.id), task);
  for (const task of before.all('task'))
    if (after.get('task', task.id) === undefined) count(task, task, undefined);
  return [...counts.values()]
    .filter(({ started, stopped, failed }) => started + stopped + failed > 0)
    .sort((a, b) => a.service.localeCompare(b.service, 'en', { numeric: true }));
}

const kinds: readonly Kind[] = ['cluster', 'node', 'network', 'secret', 'config', 'service'];

export function differenceOf(
  before: StateView,
  after: StateView,
  selection: Selection,
): Pick<ClusterDifference, 'changes' | 'tasks'> {
  return {
    changes: kinds.flatMap((kind) => changedObjects(kind, before, after, selection)),
    tasks: changedTasks(before, after, selection),
  };
}
