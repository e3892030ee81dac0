/** When the tasks of a Compose project end and restart (ADR 98). */
import type { ServiceSpec } from '../../../model/spec.ts';
import { DEFAULT_RESTART_LABEL } from '../../../model/workload/one-shot.ts';
import { isJob } from '../../../model/workload/service-mode.ts';
import { SLOW_START_LABEL } from '../../../model/workload/slow-start.ts';
import { get } from '../yaml/reader.ts';
import type { MappingNode } from '../yaml/tree.ts';
import { VIRTUAL_IP_LABEL } from '../../../model/network/lasting-addresses.ts';

/** The spec with a project's defaults. Compose's `no` would also leave a server down after a drain or a reboot. */
export function withProjectLifecycle(
  spec: ServiceSpec,
  service: MappingNode,
  deploy: MappingNode,
): ServiceSpec {
  if (isJob(spec) || spec.selector !== undefined) return spec;
  const { labels, task } = spec;
  const hasPolicy = (get(service, 'restart') ?? get(deploy, 'restart_policy')) !== undefined;
  return {
    ...spec,
    labels: {
      // An unhealthy canary must fail its trial.
      ...(spec.canary === undefined && { [SLOW_START_LABEL]: 'true' }),
      ...(!hasPolicy && { [DEFAULT_RESTART_LABEL]: 'true' }),
      ...(get(deploy, 'endpoint_mode') && spec.endpoint.mode === 'vip' && { [VIRTUAL_IP_LABEL]: 'true' }),
      ...labels,
    },
    task: hasPolicy ? task : { ...task, restart: { ...task.restart, condition: 'on-failure' } },
  };
}
