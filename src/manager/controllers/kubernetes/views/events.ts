/** Events. They follow from the state, so one lasts as long as what it tells of; `swarmd events` has the history. */
import { utcText } from '../../../../model/cron.ts';
import type { KubernetesObject } from '../../../../model/kubernetes/objects.ts';
import type { Service } from '../../../../model/objects.ts';
import { findCondition } from '../../../../model/status/conditions.ts';
import { exitsOf } from '../../../../model/status/restarts.ts';
import { hasError } from '../../../../model/status/task-codes.ts';
import { isHeldBack } from '../../../../model/task-state.ts';
import { creationProblem } from './containers.ts';
import { textAt } from './fields.ts';
import type { Pod } from './pod-set.ts';
import { podReference, schedulingProblem } from './pods.ts';
import { derivedView, type Reference, referenceTo, servedDocument, uidOf, type View } from './view.ts';
import { stallOf } from './workloads.ts';

interface Note {
  readonly type: 'Normal' | 'Warning';
  readonly reason: string;
  readonly message: string;
  readonly atMs: number;
  readonly count?: number;
}

function eventViews(
  owner: KubernetesObject,
  about: Reference,
  key: string,
  notes: readonly Note[],
  serviceId?: string,
): View[] {
  return notes.map(({ atMs, count = 1, ...note }) => {
    const uid = uidOf(key, note.reason);
    const time = utcText(atMs);
    const { namespace } = owner;
    const metadata = {
      name: `${about.name}.${uid.slice(-12)}`,
      namespace: namespace || 'default',
      uid,
      creationTimestamp: time,
    };
    const document = {
      apiVersion: 'v1',
      kind: 'Event',
      metadata,
      involvedObject: { ...about, ...(namespace !== '' && { namespace }) },
      ...note,
      source: { component: 'swarmd' },
      firstTimestamp: time,
      lastTimestamp: time,
      count,
      reportingComponent: 'swarmd',
    };
    return derivedView(owner, document, serviceId);
  });
}

/** The members that have other names in the group `events.k8s.io`. */
const GROUPED_NAMES: Readonly<Record<string, string>> = {
  involvedObject: 'regarding',
  message: 'note',
  reportingComponent: 'reportingController',
  source: 'deprecatedSource',
  firstTimestamp: 'deprecatedFirstTimestamp',
  lastTimestamp: 'deprecatedLastTimestamp',
  count: 'deprecatedCount',
};

export function groupedEvent(event: object): object {
  const members = Object.entries(event).map(([key, value]) => [GROUPED_NAMES[key] ?? key, value]);
  // It is required, and Go's clients demand the microseconds.
  const eventTime = textAt(event, 'firstTimestamp').replace('Z', '.000000Z');
  return { ...Object.fromEntries(members), apiVersion: 'events.k8s.io/v1', eventTime };
}

/** A field selector of that group, with the names of the views. */
export function ungroupedSelector(selector: string): string {
  return selector
    .replaceAll(/(?<=^|,)regarding\./g, 'involvedObject.')
    .replaceAll(/(?<=^|,)reportingController\b/g, 'reportingComponent');
}

export function objectEvents(object: KubernetesObject, service: Service | undefined): View[] {
  const { pending = [], meta } = object;
  const update = service?.updateStatus;
  const notes: Note[] = [];
  if (pending.length > 0)
    notes.push({ type: 'Warning', reason: 'Waiting', message: pending.join('; '), atMs: meta.updatedAt });
  const [stall, atMs] = [stallOf(service), update?.completedAt ?? update?.startedAt ?? meta.createdAt];
  if (stall !== null)
    notes.push({ type: 'Warning', reason: 'ProgressDeadlineExceeded', message: stall, atMs });
  else if (update !== undefined)
    notes.push({ type: 'Normal', reason: 'Update', message: update.message, atMs });
  const scaling = service?.autoscaleStatus;
  if (scaling !== undefined)
    notes.push({
      type: 'Normal',
      reason: 'SuccessfulRescale',
      message: `New size: ${scaling.to}; reason: ${scaling.reason}`,
      atMs: scaling.at,
    });
  return notes.length === 0
    ? []
    : eventViews(object, referenceTo(servedDocument(object)), object.uid, notes, service?.id);
}

export function podEvents(pod: Pod): View[] {
  const { task, node, owner, name, state } = pod;
  const { at, members = [] } = task.status;
  const notes: Note[] = [];
  const note = (
    type: Note['type'],
    reason: string,
    message: string | undefined,
    atMs = at,
    count = 1,
  ): void => {
    if (message) notes.push({ type, reason, message, atMs, count });
  };
  const unscheduled = schedulingProblem(pod);
  if (unscheduled === undefined)
    note(
      'Normal',
      'Scheduled',
      `Successfully assigned ${owner.namespace}/${name} to ${node?.description.hostname}`,
      task.meta.createdAt,
    );
  else if (unscheduled.reason === 'Unschedulable' || task.spec.waitsFor !== undefined)
    note('Warning', 'FailedScheduling', unscheduled.message);
  const waiting = findCondition(task, 'Waiting');
  if (waiting?.reason === 'Preparing' && task.status.error === '') note('Normal', 'Pulling', waiting.message);
  // The cause follows from other tasks and nodes, with which this view does not change.
  if (isHeldBack(task))
    note(
      'Normal',
      'Waiting',
      `It may not start yet; to see why: swarmd service ps ${task.serviceAnnotations.name}`,
    );
  if (task.status.state === 'running') note('Normal', 'Started', 'Started the containers');
  const own = task.spec.waitsFor === undefined ? creationProblem(task)?.message : undefined;
  const inherited = task.origin?.kind === 'ended' && !pod.isReady ? task.origin.error : undefined;
  const unchanged = hasError(task.status, 'ImageChangeFailed') ? task.status.error : undefined;
  note('Warning', 'Failed', findCondition(task, 'Failed')?.message ?? unchanged ?? own ?? inherited);
  const blocked = findCondition(task, 'Blocked');
  note(
    'Warning',
    'Unhealthy',
    blocked?.reason === 'NotReady' ? blocked.message : findCondition(task, 'Unhealthy')?.message,
    pod.isUnknown ? task.meta.updatedAt : at,
  );
  const failing = members.find((member) => member.state === 'backoff');
  if (failing !== undefined)
    note(
      'Warning',
      'BackOff',
      `Back-off restarting failed container${failing.name && ` ${failing.name}`}`,
      at,
      exitsOf(failing),
    );
  note('Warning', 'TaskWarning', findCondition(task, 'Warning')?.message);
  if (state === 'terminating')
    note(
      'Normal',
      'Killing',
      findCondition(task, 'Evicted')?.message ?? 'Stopping the containers',
      task.meta.updatedAt,
    );
  return eventViews(owner, podReference(pod), task.id, notes, task.serviceId);
}
