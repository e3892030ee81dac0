/** Translates resources, the upgrade strategy and the launch back-off. */
import { defaultRestartPolicy, defaultUpdateConfig, NANO_CPUS_MIN } from '../../../model/defaults.ts';
import type { ResourceAmount, RestartPolicy, UpdateConfig } from '../../../model/spec.ts';
import type { TaskCount } from '../../../model/workload/rollout.ts';
import type { Field } from '../field.ts';
import { amount, durationMs } from './values.ts';
import { compact } from '../../../base/compact.ts';

const MIB = 1024 * 1024;
/** Mesos sets no lower memory limit than this. */
const MEMORY_LIMIT_MIB_MIN = 32;
const RESERVED_MIB_MIN = 4;

/** In Marathon's units: cores and MiB. */
export interface Resources {
  readonly cpus: number;
  readonly mem: number;
  readonly disk: number;
  readonly gpus: number;
}

export function readResources(owner: Field | undefined): Resources {
  const disk = amount(owner, 'disk', 0);
  if (disk > 0) owner?.get('disk')?.notApplicable('disk space is neither reserved nor limited');
  const gpus = owner?.get('gpus')?.integer() ?? 0;
  return { cpus: amount(owner, 'cpus', 1), mem: amount(owner, 'mem', 128), disk, gpus };
}

function nanoCpus(cpus: number): number | undefined {
  return cpus === 0 ? undefined : Math.max(NANO_CPUS_MIN, Math.round(cpus * 1e9));
}

function memoryBytes(mib: number, least: number): number | undefined {
  return mib === 0 ? undefined : Math.round(Math.max(mib, least) * MIB);
}

export function reservationOf(containers: readonly Resources[]): ResourceAmount {
  const sum = (key: keyof Resources): number => containers.reduce((total, one) => total + one[key], 0);
  return compact({
    nanoCpus: nanoCpus(sum('cpus')),
    memoryBytes: memoryBytes(sum('mem'), RESERVED_MIB_MIN),
    generic: sum('gpus') === 0 ? undefined : { gpu: sum('gpus') },
  });
}

/** `cpus` is a share and `mem` a cap, unless `resourceLimits` says otherwise. */
export function readLimits(owner: Field, { mem }: Resources): ResourceAmount {
  const limits = owner.get('resourceLimits');
  const limit = (key: string, fallback: number): number =>
    limits?.get(key)?.text() === 'unlimited' ? 0 : amount(limits, key, fallback);
  return compact({
    nanoCpus: nanoCpus(limit('cpus', 0)),
    memoryBytes: memoryBytes(limit('mem', mem), MEMORY_LIMIT_MIB_MIN),
  });
}

/** The keys of the first delay, the factor and the longest delay. */
type BackoffKeys = readonly [delay: string, factor: string, max: string];

export function readRestartPolicy(
  owner: Field | undefined,
  [delay, factorKey, max]: BackoffKeys,
): RestartPolicy {
  const maxDelayMs = durationMs(owner, max, 300);
  const delayMs = Math.min(durationMs(owner, delay, 1), maxDelayMs);
  const factor = amount(owner, factorKey, 1.15);
  const grows = factor > 1 && delayMs > 0 && maxDelayMs > delayMs;
  return compact({ ...defaultRestartPolicy, delayMs, backoff: grows ? { factor, maxDelayMs } : undefined });
}

function share(strategy: Field | undefined, key: string, fallback: number): number {
  const value = amount(strategy, key, fallback);
  if (value > 1) throw (strategy as Field).required(key).error(`must be from 0 to 1, but is ${value}`);
  return Math.round(value * 10_000) / 100;
}

/**
 * Marathon rounds both counts down, and allows one more task if both are 0. A percentage is used where it gives the same
 * count, because it also holds after scaling.
 * @param isStateful a task with a persistent or external volume never runs beside its replacement.
 */
export function readUpdateConfig(
  strategy: Field | undefined,
  replicas: number,
  isStateful: boolean,
): UpdateConfig {
  const missing = Number((100 - share(strategy, 'minimumHealthCapacity', isStateful ? 0.5 : 1)).toFixed(2));
  const written = share(strategy, 'maximumOverCapacity', 1);
  const over = isStateful ? 0 : written;
  const [surge, unavailable] = [(replicas * over) / 100, Math.floor((replicas * missing) / 100)];
  let maxSurge: TaskCount = over > 0 && Number.isInteger(surge) ? `${over}%` : Math.floor(surge);
  let maxUnavailable: TaskCount = missing === 0 ? 0 : `${missing}%`;
  if (surge < 1 && unavailable === 0 && (replicas > 0 || over + missing === 0)) {
    if (isStateful) maxUnavailable = 1;
    else maxSurge = 1;
  }
  // This rounds down to 0, but lets a task make room for its replacement where Marathon would wait for good.
  if (maxUnavailable === 0 && replicas < 100 && strategy?.get('minimumHealthCapacity') === undefined)
    maxUnavailable = '1%';
  return { ...defaultUpdateConfig, maxSurge, maxUnavailable };
}

/** Reports what only Mesos or Marathon's own scheduler would use. */
export function reportSchedulerSettings(owner: Field | undefined): void {
  const reasons = {
    role: 'quotas belong to stacks; `acceptedResourceRoles` chooses the nodes',
    killSelection: 'scaling down stops the tasks that keep the rest evenly spread',
    unreachableStrategy: 'a task is replaced once its node is down',
    residency: 'a task waits for the node that has its data',
    executorResources: 'swarmd runs no executor',
  };
  for (const [key, reason] of Object.entries(reasons)) owner?.get(key)?.notApplicable(reason);
}
