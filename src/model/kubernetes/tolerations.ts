/** Tolerations and the effects of taints, as Kubernetes states them. */
import { compact } from '../../base/compact.ts';
import { type TaintEffect, taintEffects, type Toleration } from '../placement/taints.ts';

export const EFFECT_NAMES: Readonly<Record<TaintEffect, string>> = {
  'no-schedule': 'NoSchedule',
  'prefer-no-schedule': 'PreferNoSchedule',
  'no-execute': 'NoExecute',
};

export function effectNamed(name: string | undefined): TaintEffect | undefined {
  return taintEffects.find((one) => EFFECT_NAMES[one] === name);
}

type StatedToleration = Partial<Record<'key' | 'operator' | 'value' | 'effect', string | undefined>>;

export function tolerationOf({ key, operator, value, effect }: StatedToleration): Toleration {
  const isAny = operator === 'Exists' || !key;
  return compact({
    key: key || undefined,
    value: isAny ? undefined : (value ?? ''),
    effect: effectNamed(effect),
  });
}
