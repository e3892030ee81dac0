/** What each kind of workload says about the number of its pods and their updates. */
import { defaultUpdateConfig } from '../../../../model/defaults.ts';
import type { ServiceMode, ServiceSpec, UpdateConfig } from '../../../../model/spec.ts';
import { isZero } from '../../../../model/workload/rollout-limits.ts';
import type { RolloutConfig, TaskCount } from '../../../../model/workload/rollout.ts';
import type { Field } from '../../field.ts';
import type { Manifest } from '../objects.ts';
import { readSeconds, readTaskCount } from '../quantities.ts';
import { compact } from '../../../../base/compact.ts';
import { LEVEL_0_4, supports } from '../../../../base/feature-level.ts';

type Settings = Partial<Pick<ServiceSpec, 'mode' | 'update' | 'rollback' | 'identity' | 'rollout'>>;

const RECREATE: UpdateConfig = { ...defaultUpdateConfig, parallelism: 0 };
/** Only a Deployment has a deadline in Kubernetes. The others get its default, which ends the wait of `stack deploy`. */
const ROLLING: RolloutConfig = { strategy: 'rolling', progressDeadlineMs: 600_000 };
const ON_DELETE: RolloutConfig = { ...ROLLING, strategy: 'on-delete' };

/** @param hasOwnDisk its pods have a claim that is for one node at a time. */
export function readController({ kind, apiVersion }: Manifest, spec: Field, hasOwnDisk: boolean): Settings {
  if (kind === 'Pod') return {};
  spec.get('revisionHistoryLimit')?.notApplicable('the stack has its own history');
  if (kind === 'DaemonSet') return { mode: { kind: 'global' }, ...readDaemonSet(spec) };
  const replicas = spec.get('replicas')?.integer() ?? 1;
  const mode: ServiceMode = { kind: 'replicated', replicas };
  if (kind === 'StatefulSet') return { mode, ...readStatefulSet(spec, apiVersion) };
  if (kind !== 'Deployment') return { mode, rollout: ROLLING, ...paced(spec, defaultUpdateConfig) };
  spec.get('rollbackTo')?.ignore('use `swarmd stack rollback`');
  const rollout = {
    ...ROLLING,
    ...compact({
      paused: spec.get('paused')?.boolean() || undefined,
      progressDeadlineMs: readSeconds(spec.get('progressDeadlineSeconds')) || undefined,
    }),
  };
  const strategy = spec.get('strategy');
  const rolling = strategy?.get('rollingUpdate');
  if (strategy?.get('type')?.choiceIfSet(['RollingUpdate', 'Recreate']) === 'Recreate') {
    rolling?.notApplicable('the strategy is Recreate');
    return { mode, rollout: { ...rollout, strategy: 'recreate' }, ...paced(spec, RECREATE) };
  }
  const usual = apiVersion === 'extensions/v1beta1' ? 1 : '25%';
  const config = readRolling(rolling, usual, usual);
  // A second pod would start beside the first, on the same data. Exports and charts spell out the default strategy.
  const stopsFirst = hasOwnDisk && replicas <= 1 && !isZero(config.maxUnavailable);
  return { mode, rollout, ...paced(spec, stopsFirst ? defaultUpdateConfig : config) };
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

function readDaemonSet(spec: Field): Settings {
  spec.get('templateGeneration')?.accept();
  const type = spec.get('updateStrategy', 'type')?.choiceIfSet(['RollingUpdate', 'OnDelete']);
  return {
    rollout: type === 'OnDelete' ? ON_DELETE : ROLLING,
    ...paced(spec, readRolling(spec.get('updateStrategy', 'rollingUpdate'), 0, 1)),
  };
}

/** The managers act on the stored document. */
export function readClaimRetention(spec: Field, level = LEVEL_0_4): void {
  for (const key of ['whenDeleted', 'whenScaled']) {
    const policy = spec.get('persistentVolumeClaimRetentionPolicy', key);
    if (policy?.choiceIfSet(['Retain', 'Delete']) === 'Delete' && !supports(level, 'claims'))
      policy.ignore('the volumes are kept until all managers are upgraded');
  }
}

function readStatefulSet(spec: Field, apiVersion: string): Settings {
  const strategy = spec.get('updateStrategy');
  const stated = strategy?.get('type');
  const type =
    stated?.choiceIfSet(['RollingUpdate', 'OnDelete']) ??
    (apiVersion === 'apps/v1beta1' ? 'OnDelete' : 'RollingUpdate');
  const rolling = strategy?.get('rollingUpdate');
  const partition = rolling?.get('partition')?.integer();
  if (type === 'OnDelete' && stated === undefined)
    spec.warn(
      `the default update strategy of ${apiVersion} is OnDelete: a task gets a changed template only when it is removed`,
    );
  const isParallel = spec.get('podManagementPolicy')?.choice(['', 'OrderedReady', 'Parallel']) === 'Parallel';
  const identity = {
    start: isParallel ? ('parallel' as const) : ('ordered' as const),
    ...compact({
      firstOrdinal: spec.get('ordinals', 'start')?.integer() || undefined,
      partition: (type === 'OnDelete' ? 0 : partition) || undefined,
    }),
  };
  const unavailable = rolling?.get('maxUnavailable');
  const maxUnavailable = unavailable === undefined ? 1 : readTaskCount(unavailable);
  return {
    identity,
    rollout: type === 'OnDelete' ? ON_DELETE : ROLLING,
    ...paced(spec, maxUnavailable === 1 ? defaultUpdateConfig : { ...defaultUpdateConfig, maxUnavailable }),
  };
}
