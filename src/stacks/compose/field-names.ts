/**
 * Maps spec fields to the flags and compose keys that set them, so that validation errors use the names that the user
 * typed. A field that is not in the table keeps its name.
 */

import type { TaskSpec } from '../../model/spec.ts';
import { formatDuration } from '../../model/quantities.ts';

interface TypedNames {
  readonly flag?: string;
  /** Path below a service in a compose file. */
  readonly key?: string;
}

const both = (flag: string, key: string): TypedNames => ({ flag, key });

/** Keyed by a prefix of the field's path, without list indexes. */
const NAMES: Readonly<Record<string, TypedNames>> = {
  name: { flag: 'name' },
  labels: both('label', 'deploy.labels'),
  'mode.replicas': both('replicas', 'deploy.replicas'),
  'mode.maxConcurrent': both('max-concurrent', 'deploy.x-max-concurrent'),
  'mode.totalCompletions': both('replicas', 'deploy.replicas'),
  update: { key: 'deploy.update_config' },
  'update.parallelism': both('update-parallelism', 'deploy.update_config.parallelism'),
  'update.delayMs': both('update-delay', 'deploy.update_config.delay'),
  'update.monitorMs': both('update-monitor', 'deploy.update_config.monitor'),
  'update.order': both('update-order', 'deploy.update_config.order'),
  'update.maxSurge': both('update-max-surge', 'deploy.update_config.x-max-surge'),
  'update.maxUnavailable': both('update-max-unavailable', 'deploy.update_config.x-max-unavailable'),
  'rollback.maxSurge': both('rollback-max-surge', 'deploy.rollback_config.x-max-surge'),
  'rollback.maxUnavailable': both('rollback-max-unavailable', 'deploy.rollback_config.x-max-unavailable'),
  identity: both('identity', 'deploy.x-identity'),
  disruptionBudget: both('disruption-budget', 'deploy.x-disruption-budget'),
  priority: both('priority', 'deploy.x-priority'),
  preemption: both('preemption', 'deploy.x-preemption'),
  'task.restart.backoff': both('restart-backoff', 'deploy.restart_policy.x-backoff'),
  canary: both('update-canary', 'deploy.update_config.x-canary'),
  'canary.replicas': both('update-canary', 'deploy.update_config.x-canary'),
  'canary.weight': both('canary-weight', 'deploy.update_config.x-canary-weight'),
  'canary.analysis': both('canary-analysis', 'deploy.update_config.x-canary-analysis'),
  rollback: { key: 'deploy.rollback_config' },
  'rollback.failureAction': both('rollback-failure-action', 'deploy.rollback_config.failure_action'),
  dependsOn: both('dependsOn', 'depends_on'),
  // The source that a stack follows.
  url: { flag: 'follow' },
  branch: { flag: 'branch' },
  tag: { flag: 'tag' },
  composeFiles: { flag: 'compose-file' },
  envFiles: { flag: 'env-file' },
  intervalMs: { flag: 'interval' },
  credentials: { flag: 'git-credentials' },
  autoUpdate: both('auto-update', 'deploy.x-auto-update'),
  'autoUpdate.intervalMs': both('auto-update', 'deploy.x-auto-update.interval'),
  rebalance: both('rebalance', 'deploy.x-rebalance'),
  schedule: both('schedule', 'deploy.x-schedule'),
  'schedule.timeZone': both('time-zone', 'deploy.x-schedule.time_zone'),
  'schedule.startDeadlineMs': both('start-deadline', 'deploy.x-schedule.start_deadline'),
  autoscale: both('autoscale', 'deploy.x-autoscale'),
  networkPolicy: { key: 'x-network-policy' },
  'networkPolicy.ingress': both('allow-from', 'x-network-policy.ingress'),
  'networkPolicy.egress': both('allow-to', 'x-network-policy.egress'),
  routes: both('route', 'x-routes'),
  selector: both('selector', 'x-selector'),
  'selector.ports': both('port-map', 'x-selector.ports'),
  'selector.externalName': both('external-name', 'x-selector.external_name'),
  'selector.addresses': both('external-address', 'x-selector.addresses'),
  'endpoint.exposed': both('expose', 'x-expose'),
  endpoint: both('endpoint-mode', 'deploy.endpoint_mode'),
  'endpoint.ports': both('publish', 'ports'),
  'endpoint.sessionAffinity': both('session-affinity', 'deploy.x-session-affinity'),
  'task.networks': both('network', 'networks'),
  'task.logDriver': both('log-driver', 'logging'),
  'task.restart': { key: 'deploy.restart_policy' },
  'task.restart.maxAttempts': both('restart-max-attempts', 'deploy.restart_policy.max_attempts'),
  'task.restart.delayMs': both('restart-delay', 'deploy.restart_policy.delay'),
  'task.restart.windowMs': both('restart-window', 'deploy.restart_policy.window'),
  'task.placement': { key: 'deploy.placement' },
  'task.placement.constraints': both('constraint', 'deploy.placement.constraints'),
  'task.placement.preferences': both('placement-pref', 'deploy.placement.preferences'),
  'task.placement.anyOf': both('any-of', 'deploy.placement.x-any-of'),
  'task.placement.tolerations': both('toleration', 'deploy.placement.x-tolerations'),
  'task.placement.spreadLimits': both('spread-limit', 'deploy.placement.x-spread-limits'),
  'task.placement.replicaLimits': both('replica-limit', 'deploy.placement.x-replica-limits'),
  'task.placement.maxReplicasPerNode': both(
    'replicas-max-per-node',
    'deploy.placement.max_replicas_per_node',
  ),
  'task.resources': { key: 'deploy.resources' },
  'task.resources.limits.memoryBytes': both('limit-memory', 'deploy.resources.limits.memory'),
  'task.resources.limits.nanoCpus': both('limit-cpu', 'deploy.resources.limits.cpus'),
  'task.resources.limits.pids': both('limit-pids', 'deploy.resources.limits.pids'),
  'task.resources.limits.swapBytes': both('memory-swap', 'memswap_limit'),
  'task.resources.limits.swappiness': both('memory-swappiness', 'mem_swappiness'),
  'task.resources.reservations.memoryBytes': both('reserve-memory', 'deploy.resources.reservations.memory'),
  'task.resources.reservations.nanoCpus': both('reserve-cpu', 'deploy.resources.reservations.cpus'),
  'task.resources.reservations.generic': both(
    'generic-resource',
    'deploy.resources.reservations.generic_resources',
  ),
  'task.runtime': both('runtime', 'runtime'),
  'task.engineRuntime': both('runtime', 'runtime'),
  'task.container.pullPolicy': both('pull', 'pull_policy'),
  'task.container.privileged': both('privileged', 'privileged'),
  'task.apiAccess': both('api-access', 'x-api-access'),
  'task.initContainers': { key: 'x-init-containers' },
  'task.shares': { key: 'volumes_from' },
  'task.sidecars': { key: 'x-sidecars' },
  'task.whenCutOff': { key: 'deploy.x-when-cut-off' },
  'task.container.image': both('image', 'image'),
  'task.container.command': both('entrypoint', 'entrypoint'),
  'task.container.args': { key: 'command' },
  'task.container.clearArgs': { key: 'command' },
  'task.container.env': both('env', 'environment'),
  'task.container.dir': both('workdir', 'working_dir'),
  'task.container.domainname': both('domainname', 'x-domainname'),
  'task.container.hostname': both('hostname', 'hostname'),
  'task.container.user': both('user', 'user'),
  'task.container.groups': both('group', 'group_add'),
  'task.container.hosts': both('host', 'extra_hosts'),
  'task.container.labels': both('container-label', 'labels'),
  'task.container.stopSignal': both('stop-signal', 'stop_signal'),
  'task.container.stopGraceMs': both('stop-grace-period', 'stop_grace_period'),
  'task.container.oomScoreAdj': both('oom-score-adj', 'oom_score_adj'),
  'task.container.privileges': { key: 'security_opt' },
  'task.container.shmSizeBytes': { key: 'shm_size' },
  'task.container.sysctls': both('sysctl', 'sysctls'),
  'task.container.ulimits': both('ulimit', 'ulimits'),
  'task.container.mounts': both('mount', 'volumes'),
  'task.container.secrets': both('secret', 'secrets'),
  'task.container.configs': both('config', 'configs'),
  'task.container.capabilityAdd': both('cap-add', 'cap_add'),
  'task.container.capabilityDrop': both('cap-drop', 'cap_drop'),
  'task.container.readOnly': both('read-only', 'read_only'),
  'task.container.openStdin': { key: 'stdin_open' },
  'task.container.dns': { key: 'dns' },
  'task.container.dns.nameservers': both('dns', 'dns'),
  'task.container.dns.search': both('dns-search', 'dns_search'),
  'task.container.dns.options': both('dns-option', 'dns_opt'),
  'task.container.healthCheck': { key: 'healthcheck' },
  'task.container.healthCheck.test': both('health-cmd', 'healthcheck.test'),
  'task.container.healthCheck.intervalMs': both('health-interval', 'healthcheck.interval'),
  'task.container.healthCheck.timeoutMs': both('health-timeout', 'healthcheck.timeout'),
  'task.container.healthCheck.retries': both('health-retries', 'healthcheck.retries'),
  'task.container.healthCheck.startPeriodMs': both('health-start-period', 'healthcheck.start_period'),
  'task.container.healthCheck.startIntervalMs': both('health-start-interval', 'healthcheck.start_interval'),
  'task.container.artifacts': both('artifact', 'x-artifacts'),
  'task.container.artifactsDirectory': both('artifacts-dir', 'x-artifacts-directory'),
  'task.container.expandVariables': both('expand-variables', 'x-expand-variables'),
  'task.discoveryVariables': both('discovery-variables', 'x-discovery-variables'),
  'task.container.hooks': { key: 'x-hooks' },
  'task.container.hooks.postStart': both('post-start', 'x-hooks.post_start'),
  'task.container.hooks.preStop': both('pre-stop', 'x-hooks.pre_stop'),
  'task.container.probes': { key: 'x-probes' },
  'task.container.probes.startup': both('startup-probe', 'x-probes.startup'),
  'task.container.probes.readiness': both('readiness-probe', 'x-probes.readiness'),
  'task.container.probes.liveness': both('liveness-probe', 'x-probes.liveness'),
  // Fields of cluster and network specs.
  taskHistoryLimit: { flag: 'task-history-limit' },
  heartbeatMs: { flag: 'dispatcher-heartbeat' },
  certificateLifeMs: { flag: 'cert-expiry' },
  auditMaxAgeMs: { flag: 'audit-max-age' },
  auditMaxBytes: { flag: 'audit-max-size' },
  historyMaxAgeMs: { flag: 'history-max-age' },
  historyMaxBytes: { flag: 'history-max-size' },
  ingressConstraints: { flag: 'ingress-constraint' },
  'router.httpPort': { flag: 'http-port' },
  'router.httpsPort': { flag: 'https-port' },
  'router.constraints': { flag: 'router-constraint' },
  'router.trustedProxies': { flag: 'trusted-proxy' },
  'acme.email': { flag: 'acme-email' },
  'acme.directory': { flag: 'acme-directory' },
  'acme.directoryRootsPem': { flag: 'acme-roots' },
  defaultAddressPool: { flag: 'default-addr-pool' },
  subnetSize: { flag: 'default-addr-pool-mask-length' },
  subnet: { flag: 'subnet' },
  ipRange: { flag: 'ip-range' },
  gateway: { flag: 'gateway' },
};

