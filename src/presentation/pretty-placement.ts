/** The lines of `service inspect --pretty` for tolerations, limits by attribute and alternative constraints. */
import { alternativesText } from '../model/placement/requirements.ts';
import type { Placement } from '../model/spec.ts';
import { tolerationText } from '../model/placement/taints.ts';

export function placementRuleLines(placement: Placement): [label: string, value: string][] {
  const { anyOf = [], tolerations = [], spreadLimits = [], replicaLimits = [] } = placement;
  const spreads = spreadLimits.map(
    ({ key, maxSkew, minDomains, ignoreEmpty }) =>
      `${key} (skew ${maxSkew}${minDomains === undefined ? '' : `, at least ${minDomains} values`}${ignoreEmpty === true ? ', among values in use' : ''})`,
  );
  return [
    ['Any of:', alternativesText(anyOf)],
    ['Tolerations:', tolerations.map(tolerationText).join(', ')],
    ['Spread limits:', spreads.join(', ')],
    ['Replica limits:', replicaLimits.map(({ key, max }) => `${max} per ${key}`).join(', ')],
  ];
}
