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
  /** The spec as it would be without the key; an equal spec if it does not use it. */
  omit(spec: ServiceSpec, stack: ReadonlyMap<string, ServiceSpec>): ServiceSpec;
}

function containerSetting(key: string, field: 'privileged' | 'pullPolicy' | 'clearArgs'): NewerSetting {
  const omit = ({ [field]: _omitted, ...rest }: ContainerSpec): ContainerSpec => rest;
  return { key, omit: (spec) => ({ ...spec, task: mapContainers(spec.task, omit) }) };
}

const newerSettings: readonly NewerSetting[] = [
  { key: 'network_mode: service', omit: withoutSharedNetwork },
  { key: 'ipc: service', omit: (spec) => withoutShare(spec, 'ipc') },
  { key: 'pid: service', omit: (spec) => withoutShare(spec, 'pid') },
  { key: 'deploy.x-auto-update', omit: ({ autoUpdate: _omitted, ...spec }) => spec },
  containerSetting('privileged', 'privileged'),
  containerSetting('pull_policy', 'pullPolicy'),
  containerSetting('command: []', 'clearArgs'),
  { key: 'depends_on', omit: ({ dependsOn: _omitted, ...spec }) => spec },
];

/** The services without the settings that need {@link STACKS_LEVEL}, and a warning for each one that is omitted. */
export function omitNewerSettings(
  services: readonly ServiceSpec[],
  settings: readonly NewerSetting[] = newerSettings,
): { readonly services: readonly ServiceSpec[]; readonly warnings: readonly string[] } {
  const warnings: string[] = [];
  const byName = new Map(services.map((spec) => [spec.name, spec]));
  const reduced = services.map((service) =>
    settings.reduce((spec, setting) => {
      const without = setting.omit(spec, byName);
      if (!deepEqual(spec, without))
        warnings.push(
          `service ${spec.name}: ${setting.key} is ignored until the cluster is at feature level ${STACKS_LEVEL}; upgrade all managers, then deploy again`,
        );
      return without;
    }, service),
  );
  return { services: reduced, warnings };
}