/** Matches the field path that starts each problem in a validation error. */
const PROBLEM = /(^|; )([a-z]\w*(?:\.[\w-]+|\[\d+\])*): /g;

function namesOf(path: string): TypedNames | undefined {
  for (let at = path.replace(/\[\d+\]/g, ''); at !== ''; at = at.slice(0, Math.max(0, at.lastIndexOf('.')))) {
    if (Object.hasOwn(NAMES, at)) return NAMES[at];
  }
  return undefined;
}

/** The compose key of exactly this field, if it has one of its own. */
export function composeKeyAt(path: string): string | undefined {
  return Object.hasOwn(NAMES, path) ? NAMES[path]?.key : undefined;
}

/** The key of a compose file's service that sets a field of its spec. */
export function keyOf(path: string): string {
  return namesOf(path)?.key ?? path.replace(/^task\.(?:container\.)?/, '');
}

/**
 * The compose key of an init container's or sidecar's field, such as `x-sidecars.proxy.volumes`; undefined for others.
 */
function podKeyOf(field: string, task: TaskSpec | undefined): string | undefined {
  const [, list, index, rest] = /^task\.(initContainers|sidecars)\[(\d+)\](.*)$/.exec(field) ?? [];
  const name = task?.[list as 'initContainers' | 'sidecars']?.[Number(index)]?.name;
  if (name === undefined) return undefined;
  const own = rest?.startsWith('.container.') ? `.${keyOf(`task${rest}`)}` : '';
  return `${keyOf(field)}.${name}${own}`;
}

