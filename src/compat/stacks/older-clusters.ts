/**
 * What a cluster below feature level 3 cannot store of a compose file.
 *
 * Invariant: a file that 0.1.0 deployed still deploys while a cluster is being upgraded. The keys that it ignored are
 * omitted, each with a warning. A key that it refused has no row here: the managers refuse it and name those to upgrade.
 * A setting that protects a service is omitted only if the deployed service already runs without that protection.
 */
import { deepEqual } from '../../base/deep-equal.ts';
import { STACKS_LEVEL, ROUTES_LEVEL } from '../../base/feature-level.ts';
import { isBound } from '../../model/network/port-addresses.ts';
import { networkProvider } from '../../model/placement/sharing.ts';
import { containersOf, mapContainers } from '../../model/pod.ts';
import type { ContainerSpec, PortConfig, ServiceSpec } from '../../model/spec.ts';
import { withoutShare, withoutSharedNetwork } from './without-shares.ts';

export interface NewerSetting {
  /** The key below a service in a compose file. */
  readonly key: string;
  /** The feature level that it needs, if that is not {@link STACKS_LEVEL}. */
  readonly level?: number;
  /** The spec as it would be without the key; an equal spec if it does not use it. */
  omit(spec: ServiceSpec, stack: ReadonlyMap<string, ServiceSpec>): ServiceSpec;
  /** The harm that omitting the key would do, unless the `deployed` service is already exposed to it. */
  harm?(spec: ServiceSpec, deployed: ServiceSpec | undefined): string | undefined;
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

function exposedPort({ endpoint }: ServiceSpec, deployed: ServiceSpec | undefined): string | undefined {
  const keyOf = (port: PortConfig): string =>
    `${port.publishedPort === 0 ? '' : `${port.publishedPort}:`}${port.targetPort}/${port.protocol}`;
  const open = new Set(deployed?.endpoint.ports.filter((port) => !isBound(port)).map(keyOf));
  const port = endpoint.ports.find((one) => isBound(one) && !open.has(keyOf(one)));
  return port === undefined ? undefined : `${keyOf(port)} would be published on all addresses`;
}

/** The harm to a new service. No deployed one has the setting, because the cluster cannot store it. */
function ifNew(harm: string, isProtected: (spec: ServiceSpec) => boolean): Required<NewerSetting>['harm'] {
  return (spec, deployed) => (deployed === undefined && isProtected(spec) ? harm : undefined);
}

const newerSettings: readonly NewerSetting[] = [
  { key: 'the address of a port', level: 2, omit: withoutHostIps, harm: exposedPort },
  {
    key: 'deploy.placement.x-volume-affinity',
    level: 2,
    omit: withoutVolumeAffinity,
    harm: ifNew(
      'a task could move to an empty volume',
      ({ task }) => task.placement.volumeAffinity === 'required',
    ),
  },
  { key: 'x-api-access', level: 2, omit: withoutApiAccess },
  {
    key: 'network_mode: service',
    omit: withoutSharedNetwork,
    harm: ifNew(
      "its traffic would bypass the other service's network",
      ({ task }) => networkProvider(task) !== undefined,
    ),
  },
  { key: 'ipc: service', omit: (spec) => withoutShare(spec, 'ipc') },
  { key: 'pid: service', omit: (spec) => withoutShare(spec, 'pid') },
  {
    key: 'deploy.update_config.x-canary',
    level: ROUTES_LEVEL,
    omit: ({ canary: _omitted, ...spec }) => spec,
    harm: ({ canary }, deployed) =>
      canary && deployed && 'an update would replace all tasks without waiting for promotion',
  },
  { key: 'deploy.x-auto-update', omit: ({ autoUpdate: _omitted, ...spec }) => spec },
  containerSetting('privileged', 'privileged'),
  {
    ...containerSetting('pull_policy', 'pullPolicy'),
    harm: ifNew("a registry's image could replace the local one", ({ task }) =>
      containersOf(task).some(({ pullPolicy }) => pullPolicy === 'never'),
    ),
  },
  containerSetting('command: []', 'clearArgs'),
  { key: 'x-routes', level: ROUTES_LEVEL, omit: ({ routes: _omitted, ...spec }) => spec },
  { key: 'depends_on', omit: ({ dependsOn: _omitted, ...spec }) => spec },
];

export interface ReducedServices {
  readonly services: readonly ServiceSpec[];
  /** One for each omitted setting. */
  readonly warnings: readonly string[];
  /** The omissions that would do harm; with any, the services must not be deployed. */
  readonly problems: readonly string[];
}

/** The services without the settings that a cluster at `level` lacks. */
export function omitNewerSettings(
  services: readonly ServiceSpec[],
  level = STACKS_LEVEL - 1,
  deployed: readonly ServiceSpec[] = [],
): ReducedServices {
  const settings = newerSettings.filter((setting) => (setting.level ?? STACKS_LEVEL) > level);
  const warnings: string[] = [];
  const problems: string[] = [];
  const byName = new Map(services.map((spec) => [spec.name, spec]));
  const deployedByName = new Map(deployed.map((spec) => [spec.name, spec]));
  const reduced = services.map((service) =>
    settings.reduce((spec, setting) => {
      const without = setting.omit(spec, byName);
      if (deepEqual(spec, without)) return spec;
      const subject = `service ${spec.name}: ${setting.key}`;
      const needed = `feature level ${setting.level ?? STACKS_LEVEL}`;
      const harm = setting.harm?.(spec, deployedByName.get(spec.name));
      if (harm === undefined)
        warnings.push(
          `${subject} is ignored until the cluster is at ${needed}; upgrade all managers, then deploy again`,
        );
      else problems.push(`${subject} needs ${needed}, and without it ${harm}; upgrade all managers first`);
      return without;
    }, service),
  );
  return { services: reduced, warnings, problems };
}
