/** `x-backup`, `x-copies`, `x-capture` and `x-single-writer` of top-level volumes. Each service that mounts one gets them. */
import { compact } from '../../base/compact.ts';
import { deepEqual } from '../../base/deep-equal.ts';
import { parseServiceSpec } from '../../model/validation/service.ts';
import { policyProblems } from '../../model/validation/workload/volume-policies.ts';
import {
  mountsOfVolume,
  namesOf,
  needsFence,
  policyConflict,
  withImpliedSettings,
  writersOf,
  mountSource,
} from '../../model/volumes/policy-rules.ts';
import {
  type BackupPolicy,
  captureModes,
  type CopiesPolicy,
  DEFAULT_CAPTURE,
  DEFAULT_COPIES,
  type VolumePolicy,
} from '../../model/volumes/policy.ts';
import { checkSpec } from './check-specs.ts';
import { composeError } from './compose-error.ts';
import type { Declared, StackVolume, LoadContext } from './load-context.ts';
import type { ReadService } from './service/sharing.ts';
import {
  bool,
  choice,
  durationMs,
  fields,
  get,
  integer,
  optional,
  type Reader,
  text,
  textList,
  warn,
  type Warnings,
  wrongKind,
  itemsOf,
} from './yaml/reader.ts';
import type { MappingNode } from './yaml/tree.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { PROJECT_LABEL } from '../../model/stack/project.ts';
import { isNamedVolume } from '../../model/volumes/mounts.ts';

/** @param prefix that of the keys. */
export function readVolumePolicy(
  source: string,
  node: MappingNode,
  path: string,
  warnings: Warnings,
  prefix = 'x-',
): StackVolume['policy'] {
  const capture = optional(
    node,
    path,
    `${prefix}capture`,
    fields(warnings, { mode: choice(captureModes), maxPause: durationMs }),
  );
  const backup = optional(node, path, `${prefix}backup`, backupReader(warnings));
  const value = compact({
    source,
    backup: backup || undefined,
    noBackup: backup === false || undefined,
    copies: optional(node, path, `${prefix}copies`, copiesReader(warnings)),
    capture: capture && {
      mode: capture.mode ?? DEFAULT_CAPTURE.mode,
      maxPauseMs: capture.maxPause ?? DEFAULT_CAPTURE.maxPauseMs,
    },
    singleWriter: optional(node, path, `${prefix}single-writer`, bool) || undefined,
  });
  for (const [part, problem] of policyProblems(value))
    throw composeError((get(node, prefix + part) ?? node).mark, `${path}.${prefix}${part}: ${problem}`);
  return Object.keys(value).length === 1 ? undefined : { value, mark: node.mark };
}

function backupReader(warnings: Warnings): Reader<BackupPolicy | false> {
  const count = integer(0);
  const keep = fields(warnings, {
    last: count,
    hourly: count,
    daily: count,
    weekly: count,
    monthly: count,
    yearly: count,
  });
  return (node, path) => {
    if (node.kind === 'scalar' && /^(true|false)$/i.test(String(node.value))) return bool(node, path) && {};
    if (node.kind !== 'mapping')
      throw wrongKind(node, path, 'true, false, or a policy such as { to: offsite }');
    const policy = fields(warnings, {
      to: text,
      schedule: text,
      timeZone: text,
      keep,
      exclude: textList,
    })(node, path);
    if (policy.to === '')
      throw composeError(node.mark, `${path} needs the name of a backup target, such as to: offsite`);
    return policy;
  };
}

function copiesReader(warnings: Warnings): Reader<CopiesPolicy> {
  const failover: Reader<CopiesPolicy['failover']> = (node, path) => {
    if (node.kind === 'scalar' && node.value === 'manual') return undefined;
    if (node.kind !== 'mapping')
      throw wrongKind(node, path, 'manual, or a rule such as { after: 2m, max_loss: 15m }');
    const { after, maxLoss } = fields(warnings, { after: durationMs, maxLoss: durationMs })(node, path);
    if (after === undefined || maxLoss === undefined)
      throw composeError(
        node.mark,
        `${path} needs both \`after\` and \`max_loss\`, because a failover loses the latest writes`,
      );
    return { afterMs: after, maxLossMs: maxLoss };
  };
  return (node, path) => {
    const given = fields(warnings, { count: integer(1), every: durationMs, failover })(node, path);
    const { count = DEFAULT_COPIES.count, every = DEFAULT_COPIES.everyMs } = given;
    return compact({ count, everyMs: every, failover: given.failover });
  };
}

