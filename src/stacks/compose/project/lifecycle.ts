/** When the tasks of a Compose project end and restart (ADR 98). */
import type { RestartPolicy, ServiceSpec } from '../../../model/spec.ts';
import { hasDefaultDelay } from '../../../model/workload/in-place.ts';
import { DEFAULT_RESTART_LABEL } from '../../../model/workload/one-shot.ts';
import { isJob } from '../../../model/workload/service-mode.ts';
import { SLOW_START_LABEL } from '../../../model/workload/slow-start.ts';
import { get, optional, text } from '../yaml/reader.ts';
import type { MappingNode } from '../yaml/tree.ts';
import { VIRTUAL_IP_LABEL } from '../../../model/network/lasting-addresses.ts';
import { SAFE_UPDATE_LABEL, PAUSE_LABEL } from '../../../model/workload/safe-update.ts';
import { hasRoutes } from '../../../model/routes/task-ports.ts';
import { COMPOSE_NAMES_LABEL, CONTAINER_NAME_LABEL } from '../../../model/stack/compose-names.ts';

/** The spec with a project's defaults. Compose's `no` would also leave a server down after a drain or a reboot. */
export function withProjectLifecycle(
  spec: ServiceSpec,
  service: MappingNode,
  deploy: MappingNode,
  hasV1Names: boolean,
): ServiceSpec {
  if (isJob(spec) || spec.selector !== undefined) return spec;
  const { labels, task } = spec;
  // A job gets no such label, because a new label would run a deployed job again.
  const containerName = optional(service, spec.name, 'container_name', text);
  const hasPolicy = (get(service, 'restart') ?? get(deploy, 'restart_policy')) !== undefined;
  return {
    ...spec,
    labels: {
      // An unhealthy canary must fail its trial.
      ...(spec.canary === undefined && { [SLOW_START_LABEL]: 'true' }),
      ...(!hasPolicy && { [DEFAULT_RESTART_LABEL]: 'true' }),
      ...(get(deploy, 'endpoint_mode') && spec.endpoint.mode === 'vip' && { [VIRTUAL_IP_LABEL]: 'true' }),
      ...(hasRoutes(spec) && { [SAFE_UPDATE_LABEL]: asksToStopFirst(spec, deploy) ? 'false' : 'auto' }),
      ...(hasRoutes(spec) && asksToPause(spec, deploy) && { [PAUSE_LABEL]: 'true' }),
      ...(containerName ? { [CONTAINER_NAME_LABEL]: containerName } : {}),
      ...(hasV1Names && { [COMPOSE_NAMES_LABEL]: 'v1' }),
      ...labels,
    },
    task: {
      ...task,
      restart: hasPolicy
        ? withStatedDelay(task.restart, deploy)
        : { ...task.restart, condition: 'on-failure' },
    },
  };
}

/** Nodes begin with short delays under the default policy. A file that states the default delay means it as it is. */
function withStatedDelay(restart: RestartPolicy, deploy: MappingNode): RestartPolicy {
  const policy = get(deploy, 'restart_policy');
  const isStated = policy?.kind === 'mapping' && get(policy, 'delay') !== undefined;
  return isStated && hasDefaultDelay(restart)
    ? { ...restart, backoff: { factor: 1, maxDelayMs: restart.delayMs } }
    : restart;
}

function asksToStopFirst(spec: ServiceSpec, deploy: MappingNode): boolean {
  return (['update', 'rollback'] as const).some((kind) => {
    const config = get(deploy, `${kind}_config`);
    return (
      config?.kind === 'mapping' && get(config, 'order') !== undefined && spec[kind].order === 'stop-first'
    );
  });
}

function asksToPause({ update }: ServiceSpec, deploy: MappingNode): boolean {
  const config = get(deploy, 'update_config');
  return (
    config?.kind === 'mapping' &&
    get(config, 'failure_action') !== undefined &&
    update.failureAction === 'pause'
  );
}
