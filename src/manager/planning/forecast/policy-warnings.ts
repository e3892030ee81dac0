/** What a command says when its change takes a protection from a volume. */
import type { Service } from '../../../model/objects.ts';
import type { VolumePolicy } from '../../../model/volumes/policy.ts';
import { servicesWithPolicies } from '../../state/managed-volumes.ts';
import type { StateView } from '../../state/view.ts';

/** Of each list, only the first loss is reported. */
const PROTECTIONS: readonly (readonly [text: string, of: (policy: VolumePolicy) => unknown])[][] = [
  [
    ['is no longer backed up (x-backup); its backups stay', ({ backup }) => backup],
    ['is no longer backed up on a schedule', ({ backup }) => backup?.schedule],
  ],
  [
    ['no longer has standby copies (x-copies)', ({ copies }) => copies],
    ['no longer fails over automatically', ({ copies }) => copies?.failover],
  ],
  [['is no longer limited to a single writer', ({ singleWriter }) => singleWriter]],
];

/** For services that are about to be stored or removed. */
export function policyWarnings(
  view: StateView,
  services: readonly Service[],
  removed: readonly { readonly id: string }[],
): string[] {
  const before = [...services, ...removed].flatMap(
    ({ id }) => view.get('service', id)?.spec.volumePolicies ?? [],
  );
  if (before.length === 0) return [];
  const next = new Map([...servicesWithPolicies(view), ...services].map((one) => [one.id, one]));
  const after = [...next.values()].flatMap((one) =>
    removed.some(({ id }) => id === one.id) ? [] : (one.spec.volumePolicies ?? []),
  );
  const warnings = before.flatMap((policy) => {
    const left = after.filter(({ source }) => source === policy.source);
    return PROTECTIONS.flatMap((list) => {
      const lost = list.find(([, of]) => of(policy) !== undefined && !left.some(of));
      return lost === undefined ? [] : `volume ${policy.source} ${lost[0]}`;
    });
  });
  return [...new Set(warnings)];
}