const MOUNT_KEYS = ['x-backup', 'x-capture', 'x-copies'];

/** A bind or an anonymous volume has no declaration, so its mount states its policy. */
function withMountPolicies({ key, node, spec }: ReadService, warnings: Warnings): ServiceSpec {
  const list = get(node, 'volumes');
  const volumePolicies = [...(list === undefined ? [] : itemsOf(list, `services.${key}.volumes`))].flatMap(
    ([item, at]) => {
      if (item.kind !== 'mapping') return [];
      const entries = new Map(
        MOUNT_KEYS.flatMap((name) => {
          const entry = item.entries.get(name);
          return entry ? [[name, entry] as const] : [];
        }),
      );
      const source = mountSource(spec, { target: optional(item, at, 'target', text) ?? '' });
      if (!mountsOfVolume(spec, source).some(isNamedVolume))
        return readVolumePolicy(source, { ...item, entries }, at, warnings)?.value ?? [];
      for (const [name, { mark }] of entries)
        warn(warnings, mark, `${at}.${name}`, `ignored here; write ${name} of the top-level volume`);
      return [];
    },
  );
  return volumePolicies.length === 0 ? spec : withImpliedSettings({ ...spec, volumePolicies });
}

/** Changes the specs of `services`, whose shares must be linked. */
export function applyVolumePolicies(
  services: readonly ReadService[],
  { volumes }: Declared,
  root: MappingNode,
  {
    warnings,
    hasDisabled,
    isProject,
  }: Pick<LoadContext, 'warnings' | 'isProject'> & { readonly hasDisabled: boolean },
): void {
  const change = (service: ReadService, spec: ServiceSpec): void => {
    // `up` adds the label later.
    const labels = { ...spec.labels, ...(isProject && { [PROJECT_LABEL]: 'true' }) };
    if (spec !== service.spec)
      checkSpec(parseServiceSpec({ ...spec, labels }), root, ['services', service.key], spec.task);
    service.spec = spec;
  };
  for (const service of services) change(service, withMountPolicies(service, warnings));
  const users = () => services.map(({ key, spec }) => ({ id: key, spec }));
  const seen = new Map<string, VolumePolicy>();
  // By name, so that the order of the declarations is no change.
  for (const [key, { name, policy }] of [...volumes].sort(([, a], [, b]) => (a.name < b.name ? -1 : 1))) {
    if (policy === undefined || deepEqual(seen.get(name), policy.value)) continue;
    const { value, mark } = policy;
    const error = (problem: string): Error => composeError(mark, `volumes.${key}: ${problem}`);
    if (seen.has(name)) throw error(`another declaration of ${name} has a different policy; keep one`);
    seen.set(name, value);
    const holders = users().filter(({ spec }) => mountsOfVolume(spec, name).length > 0);
    if (holders.length === 0) {
      if (!hasDisabled)
        throw error(
          'no service mounts it, so its policy would have no effect; mount it, or remove the policy',
        );
      warn(
        warnings,
        mark,
        `volumes.${key}`,
        'its policy is not deployed: no service of the active profiles mounts it',
      );
    }
    const fenced = needsFence(value) ? holders.flatMap((one) => writersOf(users(), namesOf(one, name))) : [];
    for (const service of services) {
      let { spec } = service;
      if (fenced.some(({ id }) => id === service.key))
        spec = { ...spec, task: { whenCutOff: 'stop', ...spec.task } };
      if (holders.some(({ id }) => id === service.key))
        spec = withImpliedSettings({ ...spec, volumePolicies: [...(spec.volumePolicies ?? []), value] });
      change(service, spec);
    }
    const [conflict] = holders.flatMap((one) => policyConflict(users(), one, value, ({ id }) => id) ?? []);
    if (conflict !== undefined) throw error(conflict);
  }
}
