/** What a command says when its change takes a protection from a volume, or asks for one in vain. */
import type { Service } from '../../../model/objects.ts';
import { immovablePath } from '../../../model/placement/host-paths.ts';
import { DEFAULT_RETENTION, type Retention, type VolumePolicy } from '../../../model/volumes/policy.ts';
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

function weakenings(before: VolumePolicy, after: VolumePolicy): string[] {
  const texts: string[] = [];
  // Retention applies only at the policy's target.
  if (before.backup !== undefined && before.backup.to === after.backup?.to) {
    const [was, is] = [before.backup.keep ?? DEFAULT_RETENTION, after.backup.keep ?? DEFAULT_RETENTION];
    const lowered = (Object.keys(was) as (keyof Retention)[])
      .filter((rule) => (is[rule] ?? 0) < (was[rule] ?? 0))
      .map((rule) => `${rule} from ${was[rule]} to ${is[rule] ?? 0}`);
    if (lowered.length > 0)
      texts.push(`keeps fewer backups (${lowered.join(', ')}); its next backup deletes the others`);
  }
  if (after.capture?.mode === 'live' && before.capture?.mode !== 'live')
    texts.push('is now captured while its writers run, so its files may disagree');
  return texts;
}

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
    const ended = PROTECTIONS.flatMap(
      (list) => list.find(([, of]) => of(policy) !== undefined && !left.some(of))?.[0] ?? [],
    );
    return [...ended, ...left.flatMap((one) => weakenings(policy, one))].map(
      (text) => `volume ${policy.source} ${text}`,
    );
  });
  return [...new Set(warnings)];
}

/** A copy goes only to a node that could run the tasks. */
export function copyWarnings({ spec }: Service): string[] {
  const copied = spec.volumePolicies?.filter(({ copies }) => copies !== undefined) ?? [];
  const path = copied.length === 0 ? undefined : immovablePath(spec);
  if (path === undefined) return [];
  return copied.map(
    ({ source }) =>
      `volume ${source} gets no standby copy while ${spec.name} also uses ${path} of its node; use a config or a volume for that`,
  );
}
