/** The columns of pods, and of what runs and scales them. */
import { type KubernetesDocument, listAt, membersAt, valueAt } from '../../model/kubernetes/document.ts';
import { numberAt, textAt } from '../../manager/controllers/kubernetes/views/fields.ts';
import {
  AGE,
  age,
  type Column,
  column,
  count,
  countAt,
  each,
  hasCondition,
  NAME,
  NONE,
  pairs,
  selector,
  since,
  text,
  wide,
} from './cells.ts';

function reasonOf(container: unknown): string {
  return (
    textAt(container, 'state', 'waiting', 'reason') || textAt(container, 'state', 'terminated', 'reason')
  );
}

const isReady = (container: unknown): boolean => valueAt(container, 'ready') === true;

/** The statuses of the containers that run for as long as the pod does. */
function lasting(pod: KubernetesDocument): { readonly total: number; readonly statuses: readonly unknown[] } {
  const sidecars = listAt(pod, 'spec', 'initContainers').filter(
    (one) => textAt(one, 'restartPolicy') === 'Always',
  );
  const names = sidecars.map((one) => textAt(one, 'name'));
  const early = listAt(pod, 'status', 'initContainerStatuses').filter((one) =>
    names.includes(textAt(one, 'name')),
  );
  const total = listAt(pod, 'spec', 'containers').length + names.length;
  return { total, statuses: [...listAt(pod, 'status', 'containerStatuses'), ...early] };
}

function podStatus(pod: KubernetesDocument): string {
  const phase = textAt(pod, 'status', 'phase');
  if (pod.metadata['deletionTimestamp'] !== undefined) return 'Terminating';
  if (textAt(pod, 'status', 'reason') !== '') return textAt(pod, 'status', 'reason');
  const inits = listAt(pod, 'status', 'initContainerStatuses');
  if (inits.length > 0 && !hasCondition(pod, 'Initialized')) {
    const done = Math.max(
      0,
      inits.findIndex((one) => !isReady(one)),
    );
    const reason = reasonOf(inits[done]);
    return `Init:${reason === '' || reason === 'PodInitializing' ? `${done}/${inits.length}` : reason}`;
  }
  const reasons = listAt(pod, 'status', 'containerStatuses').map(reasonOf);
  const trouble = reasons.find((reason) => reason !== '' && reason !== 'Completed');
  if (trouble !== undefined) return trouble;
  if (!reasons.includes('Completed')) return phase;
  return !reasons.includes('') ? 'Completed' : hasCondition(pod, 'Ready') ? 'Running' : 'NotReady';
}

function restarts(pod: KubernetesDocument, nowMs: number): string {
  const statuses = hasCondition(pod, 'Initialized')
    ? lasting(pod).statuses
    : listAt(pod, 'status', 'initContainerStatuses');
  const total = statuses.reduce<number>((sum, one) => sum + (numberAt(one, 'restartCount') ?? 0), 0);
  if (total === 0) return '0';
  const last = statuses
    .map((one) => textAt(one, 'lastState', 'terminated', 'finishedAt'))
    .sort()
    .at(-1);
  return last ? `${total} (${since(last, nowMs)} ago)` : String(total);
}

function jobStatus(job: KubernetesDocument): string {
  return ['Complete', 'Failed', 'Suspended'].find((type) => hasCondition(job, type)) ?? 'Running';
}

function completions(job: KubernetesDocument): string {
  const [wanted, parallelism] = [numberAt(job, 'spec', 'completions'), countAt(job, 'spec.parallelism')];
  return `${countAt(job, 'status.succeeded')}/${wanted ?? (parallelism > 1 ? `1 of ${parallelism}` : 1)}`;
}

function duration(job: KubernetesDocument, nowMs: number): string {
  const [start, end] = [textAt(job, 'status', 'startTime'), textAt(job, 'status', 'completionTime')];
  return start && since(start, end === '' ? nowMs : Date.parse(end));
}

function targets(autoscaler: KubernetesDocument): string {
  const metrics = listAt(autoscaler, 'spec', 'metrics').map((metric, i) => {
    const type = textAt(metric, 'type');
    const key = type.charAt(0).toLowerCase() + type.slice(1);
    const source = membersAt(metric, key);
    const [name, percent] = [textAt(source, 'name'), textAt(source, 'target', 'averageUtilization')];
    const target = percent
      ? `${percent}%`
      : textAt(source, 'target', 'averageValue') || textAt(source, 'target', 'value');
    const current = valueAt(listAt(autoscaler, 'status', 'currentMetrics')[i], key, 'current');
    const used = textAt(current, percent ? 'averageUtilization' : 'averageValue');
    return `${name && `${name}: `}${used === '' ? '<unknown>' : `${used}${percent && '%'}`}/${target}`;
  });
  return metrics.join(', ') || NONE;
}

