/** The settings that choose the node of a task, and its resources there. */
import { WORKLOADS_LEVEL, LEVEL_0_4 } from '../../base/feature-level.ts';
import type { Placement, ResourceAmount, ResourceRequirements } from '../spec.ts';
import { flag, safeInDocker, type Settings } from './setting.ts';
import { bytes, choice, cpus, integer, textList } from './values.ts';

export const placementSettings = {
  ...safeInDocker({
    constraints: {
      value: textList,
      flag: flag(
        'placement',
        '--constraint <expression>',
        'placement constraint: node.role==worker, "node.labels.zone in (a, b)"',
        'add-rm',
      ),
      key: 'deploy.placement.constraints',
      irregular: ['key'],
      line: { label: 'Placement', group: 'Placement' },
    },
    preferences: {
      flag: flag(
        'placement',
        '--placement-pref <spread=key>',
        'spread tasks over the values of a label',
        'add-rm',
      ),
      key: 'deploy.placement.preferences',
      line: { label: 'Preferences', group: 'Placement' },
    },
    maxReplicasPerNode: {
      value: integer(0),
      flag: flag(
        'placement',
        '--replicas-max-per-node <count>',
        'maximum number of tasks per node (0: no limit)',
      ),
      key: 'deploy.placement.max_replicas_per_node',
      line: { label: 'Max per node', group: 'Placement' },
    },
    platforms: { key: 'platform' },
  }),
  affinities: {
    flag: flag(
      'placement',
      '--affinity <term>',
      'run near tasks of service=NAME or label=KEY[=VALUE][,topology=KEY][,required=false]',
      'add-rm',
    ),
    otherFlags: [
      flag('placement', '--anti-affinity <term>', 'avoid such tasks; same syntax as --affinity', 'add-rm'),
    ],
    key: 'deploy.placement.x-affinities',
    line: { label: 'Affinities', group: 'Placement' },
    access: 'reference',
  },
  strategy: {
    value: choice('spread', 'binpack', 'least-used'),
    flag: flag(
      'placement',
      '--placement-strategy <name>',
      "placement strategy: spread, binpack, least-used (default: the cluster's)",
    ),
    key: 'deploy.placement.x-strategy',
    line: { label: 'Strategy', group: 'Placement' },
    access: 'safe',
  },
  volumeAffinity: {
    value: choice('preferred', 'required'),
    flag: flag(
      'placement',
      '--volume-affinity <mode>',
      "wait for the node that has a task's volume: preferred (5 minutes) or required (indefinitely)",
    ),
    key: 'deploy.placement.x-volume-affinity',
    line: { label: 'Volume affinity', group: 'Placement' },
    since: { level: 2, name: 'volume affinity' },
    access: 'safe',
  },
  directories: {
    since: { level: LEVEL_0_4, name: 'a directory as a volume' },
    keptIfAbsent: true,
    access: 'grant',
  },
  copies: {
    since: { level: LEVEL_0_4, name: 'a copy of a bind', workers: true },
    keptIfAbsent: true,
    access: 'safe',
  },
  preferredConstraints: {
    value: textList,
    flag: flag(
      'placement',
      '--prefer <expression>',
      'preferred constraint: nodes that meet it are used first',
      'add-rm',
    ),
    key: 'deploy.placement.x-preferred-constraints',
    line: { label: 'Preferred nodes', group: 'Placement' },
    irregular: ['flag', 'key'],
    access: 'safe',
  },
  anyOf: {
    flag: flag(
      'placement',
      '--any-of <expressions>',
      "alternative: constraints joined by ' && '; one alternative must hold",
      'add-rm',
    ),
    key: 'deploy.placement.x-any-of',
    line: { label: 'Any of', group: 'Placement' },
    since: { level: WORKLOADS_LEVEL, name: 'alternative constraints' },
    access: 'safe',
  },
  tolerations: {
    flag: flag(
      'placement',
      '--toleration <taint>',
      'allow nodes with the taint KEY[=VALUE][:EFFECT][,exclusive]; * is any key',
      'add-rm',
    ),
    key: 'deploy.placement.x-tolerations',
    line: { label: 'Tolerations', group: 'Placement' },
    since: { level: WORKLOADS_LEVEL, name: 'a toleration' },
    access: 'grant',
  },
  spreadLimits: {
    flag: flag(
      'placement',
      '--spread-limit <limit>',
      'hard spread: key=node.labels.KEY[,max-skew=1][,min-domains=N][,ignore-empty]',
      'add-rm',
    ),
    key: 'deploy.placement.x-spread-limits',
    line: { label: 'Spread limits', group: 'Placement' },
    since: { level: WORKLOADS_LEVEL, name: 'a hard spread' },
    access: 'safe',
  },
  replicaLimits: {
    flag: flag(
      'placement',
      '--replica-limit <limit>',
      'most tasks for each value of a label: key=node.labels.KEY,max=N',
      'add-rm',
    ),
    key: 'deploy.placement.x-replica-limits',
    line: { label: 'Replica limits', group: 'Placement' },
    since: { level: WORKLOADS_LEVEL, name: 'a replica limit by attribute' },
    access: 'safe',
  },
} satisfies Settings<Placement>;