/** The options of a route whose errors would not show which of them is meant. */
const ROUTE_OPTIONS: ReadonlyMap<string, string> = new Map([
  ['timeoutMs', 'timeout'],
  ['idleTimeoutMs', 'idle-timeout'],
  ['holdMs', 'hold'],
  ['drainMs', 'drain'],
  ['bodyBytesMax', 'max-body'],
  ['allow', 'allow'],
  ['rateLimit', 'rate-limit'],
]);

/** `option "timeout": ` for such a field of a route, which shares its flag with all the others; otherwise ''. */
function routeOptionText(field: string): string {
  const option = ROUTE_OPTIONS.get(/^routes\[\d+\]\.(\w+)/.exec(field)?.[1] ?? '');
  return option === undefined ? '' : `option "${option}": `;
}

/** Matches a range error about a duration in milliseconds. */
const TIME_RANGE = /(Ms: expected )a (?:whole )?number from (\d+) to (\d+), not number ([\d.]+)/g;

function withTypedTimes(reason: string): string {
  return reason.replace(TIME_RANGE, (_whole, start: string, ...range: string[]) => {
    const [min = '', max = '', given = ''] = range.slice(0, 3).map((ms) => formatDuration(Number(ms)));
    return `${start}${min} to ${max}, not ${given}`;
  });
}

/**
 * Rewrites a validation error to use flag names and readable durations. `has` tests whether the command has a flag: on
 * `update`, list flags end with `-add`. A field without a matching flag keeps its name.
 */
export function withFlags(reason: string, has: (flag: string) => boolean): string {
  return withTypedTimes(reason).replace(PROBLEM, (_whole, before: string, path: string) => {
    const flag = namesOf(path)?.flag;
    const found = flag === undefined ? undefined : [flag, `${flag}-add`].find(has);
    return found === undefined ? `${before}${path}: ` : `${before}--${found}: ${routeOptionText(path)}`;
  });
}

/** The first problem in a validation error, and the service's compose key that it concerns ('' if none). */
export function firstProblem(
  reason: string,
  task?: TaskSpec,
): { readonly key: string; readonly problem: string } {
  const text = withTypedTimes(reason);
  const [first, second] = text.matchAll(PROBLEM);
  const [start = '', , field = ''] = first ?? [];
  const key = podKeyOf(field, task) ?? namesOf(field)?.key;
  return key === undefined
    ? { key: '', problem: text.slice(0, second?.index) }
    : { key, problem: routeOptionText(field) + text.slice(start.length, second?.index) };
}
