/** Parses and validates service specs. A valid spec can be stored and planned; an error names each invalid field. */
import type { Result } from '../../base/result.ts';
import { defaultUpdateConfig } from '../defaults.ts';
import { hasStaticAddress } from '../workload/exclusivity.ts';
import { parse, type Parsed, resultOf, type Problems } from './schema.ts';
import { checkDnsName, checkLabels, limitedName } from './names.ts';
import { canonicalHostIp } from '../network/port-addresses.ts';
import { serviceSpecSchema } from './service-schema.ts';
import type { EndpointSpec, Placement, ServiceSpec, UpdateConfig } from '../spec.ts';
import { checkAutoscale } from './autoscale.ts';
import { checkDependencies } from './dependencies.ts';
import { checkSchedule } from './schedule.ts';
import { checkNetworks, checkTaskSpec } from './task.ts';
import { checkNodePorts } from './workload/variables.ts';
import { checkShares } from './sharing.ts';
import { withCheckedRoutes } from './routes/rules.ts';
import { withCheckedPolicy } from './workload/network-policy.ts';
import { checkCanary } from './workload/canary.ts';
import { checkExposedPorts, checkSelectorService } from './workload/selector.ts';
import { checkRollout } from './workload/rollout.ts';
import { GANG_SIZE_MAX } from '../workload/jobs.ts';
import { withCheckedVolumePolicies } from './workload/volume-policies.ts';

/** Parses and validates untrusted input as a service spec. Network targets and file IDs may still be names. */
export function parseServiceSpec(
  value: unknown,
  complete = (spec: ServiceSpec): ServiceSpec => spec,
): Parsed<ServiceSpec> {
  const spec = parse(serviceSpecSchema, value);
  return spec.ok ? validateServiceSpec(complete(spec.value)) : spec;
}

/** Checks the rules that span fields of a service spec, and normalizes its routes. */
export function validateServiceSpec(spec: ServiceSpec): Result<ServiceSpec> {
  const problems: Problems = [];
  checkDnsName(limitedName(spec), 'name', problems);
  checkLabels(spec.labels, 'labels', problems);
  if (spec.selector === undefined) checkTaskSpec(spec.task, 'task', problems);
  else {
    checkNetworks(spec.task, 'task.networks', problems);
    checkSelectorService(spec, spec.selector, problems);
  }
  checkExposedPorts(spec, problems);
  checkMode(spec, problems);
  checkGang(spec, problems);
  checkCanary(spec, problems);
  checkRollout(spec, problems);
  checkDependencies(spec, problems);
  checkStaticAddresses(spec, problems);
  checkEndpoint(spec.endpoint, 'endpoint', problems);
  checkHostIps(spec, problems);
  checkNodePorts(spec, problems);
  checkAutoUpdate(spec, problems);
  checkShares(spec, problems);
  const checked = withCheckedVolumePolicies(withCheckedPolicy(spec, problems), problems);
  return resultOf(withCheckedRoutes(checked, problems), problems);
}

function checkAutoUpdate({ autoUpdate, task }: ServiceSpec, problems: Problems): void {
  if (autoUpdate === undefined) return;
  if (task.runtime !== 'docker') problems.push('autoUpdate: a process task has no image to update; omit it');
  else if (task.container.pullPolicy === 'never')
    problems.push('autoUpdate: with pull policy never, no node could get a new image; omit one of them');
  else if (/(?:^|\/)[^:/]*@/.test(task.container.image))
    problems.push('autoUpdate: the image has a digest but no tag to follow; name its tag');
}

function checkMode(spec: ServiceSpec, problems: Problems): void {
  const { kind } = spec.mode;
  const isJob = kind === 'replicated-job' || kind === 'global-job';
  if (isJob && spec.task.pod?.restart === 'always')
    problems.push('task.pod.restart: a job would never complete; use on-failure or never');
  for (const name of ['update', 'rollback'] as const) {
    if (isJob && !isDefaultConfig(spec[name])) {
      problems.push(`${name}: jobs have no rolling updates; omit it`);
    }
  }
  if (spec.rollback.failureAction === 'rollback') {
    problems.push('rollback.failureAction: a rollback is never rolled back; use pause or continue');
  }
  if (kind !== 'replicated' && spec.rebalance !== undefined) {
    problems.push('rebalance: only a replicated service can be rebalanced; use it with mode replicated');
  }
  if (spec.schedule !== undefined) {
    if (isJob) checkSchedule(spec.schedule, 'schedule', problems);
    else
      problems.push(
        'schedule: only a job can have a schedule; use it with mode replicated-job or global-job',
      );
  }
  if (spec.autoscale !== undefined) checkAutoscale(spec, spec.autoscale, problems);
  if (kind === 'global' || kind === 'global-job') checkGlobalPlacement(spec.task.placement, problems);
  const { strategy = 'spread' } = spec.task.placement;
  if (spec.rebalance !== undefined && strategy !== 'spread') {
    problems.push(
      `rebalance: it spreads tasks evenly, which conflicts with strategy ${strategy}; omit one of them`,
    );
  }
}