/** They are safe because quotas bound them. Reservations have the same schema. */
export const limitSettings = safeInDocker({
  nanoCpus: {
    value: cpus,
    flag: flag('resources', '--limit-cpu <count>', 'CPU limit per task'),
    key: 'deploy.resources.limits.cpus',
    irregular: ['key'],
  },
  memoryBytes: {
    value: bytes,
    flag: flag('resources', '--limit-memory <bytes>', 'memory limit per task'),
    key: 'deploy.resources.limits.memory',
    irregular: ['key'],
  },
  pids: {
    value: integer(-1),
    flag: flag('resources', '--limit-pids <count>', 'process limit per task'),
    key: 'deploy.resources.limits.pids',
    irregular: ['key'],
  },
  swapBytes: {
    value: integer(-1),
    flag: flag(
      'resources',
      '--memory-swap <bytes>',
      'swap limit per task, in addition to memory (-1: unlimited)',
    ),
    key: 'memswap_limit',
    line: { label: 'Swap', group: 'Resources' },
    irregular: ['flag', 'key'],
  },
  swappiness: {
    value: integer(0, 100),
    flag: flag('resources', '--memory-swappiness <count>', "swappiness, 0 to 100 (-1: the node's default)"),
    key: 'mem_swappiness',
    line: { label: 'Swappiness', group: 'Resources' },
    irregular: ['flag', 'key'],
  },
  generic: {},
}) satisfies Settings<ResourceAmount>;

const reservationSettings = safeInDocker({
  nanoCpus: {
    value: cpus,
    flag: flag('resources', '--reserve-cpu <count>', 'CPUs reserved per task'),
    key: 'deploy.resources.reservations.cpus',
    irregular: ['key'],
  },
  memoryBytes: {
    value: bytes,
    flag: flag('resources', '--reserve-memory <bytes>', 'memory reserved per task'),
    key: 'deploy.resources.reservations.memory',
    irregular: ['key'],
  },
  // Safe, because the task gets only their names, in a variable.
  generic: {
    flag: flag(
      'resources',
      '--generic-resource <kind=count>',
      'reserve generic resources, such as gpu=1',
      'add-rm',
    ),
    key: 'deploy.resources.reservations.generic_resources',
  },
}) satisfies Settings<Omit<ResourceAmount, 'pids' | 'swapBytes' | 'swappiness'>>;

export const resourceSettings = {
  limits: { fields: limitSettings, line: { label: 'Limits', group: 'Resources' } },
  reservations: { fields: reservationSettings, line: { label: 'Reserved', group: 'Resources' } },
} satisfies Settings<ResourceRequirements>;
