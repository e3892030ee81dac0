/** The lines of `service inspect --pretty` for affinities, tolerations, limits by attribute and alternative constraints. */
import { alternativesText } from '../model/placement/requirements.ts';
import type { Placement } from '../model/spec.ts';
import { tolerationText } from '../model/placement/taints.ts';
import { placementSettings } from '../model/settings/placement.ts';
import { withDetails } from './pretty-container.ts';
import { type Line, line } from './setting-lines.ts';

export function placementRuleLines(placement: Placement): Line[] {
  const { anyOf = [], tolerations = [], spreadLimits = [], replicaLimits = [] } = placement;
  const spreads = spreadLimits.map(
    ({ key, maxSkew, minDomains, ignoreEmpty }) =>
      `${key} (skew ${maxSkew}${minDomains === undefined ? '' : `, at least ${minDomains} values`}${ignoreEmpty === true ? ', among values in use' : ''})`,
  );
  const affinities = placement.affinities?.map(({ kind, service, label, topology, required }) =>
    withDetails(`${kind === 'affinity' ? 'near' : 'away from'} ${service ?? `label ${label}`}`, [
      topology && `by ${topology}`,
      !required && 'preferred',
    ]),
  );
  return [
    line(placementSettings.affinities, affinities?.join(', ')),
    line(placementSettings.anyOf, alternativesText(anyOf)),
    line(placementSettings.tolerations, tolerations.map(tolerationText).join(', ')),
    line(placementSettings.spreadLimits, spreads.join(', ')),
    line(
      placementSettings.replicaLimits,
      replicaLimits.map(({ key, max }) => `${max} per ${key}`).join(', '),
    ),
  ];
}
