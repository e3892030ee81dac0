/** Taints keep tasks off a node, unless they tolerate them. */

/** `no-execute` also moves the tasks that run. */
export type TaintEffect = 'no-schedule' | 'prefer-no-schedule' | 'no-execute';

export interface Taint {
  readonly key: string;
  readonly value: string;
  readonly effect: TaintEffect;
}

/** An absent member matches every taint. */
export interface Toleration {
  readonly key?: string;
  readonly value?: string;
  readonly effect?: TaintEffect;
  /** While any node has a matching taint, the task runs only on such nodes. */
  readonly exclusive?: boolean;
}

export const taintEffects: readonly TaintEffect[] = ['no-schedule', 'prefer-no-schedule', 'no-execute'];

/** The most taints of a node, and the most tolerations of a service. */
export const TAINTS_MAX = 64;

export function tolerates({ key, value, effect }: Toleration, taint: Taint): boolean {
  return (
    (key ?? taint.key) === taint.key &&
    (value ?? taint.value) === taint.value &&
    (effect ?? taint.effect) === taint.effect
  );
}

/** The taints that none of the tolerations matches. */
export function untolerated(taints: Iterable<Taint> = [], tolerations: readonly Toleration[] = []): Taint[] {
  return [...taints].filter((taint) => !tolerations.some((one) => tolerates(one, taint)));
}

/** The taint that keeps new tasks with these tolerations off a node. */
export function barringTaint(
  taints?: Iterable<Taint>,
  tolerations?: readonly Toleration[],
): Taint | undefined {
  return taints && untolerated(taints, tolerations).find(({ effect }) => effect !== 'prefer-no-schedule');
}

/** The taint that stops running tasks with these tolerations. */
export function evictingTaint(
  taints?: Iterable<Taint>,
  tolerations?: readonly Toleration[],
): Taint | undefined {
  return taints && untolerated(taints, tolerations).find(({ effect }) => effect === 'no-execute');
}

/** Whether one of the taints matches an exclusive toleration. */
export function matchesExclusive(
  taints: Iterable<Taint> = [],
  tolerations: readonly Toleration[] = [],
): boolean {
  const exclusive = tolerations.filter((one) => one.exclusive === true);
  return exclusive.length > 0 && [...taints].some((taint) => exclusive.some((one) => tolerates(one, taint)));
}

/** `role=public:no-schedule`. */
export function taintText({ key, value, effect }: Taint): string {
  return `${key}${value === '' ? '' : `=${value}`}:${effect}`;
}

/** `role=public:no-schedule,exclusive`, without the absent parts; `*` is any key. */
export function tolerationText({ key = '*', value, effect, exclusive }: Toleration): string {
  const parts = [
    value === undefined ? '' : `=${value}`,
    effect ? `:${effect}` : '',
    exclusive ? ',exclusive' : '',
  ];
  return key + parts.join('');
}
