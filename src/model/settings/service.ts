/**
 * The settings of a service. This is the root of the tables.
 * Invariant: released fields and members keep their order, because the digest of a plan hashes the JSON of parsed specs.
 */
import {
  DEPENDENCIES_LEVEL,
  LEVEL_0_3,
  ROUTES_LEVEL,
  SCHEDULING_LEVEL,
  WORKLOADS_LEVEL,
} from '../../base/feature-level.ts';
import type { AutoscaleConfig, EndpointSpec, RebalanceConfig, ScheduleConfig, ServiceSpec } from '../spec.ts';
import { defaultAutoscaleConfig, defaultRebalanceConfig, defaultScheduleConfig } from '../defaults.ts';
import {
  AUTO_UPDATE_INTERVAL_MS,
  POLL_INTERVAL_MS_MAX,
  POLL_INTERVAL_MS_MIN,
} from '../follow/auto-update.ts';
import { PRIORITY_MAX, PRIORITY_MIN } from '../placement/priority.ts';
import type { DisruptionBudget, IdentityConfig } from '../workload/rollout.ts';
import {
  IDLE_AFTER_MS_MAX,
  IDLE_AFTER_MS_MIN,
  REPLICAS_MAX,
  SHRINK_AFTER_MS_MAX,
  SHRINK_AFTER_MS_MIN,
  TRAFFIC_TARGET_MAX,
  TRAFFIC_TARGET_MIN,
} from './limits.ts';
import { controllerSettings } from './controllers.ts';
import { taskSettings } from './task.ts';
import { rollbackSettings, updateSettings } from './update.ts';
import { flag, type Settings } from './setting.ts';
import {
  boolean,
  choice,
  duration,
  integer,
  nonEmptyText,
  number,
  options,
  target,
  taskCount,
  text,
  textMap,
} from './values.ts';

const scaleCount = { value: integer(1, REPLICAS_MAX), digits: /^[1-9]\d{0,5}$/ };
const trafficTarget = {
  value: number(TRAFFIC_TARGET_MIN, TRAFFIC_TARGET_MAX),
  digits: /^\d{1,7}(\.\d{1,3})?$/,
};

export const endpointSettings = {
  mode: {
    value: choice('vip', 'dnsrr'),
    flag: flag('network', '--endpoint-mode <mode>', 'vip or dnsrr'),
    key: 'deploy.endpoint_mode',
    line: { label: 'Endpoint mode', group: 'Network' },
    access: 'safe',
    docker: true,
  },
  ports: {
    flag: flag(
      'common',
      '-p, --publish <port>',
      'publish a port: 8080:80, 127.0.0.1:8080:80 or published=8080,target=80,mode=host',
      'add-rm',
    ),
    key: 'ports',
    line: { label: 'Ports', group: 'Network' },
    access: 'grant',
    docker: true,
  },
  sessionAffinity: {
    value: choice('none', 'client-ip'),
    flag: flag(
      'network',
      '--session-affinity <kind>',
      'none, or client-ip to route each client to the same task',
    ),
    key: 'deploy.x-session-affinity',
    line: { label: 'Session affinity', group: 'Network' },
    access: 'safe',
  },
  exposed: {
    flag: { name: 'expose' },
    key: 'x-expose',
    since: { level: WORKLOADS_LEVEL, name: 'an exposed port' },
    access: 'safe',
  },
} satisfies Settings<EndpointSpec>;

