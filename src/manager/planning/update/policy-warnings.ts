/** What a command says when its change takes a protection from a volume, or asks for one in vain. */
import type { Service } from '../../../model/objects.ts';
import { immovablePath } from '../../../model/placement/host-paths.ts';
import { DEFAULT_RETENTION, type VolumePolicy, type BackupPolicy } from '../../../model/volumes/policy.ts';
import { namesOf, mountsOfVolume } from '../../../model/volumes/policy-rules.ts';
import {
  loweredRules,
  policyAtTarget,
  retained,
  loweredText,
  retainedManual,
} from '../../../model/volumes/retention.ts';
import { backupsOf, liveVolumes, servicesWithPolicies, statedPolicy } from '../../state/managed-volumes.ts';
import type { StateView } from '../../state/view.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { dataAt, defaultTarget, effectiveBackup, policyOf } from '../../state/volume-policy.ts';
import { compact } from '../../../base/compact.ts';

const ENDED = 'is no longer backed up (x-backup); its backups stay';
const UNDO = '. Deploy your earlier settings again if you did not mean that';

/** Of each list, only the first loss is reported. */
const PROTECTIONS: readonly (readonly [text: string, of: (policy: VolumePolicy) => unknown])[][] = [
  [
    [ENDED, ({ backup }) => backup],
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
  if (before.backup && after.backup && before.backup.to === after.backup.to) {
    const lowered = loweredText(before.backup, after.backup);
    if (lowered !== null) texts.push(lowered);
  }
  if (after.capture?.mode === 'live' && before.capture?.mode !== 'live')
    texts.push('is now captured while its writers run, so its backups and copies may be inconsistent');
  return texts;
}

/** A new policy also rules the backups that its target has already. */
function surplusWarnings(view: StateView, service: Service): string[] {
  return (service.spec.volumePolicies ?? []).flatMap((policy) => {
    const current = servicesWithPolicies(view).map(({ spec }) => spec);
    if (policy.backup === undefined || policyAtTarget(current, policy) !== undefined) return [];
    return surplusOf(view, namesOf(service, policy.source), policy.backup);
  });
}

function surplusOf(view: StateView, names: Iterable<string>, backup: BackupPolicy): string[] {
  if ((backup.to ?? backup.keep) === undefined) return [];
  const { to, keep = DEFAULT_RETENTION } = effectiveBackup(view, backup) ?? {};
  const volumes = [...names].flatMap((name) => liveVolumes(view, name));
  return volumes.flatMap(({ id, name }) => {
    const backups = backupsOf(view, id).filter(({ target }) => target === to);
    const { size } = new Set([...retained(backups, keep), ...retainedManual(backups, keep)]);
    if (size === backups.length) return [];
    return `volume ${name} has ${backups.length} backups at ${to}, and "keep" covers ${size}; its next backup deletes the others. To keep them, raise "keep"`;
  });
}

function completed(view: StateView, policy: VolumePolicy): VolumePolicy {
  return compact({ ...policy, backup: policy.backup && effectiveBackup(view, policy.backup) });
}

/** The default policy, if it takes over a volume whose own backups end. */
function fallbackOf(
  view: StateView,
  services: readonly Service[],
  { source, backup }: VolumePolicy,
): VolumePolicy | undefined {
  if (backup === undefined || defaultTarget(view) === undefined) return undefined;
  const isTaken = services
    .filter(({ spec }) => mountsOfVolume(spec, source).length > 0)
    .some((one) =>
      namesOf(one, source)
        .values()
        .some((name) => dataAt(view, { name })?.isDefault),
    );
  return isTaken ? completed(view, { source, backup: {} }) : undefined;
}

/** No spec shows that the default policy had the volume. */
function optOutWarnings(view: StateView, service: Service): string[] {
  return (service.spec.volumePolicies ?? [])
    .flatMap(({ source, noBackup }) => (noBackup ? [...namesOf(service, source)] : []))
    .filter((name) => policyOf(view, { name })?.backup && !statedPolicy(view, { name })?.backup)
    .map((name) => `volume ${name} ${ENDED}${UNDO}`);
}

function losses(policy: VolumePolicy, left: readonly VolumePolicy[], fallback?: VolumePolicy): string[] {
  const ended = PROTECTIONS.flatMap(
    (list) =>
      list.find(
        ([, of]) => of(policy) !== undefined && ![...left, ...(fallback ? [fallback] : [])].some(of),
      )?.[0] ?? [],
  );
  if (fallback) ended.push(`falls back to the default policy of ${fallback.backup?.to}; its backups stay`);
  return [...ended, ...left.flatMap((one) => weakenings(policy, one))].map(
    (text) => `volume ${policy.source} ${text}${UNDO}`,
  );
}

/** For the volume of a claim whose policy is about to change. */
export function claimPolicyWarnings(view: StateView, stated: VolumePolicy): string[] {
  const { source } = stated;
  const before: VolumePolicy = policyOf(view, { name: source }) ?? { source };
  const after = completed(view, stated);
  const isTaken = defaultTarget(view) && before.backup && !(after.backup ?? after.noBackup);
  const fallback = isTaken ? completed(view, { source, backup: {} }) : undefined;
  const isUnchanged = fallback && !statedPolicy(view, { name: source })?.backup;
  const lost = isUnchanged ? losses(before, [{ ...after, ...fallback }]) : losses(before, [after], fallback);
  return [
    ...lost.map((text) => text.replace('(x-', '(swarmd.')),
    ...(stated.backup && before.backup?.to !== after.backup?.to
      ? surplusOf(view, [source], stated.backup)
      : []),
  ];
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
  const surplus = new Set(
    services.flatMap((one) => [...surplusWarnings(view, one), ...optOutWarnings(view, one)]),
  );
  if (before.length === 0) return [...surplus];
  const next = new Map([...servicesWithPolicies(view), ...services].map((one) => [one.id, one]));
  const after = [...next.values()].flatMap((one) =>
    removed.some(({ id }) => id === one.id) ? [] : (one.spec.volumePolicies ?? []),
  );
  const warnings = before.flatMap((stated) => {
    const policy = completed(view, stated);
    const left = after.filter(({ source }) => source === policy.source).map((one) => completed(view, one));
    const fallback = left.some((one) => one.backup ?? one.noBackup)
      ? undefined
      : fallbackOf(view, services, policy);
    return losses(policy, left, fallback);
  });
  return [...new Set(warnings), ...surplus];
}

/** Where a rollback to `stated` has left `keep` higher. */
export function higherKeepWarnings(
  view: StateView,
  stated: readonly ServiceSpec[],
  restored: readonly ServiceSpec[],
): string[] {
  const inForce = (one: BackupPolicy): BackupPolicy => effectiveBackup(view, one) ?? one;
  const warnings = restored
    .flatMap(({ volumePolicies = [] }) => volumePolicies)
    .flatMap((policy) => {
      const lower = policyAtTarget(stated, policy);
      const rules = lower && policy.backup ? loweredRules(inForce(policy.backup), inForce(lower)) : [];
      const text = rules.map(({ rule, from, to }) => `${rule} ${from}, not ${to}`).join('; ');
      return text === ''
        ? []
        : `a rollback deletes no backups, so "keep" of volume ${policy.source} stays higher (${text}); deploy to lower it`;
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
