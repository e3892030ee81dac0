/** What each kind of workload says about the number of its pods and their updates. */
import { defaultUpdateConfig } from '../../../../model/defaults.ts';
import type { ServiceMode, ServiceSpec, UpdateConfig } from '../../../../model/spec.ts';
import { isZero } from '../../../../model/workload/rollout-limits.ts';
import type { TaskCount } from '../../../../model/workload/rollout.ts';
import type { Field } from '../../field.ts';
import type { Manifest } from '../objects.ts';
import { readSeconds, readTaskCount } from '../quantities.ts';
import { compact } from '../../../../base/compact.ts';

type Settings = Partial<Pick<ServiceSpec, 'mode' | 'update' | 'rollback' | 'identity'>>;

const RECREATE: UpdateConfig = { ...defaultUpdateConfig, parallelism: 0 };

/** @param hasOwnDisk its pods have a claim that is for one node at a time. */
export function readController({ kind, apiVersion }: Manifest, spec: Field, hasOwnDisk: boolean): Settings {
  if (kind === 'Pod') return {};
  spec.get('revisionHistoryLimit')?.notApplicable('the stack has its own history');
  if (kind === 'DaemonSet') return { mode: { kind: 'global' }, ...paced(spec, readDaemonUpdate(spec)) };
  const replicas = spec.get('replicas')?.integer() ?? 1;
  const mode: ServiceMode = { kind: 'replicated', replicas };
  if (kind === 'StatefulSet') return { mode, ...readStatefulSet(spec, apiVersion, replicas) };
  if (kind !== 'Deployment') return { mode, ...paced(spec, defaultUpdateConfig) };
  const paused = spec.get('paused');
  if (paused?.boolean() === true) paused.ignore('a changed template is rolled out at once');
  spec.get('rollbackTo')?.ignore('use `swarmd stack rollback`');
  const deadline = spec.get('progressDeadlineSeconds');
  if (deadline?.integer() !== 600)
    deadline?.notApplicable('an update fails after 10 minutes without progress');
  const strategy = spec.get('strategy');
  const rolling = strategy?.get('rollingUpdate');
  if (strategy?.get('type')?.choiceIfSet(['RollingUpdate', 'Recreate']) === 'Recreate') {
    rolling?.notApplicable('the strategy is Recreate');
    return { mode, ...paced(spec, RECREATE) };
  }
  const usual = apiVersion === 'extensions/v1beta1' ? 1 : '25%';
  const config = readRolling(rolling, usual, usual);
  // A second pod would start beside the first, on the same data. Exports and charts spell out the default strategy.
  const stopsFirst = hasOwnDisk && replicas <= 1 && !isZero(config.maxUnavailable);
  return { mode, ...paced(spec, stopsFirst ? defaultUpdateConfig : config) };
}

/** A rollback is an update to an earlier template, so it has the same settings. */
function paced(spec: Field, config: UpdateConfig): Settings {
  const readyMs = readSeconds(spec.get('minReadySeconds')) ?? 0;
  const update = { ...config, delayMs: readyMs, monitorMs: Math.max(config.monitorMs, readyMs) };
  return { update, rollback: update };
}

function readRolling(rolling: Field | undefined, surge: TaskCount, unavailable: TaskCount): UpdateConfig {
  const [maxSurge = surge, maxUnavailable = unavailable] = ['maxSurge', 'maxUnavailable'].map((key) => {
    const field = rolling?.get(key);
    return field && readTaskCount(field);
  });
  if (rolling !== undefined && isZero(maxSurge) && isZero(maxUnavailable))
    throw rolling.error('maxSurge and maxUnavailable are both 0, so no pod could be replaced; raise one');
  if (isZero(maxSurge) && maxUnavailable === 1) return defaultUpdateConfig;
  return { ...defaultUpdateConfig, maxSurge, maxUnavailable };
}

function readDaemonUpdate(spec: Field): UpdateConfig {
  spec.get('templateGeneration')?.accept();
  const type = spec.get('updateStrategy', 'type');
  if (type?.choiceIfSet(['RollingUpdate', 'OnDelete']) === 'OnDelete')
    type.ignore('a changed template is rolled out, one node at a time');
  return readRolling(spec.get('updateStrategy', 'rollingUpdate'), 0, 1);
}

function readStatefulSet(spec: Field, apiVersion: string, replicas: number): Settings {
  for (const key of ['whenDeleted', 'whenScaled']) {
    const policy = spec.get('persistentVolumeClaimRetentionPolicy', key);
    if (policy?.choiceIfSet(['Retain', 'Delete']) === 'Delete') policy.ignore('the volumes are kept');
  }
  const strategy = spec.get('updateStrategy');
  const stated = strategy?.get('type');
  const type =
    stated?.choiceIfSet(['RollingUpdate', 'OnDelete']) ??
    (apiVersion === 'apps/v1beta1' ? 'OnDelete' : 'RollingUpdate');
  const rolling = strategy?.get('rollingUpdate');
  const partition = rolling?.get('partition')?.integer();
  if (type === 'OnDelete') {
    (stated ?? spec).warn(
      `with the update strategy OnDelete${stated === undefined ? `, the default of ${apiVersion},` : ''} a changed template reaches no task; to roll it out, use RollingUpdate and lower its partition step by step`,
    );
  }
  const isParallel = spec.get('podManagementPolicy')?.choice(['', 'OrderedReady', 'Parallel']) === 'Parallel';
  const identity = {
    start: isParallel ? ('parallel' as const) : ('ordered' as const),
    ...compact({
      firstOrdinal: spec.get('ordinals', 'start')?.integer() || undefined,
      partition: (type === 'OnDelete' ? replicas : partition) || undefined,
    }),
  };
  const unavailable = rolling?.get('maxUnavailable');
  const maxUnavailable = unavailable === undefined ? 1 : readTaskCount(unavailable);
  return {
    identity,
    ...paced(spec, maxUnavailable === 1 ? defaultUpdateConfig : { ...defaultUpdateConfig, maxUnavailable }),
  };
}