function containers(spec: string, selection = selector('Selector', `${spec}.selector`)): Column[] {
  const list = `${spec}.template.spec.containers`;
  const joined = (name: string, key: string): Column =>
    column(name, (object) => each(object, list, key).join(','));
  return wide(joined('Containers', 'name'), joined('Images', 'image'), selection);
}

const READY = column(
  'Ready',
  (object) => `${countAt(object, 'status.readyReplicas')}/${countAt(object, 'spec.replicas')}`,
);
const REPLICAS = [
  NAME,
  count('Desired', 'spec.replicas'),
  count('Current', 'status.replicas'),
  count('Ready', 'status.readyReplicas'),
  AGE,
];

export const workloadColumns: Readonly<Record<string, readonly Column[]>> = {
  Pod: [
    NAME,
    column('Ready', (pod) => {
      const { total, statuses } = lasting(pod);
      return `${statuses.filter(isReady).length}/${total}`;
    }),
    column('Status', podStatus),
    column('Restarts', restarts),
    AGE,
    ...wide(
      text('IP', 'status.podIP', NONE),
      text('Node', 'spec.nodeName', NONE),
      text('Nominated Node', 'status.nominatedNodeName', NONE),
      column('Readiness Gates', () => NONE),
    ),
  ],
  Deployment: [
    NAME,
    READY,
    count('Up-to-date', 'status.updatedReplicas'),
    count('Available', 'status.availableReplicas'),
    AGE,
    ...containers('spec'),
  ],
  ReplicaSet: [...REPLICAS, ...containers('spec')],
  ReplicationController: [
    ...REPLICAS,
    ...containers(
      'spec',
      column('Selector', (object) => pairs(membersAt(object, 'spec', 'selector'))),
    ),
  ],
  StatefulSet: [NAME, READY, AGE, ...containers('spec').slice(0, 2)],
  DaemonSet: [
    NAME,
    count('Desired', 'status.desiredNumberScheduled'),
    count('Current', 'status.currentNumberScheduled'),
    count('Ready', 'status.numberReady'),
    count('Up-to-date', 'status.updatedNumberScheduled'),
    count('Available', 'status.numberAvailable'),
    column('Node Selector', (object) => pairs(membersAt(object, 'spec', 'template', 'spec', 'nodeSelector'))),
    AGE,
    ...containers('spec'),
  ],
  ControllerRevision: [
    NAME,
    column('Controller', (object) => {
      const [owner] = listAt(object, 'metadata', 'ownerReferences');
      return `${textAt(owner, 'kind').toLowerCase()}.apps/${textAt(owner, 'name')}`;
    }),
    count('Revision', 'revision'),
    AGE,
  ],
  Job: [
    NAME,
    column('Status', jobStatus),
    column('Completions', completions),
    column('Duration', duration),
    AGE,
    ...containers('spec'),
  ],
  CronJob: [
    NAME,
    text('Schedule', 'spec.schedule'),
    text('Timezone', 'spec.timeZone', NONE),
    column(
      'Suspend',
      (object) => (valueAt(object, 'spec', 'suspend') === true ? 'True' : 'False'),
      'boolean',
    ),
    column('Active', (object) => listAt(object, 'status', 'active').length, 'integer'),
    age('Last Schedule', 'status.lastScheduleTime', NONE),
    AGE,
    ...containers('spec.jobTemplate.spec'),
  ],
  HorizontalPodAutoscaler: [
    NAME,
    column('Reference', (object) =>
      ['kind', 'name'].map((key) => textAt(object, 'spec', 'scaleTargetRef', key)).join('/'),
    ),
    column('Targets', targets),
    text('MinPods', 'spec.minReplicas', '<unset>'),
    count('MaxPods', 'spec.maxReplicas'),
    count('Replicas', 'status.currentReplicas'),
    AGE,
  ],
  PodDisruptionBudget: [
    NAME,
    text('Min Available', 'spec.minAvailable', 'N/A'),
    text('Max Unavailable', 'spec.maxUnavailable', 'N/A'),
    count('Allowed Disruptions', 'status.disruptionsAllowed'),
    AGE,
  ],
};