function checkGang({ mode, task }: ServiceSpec, problems: Problems): void {
  if (mode.kind !== 'replicated-job' || mode.gang !== true) return;
  const { maxConcurrent, totalCompletions: size } = mode;
  if (size > GANG_SIZE_MAX)
    problems.push(`mode.totalCompletions: a gang has at most ${GANG_SIZE_MAX} tasks; split the job`);
  else if (maxConcurrent !== 0 && maxConcurrent < size)
    problems.push(`mode.maxConcurrent: a gang runs all its ${size} tasks at once; raise it to ${size}`);
  if (task.shares !== undefined)
    problems.push('task.shares: the tasks of a gang cannot follow those of another service; use sidecars');
}

/** A static address can belong to only one task at a time. */
function checkStaticAddresses({ mode, task, autoscale }: ServiceSpec, problems: Problems): void {
  const index = task.networks.findIndex(hasStaticAddress);
  if (index < 0) return;
  if (mode.kind !== 'replicated' || Math.max(mode.replicas, autoscale?.max ?? 1) > 1) {
    problems.push(`task.networks[${index}]: a static address requires a service with one replica`);
  }
}

/** The tasks of a global service are created for their node, so settings that rank nodes do not apply. */
function checkGlobalPlacement({ maxReplicasPerNode, ...placement }: Placement, problems: Problems): void {
  const at = 'task.placement';
  if (maxReplicasPerNode !== 0) {
    problems.push(
      `${at}.maxReplicasPerNode: a global service has one task per node; use it with mode replicated`,
    );
  }
  for (const name of ['spreadLimits', 'replicaLimits'] as const)
    if ((placement[name] ?? []).length > 0)
      problems.push(`${at}.${name}: a global service has one task per node; use it with mode replicated`);
  const { strategy, preferredConstraints = [], affinities = [] } = placement;
  if (strategy !== undefined) problems.push(`${at}.strategy: a global service runs on every node that fits`);
  if (preferredConstraints.length > 0)
    problems.push(
      `${at}.preferredConstraints: a global service runs on every node that fits; use constraints`,
    );
  if (affinities.some((term) => !term.required))
    problems.push(
      `${at}.affinities: a global service runs on every node that fits; only required ones count`,
    );
}

function isDefaultConfig(config: UpdateConfig): boolean {
  return (Object.keys(defaultUpdateConfig) as (keyof UpdateConfig)[]).every(
    (key) => config[key] === defaultUpdateConfig[key],
  );
}

function checkHostIps({ endpoint, task }: ServiceSpec, problems: Problems): void {
  for (const [index, { hostIps, publishMode }] of endpoint.ports.entries()) {
    if (hostIps === undefined) continue;
    const at = `endpoint.ports[${index}].hostIps`;
    if (hostIps.length === 0) problems.push(`${at}: needs an address; omit it to publish on all addresses`);
    if (new Set(hostIps).size < hostIps.length) problems.push(`${at}: duplicate address`);
    for (const address of hostIps) {
      const canonical = canonicalHostIp(address);
      if (canonical === null) problems.push(`${at}: invalid IP address "${address}"`);
      else if (canonical === '') problems.push(`${at}: omit it to publish on all addresses`);
      else if (canonical !== address) problems.push(`${at}: write "${address}" as "${canonical}"`);
    }
    if (publishMode === 'host' && task.runtime === 'process') {
      problems.push(
        `${at}: in host mode a process opens the port itself; set the address in the program's own configuration, or use ingress mode`,
      );
    }
  }
}

function checkEndpoint(spec: EndpointSpec, path: string, problems: Problems): void {
  const seen = new Set<string>();
  for (const [index, port] of spec.ports.entries()) {
    const at = `${path}.ports[${index}]`;
    if (spec.mode === 'dnsrr' && port.publishMode === 'ingress') {
      problems.push(
        `${at}: mode dnsrr has no address to publish in ingress mode; use publishMode host or mode vip`,
      );
    }
    if (port.proxyProtocol !== undefined && (port.protocol !== 'tcp' || port.publishMode !== 'ingress')) {
      problems.push(`${at}.proxyProtocol: only TCP ports published in ingress mode support it`);
    }
    if (port.publishedPort === 0) continue;
    const key = `${port.protocol}/${port.publishedPort}`;
    if (seen.has(key)) problems.push(`${at}.publishedPort: duplicate published port ${key}`);
    seen.add(key);
  }
}
