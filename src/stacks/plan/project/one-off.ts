/** Derives the job that `compose run` starts from the spec of a service. */
import { compact } from '../../../base/compact.ts';
import { defaultUpdateConfig } from '../../../model/defaults.ts';
import type { ContainerSpec, PortConfig, ServiceSpec } from '../../../model/spec.ts';
import { ONE_OFF_LABEL } from '../../../model/stack/one-off.ts';
import { PROJECT_LABEL } from '../../../model/stack/project.ts';

export interface OneOffOptions {
  readonly container: Partial<ContainerSpec>;
  readonly ports: readonly PortConfig[];
  readonly usesAliases: boolean;
  /** A name of its own in the networks where the service has one. */
  readonly alias?: string;
  /** In addition to the service's. */
  readonly constraints: readonly string[];
}

/** It runs once, has no health check, and takes none of the service's addresses, routes and anonymous volumes. */
export function oneOffSpec(spec: ServiceSpec, options: OneOffOptions): ServiceSpec {
  const { name, task, networkPolicy, dependsOn = [] } = spec;
  const { [PROJECT_LABEL]: _project, ...labels } = spec.labels;
  const { probes: _probes, moreProbes: _more, ...container } = { ...task.container, ...options.container };
  // Compose's `pre_stop` is meant for the server, which may be running on the same volumes.
  const { preStop, ...hooks } = container.hooks ?? {};
  const { affinities = [], ...placement } = task.placement;
  // A rule that keeps replicas apart would keep the job from their data.
  const kept = affinities.filter(({ kind }) => kind === 'affinity');
  return {
    name,
    labels: { ...labels, [ONE_OFF_LABEL]: name },
    mode: { kind: 'replicated-job', maxConcurrent: 1, totalCompletions: 1 },
    update: defaultUpdateConfig,
    rollback: defaultUpdateConfig,
    endpoint: { mode: spec.endpoint.mode, ports: options.ports },
    ...compact({ networkPolicy }),
    ...(dependsOn.length > 0 && { dependsOn: dependsOn.map((one) => ({ ...one, restart: false })) }),
    task: {
      ...task,
      container: {
        ...container,
        ...(preStop?.kind === 'commands' && { hooks }),
        healthCheck: { test: ['NONE'] },
      },
      restart: { condition: 'none', delayMs: 0, maxAttempts: 0, windowMs: 0 },
      placement: {
        ...placement,
        ...(kept.length > 0 && { affinities: kept }),
        constraints: [...new Set([...placement.constraints, ...options.constraints])],
      },
      networks: task.networks.map(({ ipv4Address: _v4, ipv6Address: _v6, ...network }) => ({
        ...network,
        aliases: [
          ...(options.usesAliases ? network.aliases : []),
          ...(options.alias !== undefined && network.aliases.length > 0 ? [options.alias] : []),
        ],
      })),
    },
  };
}
