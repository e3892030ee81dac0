/** A workload as a service. */
import { defaultServiceSpec } from '../../../../model/defaults.ts';
import { localVolumeSources, writtenSources } from '../../../../model/placement/local-volumes.ts';
import type { Labels, Placement, RestartPolicy, ServiceSpec } from '../../../../model/spec.ts';
import { NAME_LENGTH_MAX } from '../../../../model/validation/names.ts';
import type { Field } from '../../field.ts';
import { annotationsOf, passOverAnnotations } from '../annotations.ts';
import { matchesLabels, readLabelSelector, selectorOfLabels, selectorText } from '../label-selector.ts';
import { acceptServerMetadata } from '../manifests.ts';
import { fitName, podNameStem } from '../names.ts';
import type { Manifest, Workload } from '../objects.ts';
import { readUnreachableGrace } from '../placement/outages.ts';
import { readPlacement } from '../placement/placement.ts';
import type { PodContext, Sources } from '../pod/context.ts';
import { isOnHostNetwork } from '../pod/network.ts';
import { type Pod, readPod } from '../pod/pod.ts';
import { ORDINAL, TASK_ID, type Text } from '../pod/text.ts';
import type { Claim } from '../storage/claims.ts';
import { readController, readClaimRetention } from './controllers.ts';
import { readJobPolicies } from './job-policies.ts';
import { readJob, readSchedule } from './jobs.ts';
import { readPodDeadline, withAnnotations } from './template.ts';
import { compact } from '../../../../base/compact.ts';

export interface PodWorkload extends Workload {
  readonly podSpec: Field;
  readonly claims: ReadonlySet<Claim>;
}

const CONDITIONS = { Always: 'any', OnFailure: 'on-failure', Never: 'none' } as const;
/** The kubelet's back-off. */
const RESTART = { delayMs: 10_000, maxAttempts: 0, windowMs: 0, backoff: { factor: 2, maxDelayMs: 300_000 } };

/** The API's view of each pod has its own copy of them. */
export const POD_ENTRIES_MAX = 1_000;

/** @param key the name of its service within the stack. */
export function readWorkload(manifest: Manifest, key: string, sources: Sources): PodWorkload {
  const { kind, field } = manifest;
  const isJob = kind === 'Job' || kind === 'CronJob';
  const outer = field.required('spec');
  const controller =
    kind === 'CronJob' ? readTemplate(outer.required('jobTemplate')).required('spec') : outer;
  const context = contextOf(manifest, key, controller, sources);
  const { spec: podSpec, labels: podLabels } = context;
  const claims = kind === 'StatefulSet' ? controller.list('volumeClaimTemplates') : [];
  if (Object.keys(podLabels).length + podSpec.list('volumes').length + claims.length > POD_ENTRIES_MAX)
    throw podSpec.error(`a pod has at most ${POD_ENTRIES_MAX} labels and volumes`);
  if (kind !== 'Pod') checkSelector(controller.get('selector'), kind, podLabels);

  const policy = podSpec.get('restartPolicy')?.choiceIfSet(['Always', 'OnFailure', 'Never']) ?? 'Always';
  const restart: RestartPolicy = { condition: CONDITIONS[policy], ...RESTART };
  const job = isJob ? readJob(manifest, controller, restart) : undefined;
  if (kind === 'StatefulSet') readClaimRetention(controller, sources.stack.cluster?.level);
  const pod = readPod(context, isJob || policy !== 'Always');
  const policies =
    job &&
    readJobPolicies(controller, {
      pod: context,
      mainName: pod.mainName,
      mayRetry: job.restart.condition !== 'none',
    });
  const hasOwnDisk = pod.claims.values().some(({ local }) => local?.isForOneNode === true);
  const spec: ServiceSpec = {
    ...defaultServiceSpec,
    name: sources.stack.fullName(key),
    labels: manifest.labels,
    task: {
      ...withAnnotations(pod.task, context),
      restart: job?.restart ?? restart,
      placement: placementOf(context, pod),
      ...(manifest.claims?.isFenced && writtenSources(pod.task).length > 0 && { whenCutOff: 'stop' }),
    },
    // Clients reach pods through Services, so the workload needs no virtual IP.
    endpoint: { mode: 'dnsrr', ports: pod.hostPorts },
    ...(job === undefined
      ? readController(manifest, controller, hasOwnDisk)
      : { mode: job.mode, job: { ...job.job, ...policies } }),
    ...compact({
      schedule: kind === 'CronJob' ? readSchedule(outer) : undefined,
      taskDeadlineMs: readPodDeadline(podSpec, isJob || kind === 'Pod'),
      unreachableGraceMs: readUnreachableGrace(kind, podSpec, pod.task),
    }),
  };
  return { manifest, podLabels, ports: pod.ports, spec, podSpec, claims: pod.claims };
}

/** Reads the metadata of a template of pods or jobs, and returns the template. */
function readTemplate(field: Field): Field {
  const metadata = field.get('metadata');
  if (metadata !== undefined) acceptServerMetadata(metadata);
  // Kubernetes, too, names what it creates by itself.
  for (const key of ['name', 'namespace', 'labels']) metadata?.get(key)?.accept();
  passOverAnnotations({ field });
  return field;
}

function contextOf(manifest: Manifest, key: string, controller: Field, sources: Sources): PodContext {
  const { kind, name } = manifest;
  const isJob = kind === 'Job' || kind === 'CronJob';
  const field = kind === 'Pod' ? manifest.field : readTemplate(controller.required('template'));
  const spec = field.required('spec');
  const isIndexed =
    kind === 'StatefulSet' ||
    (isJob && controller.get('completionMode')?.choiceIfSet(['NonIndexed', 'Indexed']) === 'Indexed');
  const generated: Text = [podNameStem(name, isIndexed), isIndexed ? ORDINAL : TASK_ID];
  return {
    ...sources,
    manifest,
    key,
    spec,
    name: kind === 'Pod' ? [fitName(name, NAME_LENGTH_MAX)] : generated,
    isIndexed,
    labels: {
      ...(kind === 'Job' && { 'job-name': name, 'batch.kubernetes.io/job-name': name }),
      ...field.get('metadata', 'labels')?.textMap(),
    },
    annotations: Object.fromEntries(annotationsOf({ field }).map(([label, value]) => [label, value.text()])),
    containers: [...spec.list('initContainers'), ...spec.required('containers').items()],
  };
}

/** Old API versions need no selector. One that is there must select the workload's own pods. */
function checkSelector(field: Field | undefined, kind: string, labels: Labels): void {
  if (field === undefined) return;
  const selector =
    kind === 'ReplicationController' ? selectorOfLabels(field.textMap()) : readLabelSelector(field);
  if (!matchesLabels(selector, labels))
    throw field.error(
      `${selectorText(selector)} does not select the pods of the template; make it match template.metadata.labels`,
    );
}

function placementOf({ manifest, spec, labels, stack }: PodContext, { task, claims, ports }: Pod): Placement {
  const isGlobal = manifest.kind === 'DaemonSet';
  const placement = readPlacement(
    spec,
    labels,
    isGlobal,
    [...claims].flatMap(({ nodes }) => (nodes === undefined ? [] : [nodes])),
    stack.isStored,
  );
  if (isGlobal) return placement;
  return {
    ...placement,
    // Two such pods on one node would need the same ports.
    ...(isOnHostNetwork(spec) && ports.length > 0 && { maxReplicasPerNode: 1 }),
    // A pod never starts without the data of its claim.
    ...(localVolumeSources(task).length > 0 && { volumeAffinity: 'required' }),
  };
}
