/**
 * What a cluster below feature level 3 cannot store of a compose file.
 *
 * Invariant: a file that 0.1.0 deployed still deploys while a cluster is being upgraded. The keys that it ignored are
 * omitted, each with a warning. A key that it refused has no row here: the managers refuse it and name those to upgrade.
 */
import { deepEqual } from '../base/deep-equal.ts';
import { mapContainers } from '../model/pod.ts';
import type { ContainerSpec, ServiceSpec } from '../model/spec.ts';
import { withoutShare, withoutSharedNetwork } from './without-shares.ts';

/** The feature level from which the managers store stacks, and the settings below. */
export const STACKS_LEVEL = 3;

export interface NewerSetting {
  /** The key below a service in a compose file. */
  readonly key: string;
  /** The feature level that it needs, if that is below {@link STACKS_LEVEL}. */
  readonly level?: number;
  /** The spec as it would be without the key; an equal spec if it does not use it. */
  omit(spec: ServiceSpec, stack: ReadonlyMap<string, ServiceSpec>): ServiceSpec;
}

function containerSetting(key: string, field: 'privileged' | 'pullPolicy' | 'clearArgs'): NewerSetting {
  const omit = ({ [field]: _omitted, ...rest }: ContainerSpec): ContainerSpec => rest;
  return { key, omit: (spec) => ({ ...spec, task: mapContainers(spec.task, omit) }) };
}

function withoutHostIps({ endpoint, ...spec }: ServiceSpec): ServiceSpec {
  const ports = endpoint.ports.map(({ hostIps: _omitted, ...port }) => port);
  return { ...spec, endpoint: { ...endpoint, ports } };
}

function withoutVolumeAffinity({ task, ...spec }: ServiceSpec): ServiceSpec {
  const { volumeAffinity: _omitted, ...placement } = task.placement;
  return { ...spec, task: { ...task, placement } };
}

function withoutApiAccess({ task: { apiAccess: _omitted, ...task }, ...spec }: ServiceSpec): ServiceSpec {
  return { ...spec, task };
}

const newerSettings: readonly NewerSetting[] = [
  { key: 'the address of a port (it is published on all addresses)', level: 2, omit: withoutHostIps },
  { key: 'deploy.placement.x-volume-affinity', level: 2, omit: withoutVolumeAffinity },
  { key: 'x-api-access', level: 2, omit: withoutApiAccess },
  { key: 'network_mode: service', omit: withoutSharedNetwork },
  { key: 'ipc: service', omit: (spec) => withoutShare(spec, 'ipc') },
  { key: 'pid: service', omit: (spec) => withoutShare(spec, 'pid') },
  { key: 'deploy.x-auto-update', omit: ({ autoUpdate: _omitted, ...spec }) => spec },
  containerSetting('privileged', 'privileged'),
  containerSetting('pull_policy', 'pullPolicy'),
  containerSetting('command: []', 'clearArgs'),
  { key: 'depends_on', omit: ({ dependsOn: _omitted, ...spec }) => spec },
];

/** The services without the settings that a cluster at `level` lacks, and a warning for each one that is omitted. */
export function omitNewerSettings(
  services: readonly ServiceSpec[],
  level = STACKS_LEVEL - 1,
): { readonly services: readonly ServiceSpec[]; readonly warnings: readonly string[] } {
  const settings = newerSettings.filter((setting) => (setting.level ?? STACKS_LEVEL) > level);
  const warnings: string[] = [];
  const byName = new Map(services.map((spec) => [spec.name, spec]));
  const reduced = services.map((service) =>
    settings.reduce((spec, setting) => {
      const without = setting.omit(spec, byName);
      if (!deepEqual(spec, without))
        warnings.push(
          `service ${spec.name}: ${setting.key} is ignored until the cluster is at feature level ${setting.level ?? STACKS_LEVEL}; upgrade all managers, then deploy again`,
        );
      return without;
    }, service),
  );
  return { services: reduced, warnings };
}