export const serviceSettings = {
  name: { flag: { name: 'name' }, line: { label: 'Name' }, access: 'reference', docker: true },
  labels: {
    value: textMap,
    flag: flag('common', '-l, --label <name=value>', 'label of the service', 'add-rm'),
    key: 'deploy.labels',
    irregular: ['key'],
    line: { label: 'Labels' },
    access: 'reference',
    docker: true,
  },
  task: { fields: taskSettings },
  mode: {
    line: { label: 'Mode', group: 'General' },
    access: 'safe',
    docker: true,
    parts: {
      replicas: { flag: { name: 'replicas' }, key: 'deploy.replicas' },
      maxConcurrent: {
        flag: flag('jobs', '--max-concurrent <count>', 'maximum number of concurrent tasks of a job'),
        key: 'deploy.x-max-concurrent',
      },
      totalCompletions: { flag: { name: 'replicas' }, key: 'deploy.replicas' },
      indexed: {
        flag: flag(
          'jobs',
          '--indexed',
          'give each task of a replicated job its index, from 0, in JOB_COMPLETION_INDEX',
        ),
        key: 'deploy.x-indexed',
        since: { level: SCHEDULING_LEVEL, name: 'an indexed job' },
      },
      gang: {
        flag: flag(
          'jobs',
          '--gang',
          'start all tasks of a replicated job together or none, and restart them together',
        ),
        key: 'deploy.x-gang',
        since: { level: SCHEDULING_LEVEL, name: 'a gang' },
      },
    },
  },
  update: {
    key: 'deploy.update_config',
    fields: updateSettings,
    line: { label: 'Update config', group: 'Updates and restarts' },
  },
  rollback: {
    key: 'deploy.rollback_config',
    fields: rollbackSettings,
    line: { label: 'Rollback config', group: 'Updates and restarts' },
  },
  endpoint: { key: 'deploy.endpoint_mode', flag: { name: 'endpoint-mode' }, fields: endpointSettings },
  canary: {
    flag: flag(
      'updates',
      '--update-canary <count>',
      'new tasks that an update starts beside the old ones before it waits for promotion: a number, all, or off',
    ),
    key: 'deploy.update_config.x-canary',
    since: { level: ROUTES_LEVEL, name: 'a canary' },
    access: 'safe',
    parts: {
      replicas: { key: 'deploy.update_config.x-canary', flag: { name: 'update-canary' } },
      weight: {
        flag: flag(
          'updates',
          '--canary-weight <percent>',
          'share of the routed requests that canaries get: 0 to 100, or off',
        ),
        key: 'deploy.update_config.x-canary-weight',
      },
      analysis: {
        flag: flag(
          'updates',
          '--canary-analysis <options>',
          'promote or roll back by errors and latency: on, off, or period=5m,min-requests=100,error-margin=1%,latency-ratio=2',
        ),
        key: 'deploy.update_config.x-canary-analysis',
      },
    },
  },
  rebalance: {
    value: options<RebalanceConfig>({
      members: {
        maxMoves: { key: 'max_moves', value: integer(1, REPLICAS_MAX), digits: /^(?!0+$)\d{1,6}$/ },
        margin: { key: 'margin', value: integer(2, REPLICAS_MAX), digits: /^(?!0*[01]$)\d{1,6}$/ },
        cooldownMs: { key: 'cooldown', value: duration() },
      },
      defaults: defaultRebalanceConfig,
    }),
    flag: flag(
      'placement',
      '--rebalance <options>',
      'move tasks to nodes that join or return: on, off, or max-moves=1,margin=2,cooldown=1m',
    ),
    key: 'deploy.x-rebalance',
    line: { label: 'Rebalance', group: 'Placement' },
    access: 'safe',
  },
  // Safe, because removing a grant turns it off.
  autoUpdate: {
    value: options<NonNullable<ServiceSpec['autoUpdate']>>({
      members: {
        intervalMs: { key: 'interval', value: duration(POLL_INTERVAL_MS_MIN, POLL_INTERVAL_MS_MAX) },
      },
      defaults: { intervalMs: AUTO_UPDATE_INTERVAL_MS },
      short: 'boolean',
    }),
    flag: flag(
      'placement',
      '--auto-update <options>',
      "update the service when its image's tag moves: on, off, or interval=15m",
    ),
    key: 'deploy.x-auto-update',
    since: { level: 3, name: 'automatic image updates' },
    access: 'safe',
    parts: {
      intervalMs: { key: 'deploy.x-auto-update.interval', flag: { name: 'auto-update' } },
    },
  },
  schedule: {
    value: options<ScheduleConfig>({
      members: {
        cron: { key: 'cron', value: nonEmptyText, needed: 'a cron expression: cron: "0 3 * * *"' },
        timeZone: { key: 'time_zone', value: text },
        whenRunning: { key: 'when_running', value: choice('forbid', 'replace') },
        startDeadlineMs: { key: 'start_deadline', value: duration() },
        suspended: { key: 'suspended', value: boolean },
      },
      defaults: defaultScheduleConfig,
      short: 'cron',
    }),
    flag: { name: 'schedule' },
    key: 'deploy.x-schedule',
    irregular: ['flag'],
    access: 'safe',
    parts: {
      timeZone: { flag: { name: 'time-zone' }, key: 'deploy.x-schedule.time_zone' },
      startDeadlineMs: { flag: { name: 'start-deadline' }, key: 'deploy.x-schedule.start_deadline' },
    },
  },
  autoscale: {
    value: options<AutoscaleConfig>({
      members: {
        min: { key: 'min', value: integer(0, REPLICAS_MAX), digits: /^(0|[1-9]\d{0,5})$/ },
        max: { key: 'max', ...scaleCount, needed: 'the maximum number of tasks, such as max: 10' },
        cpu: { key: 'cpu', value: target('cpus'), off: true },
        memory: { key: 'memory', value: target('bytes'), off: true },
        rps: { key: 'rps', ...trafficTarget, off: true },
        concurrency: { key: 'concurrency', ...trafficTarget, off: true },
        idleAfterMs: { key: 'idle_after', value: duration(IDLE_AFTER_MS_MIN, IDLE_AFTER_MS_MAX) },
        growMax: { key: 'grow_max', ...scaleCount, off: true },
        shrinkMax: { key: 'shrink_max', ...scaleCount, off: true },
        shrinkAfterMs: { key: 'shrink_after', value: duration(SHRINK_AFTER_MS_MIN, SHRINK_AFTER_MS_MAX) },
      },
      defaults: defaultAutoscaleConfig,
    }),
    flag: flag(
      'placement',
      '--autoscale <options>',
      'scale by usage or traffic: off, or min=2,max=10,cpu=70%,rps=100',
    ),
    key: 'deploy.x-autoscale',
    access: 'safe',
  },
  dependsOn: {
    key: 'depends_on',
    since: { level: DEPENDENCIES_LEVEL, name: 'a dependency between services' },
    access: 'reference',
  },
  // An older client must not close a site.
  routes: {
    flag: { name: 'route' },
    key: 'x-routes',
    line: { label: 'Route', group: 'Network' },
    since: { level: ROUTES_LEVEL, name: 'a route' },
    keptIfAbsent: true,
    access: 'grant',
  },
  // Safe, because Docker's clients get only its zero values.
  dockerEcho: { value: text, access: 'safe', docker: true },
  selector: {
    flag: { name: 'selector' },
    key: 'x-selector',
    since: { level: WORKLOADS_LEVEL, name: 'a selector' },
    access: 'safe',
    parts: {
      ports: { flag: { name: 'port-map' }, key: 'x-selector.ports' },
      externalName: { flag: { name: 'external-name' }, key: 'x-selector.external_name' },
      addresses: { flag: { name: 'external-address' }, key: 'x-selector.addresses' },
    },
  },
  identity: {
    value: options<IdentityConfig>({
      members: {
        start: { key: 'start', value: choice('ordered', 'parallel') },
        firstOrdinal: { key: 'first_ordinal', value: integer(0) },
        partition: { key: 'partition', value: integer(0) },
      },
      defaults: { start: 'ordered' },
      short: 'start',
      exportsDefaults: true,
    }),
    flag: flag(
      'placement',
      '--identity <options>',
      'stable slots and host names: ordered, parallel, off, or start=ordered,first-ordinal=0,partition=0',
    ),
    key: 'deploy.x-identity',
    line: { label: 'Identity', group: 'Updates and restarts' },
    since: { level: WORKLOADS_LEVEL, name: 'stable identity' },
    access: 'safe',
  },
  disruptionBudget: {
    value: options<DisruptionBudget>({
      members: {
        minAvailable: { key: 'min_available', value: taskCount },
        maxUnavailable: { key: 'max_unavailable', value: taskCount },
        group: { key: 'group', value: nonEmptyText },
      },
      defaults: {},
      replaces: true,
    }),
    flag: flag(
      'placement',
      '--disruption-budget <options>',
      'ready tasks that drains and preemption keep: off, min-available=COUNT or max-unavailable=COUNT, and group=NAME',
    ),
    key: 'deploy.x-disruption-budget',
    line: { label: 'Disruption budget', group: 'Updates and restarts' },
    since: { level: WORKLOADS_LEVEL, name: 'a disruption budget' },
    access: 'safe',
  },
  priority: {
    value: integer(PRIORITY_MIN, PRIORITY_MAX),
    flag: flag(
      'placement',
      '--priority <number>',
      'higher ones are placed first, and may preempt lower ones (default 0)',
    ),
    key: 'deploy.x-priority',
    absent: 0,
    line: { label: 'Priority', group: 'Container' },
    since: { level: SCHEDULING_LEVEL, name: 'a priority' },
    access: 'grant',
  },
  preemption: {
    value: choice('never'),
    flag: flag(
      'placement',
      '--preemption <policy>',
      'whom it preempts when nothing else fits: lower (default) or never',
    ),
    key: 'deploy.x-preemption',
    irregular: ['flag', 'key'],
    since: { level: SCHEDULING_LEVEL, name: 'a priority' },
    access: 'safe',
  },
  // An older client must not open a service.
  networkPolicy: {
    key: 'x-network-policy',
    line: { label: 'Network policy', group: 'Network policy' },
    since: { level: WORKLOADS_LEVEL, name: 'a network policy' },
    keptIfAbsent: true,
    access: 'safe',
    parts: {
      ingress: {
        flag: { name: 'allow-from' },
        key: 'x-network-policy.ingress',
        line: { label: 'Allow from', group: 'Network policy' },
      },
      egress: {
        flag: { name: 'allow-to' },
        key: 'x-network-policy.egress',
        line: { label: 'Allow to', group: 'Network policy' },
      },
    },
  },
  // An older client must not end backups.
  volumePolicies: {
    flag: flag(
      'containers',
      '--volume-policy <policy>',
      'how a volume is backed up: source=NAME,OPTION... with the options backup=false, exclude=PATH, capture=MODE and max-pause=1m',
      'as-is',
    ),
    key: 'volumes',
    line: { label: 'Volume policy', group: 'Files and storage' },
    since: { level: LEVEL_0_3, name: "a volume's policy" },
    keptIfAbsent: true,
    access: 'reference',
  },
  ...controllerSettings,
} satisfies Settings<ServiceSpec>;
