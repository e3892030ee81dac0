/** The settings of a task. */
import {
  CONTAINER_SETTINGS_LEVEL,
  LEVEL_0_3,
  LEVEL_0_4,
  SHARING_LEVEL,
  WORKLOADS_LEVEL,
} from '../../base/feature-level.ts';
import type { PodOptions, RestartPolicy, TaskSpec } from '../spec.ts';
import { defaultRestartBackoff, type RestartBackoff } from '../workload/rollout.ts';
import { containerSettings } from './container.ts';
import { placementSettings, resourceSettings } from './placement.ts';
import { flag, safeInDocker, type Settings } from './setting.ts';
import { boolean, choice, duration, integer, nonEmptyText, number, options, text } from './values.ts';

export const restartSettings = {
  ...safeInDocker({
    condition: {
      value: choice('none', 'on-failure', 'any'),
      flag: flag('updates', '--restart-condition <condition>', 'none, on-failure or any'),
      key: 'deploy.restart_policy.condition',
    },
    delayMs: {
      value: duration(),
      flag: flag('updates', '--restart-delay <duration>', 'delay before a restart (default: 5s)'),
      key: 'deploy.restart_policy.delay',
    },
    maxAttempts: {
      value: integer(0),
      flag: flag('updates', '--restart-max-attempts <count>', 'restarts before giving up (0: no limit)'),
      key: 'deploy.restart_policy.max_attempts',
      line: { label: 'Restart attempts', group: 'Updates and restarts' },
    },
    windowMs: {
      value: duration(),
      flag: flag('updates', '--restart-window <duration>', 'window in which restarts are counted'),
      key: 'deploy.restart_policy.window',
      line: { label: 'Restart window', group: 'Updates and restarts' },
    },
  }),
  backoff: {
    value: options<RestartBackoff>({
      members: {
        factor: {
          key: 'factor',
          value: number(1, 1_000),
          needed: 'a factor',
          digits: /^\d{1,4}(\.\d{1,6})?$/,
        },
        maxDelayMs: { key: 'max_delay', value: duration(), needed: 'the longest delay' },
        resetAfterMs: { key: 'reset_after', value: duration() },
      },
      defaults: defaultRestartBackoff,
      short: 'boolean',
      exportsDefaults: true,
    }),
    flag: flag(
      'updates',
      '--restart-backoff <options>',
      'let the delay grow with each restart in a row: on, off, or factor=2,max-delay=5m,reset-after=10m',
    ),
    key: 'deploy.restart_policy.x-backoff',
    line: { label: 'Restart backoff', group: 'Updates and restarts' },
    since: { level: WORKLOADS_LEVEL, name: 'a growing restart delay' },
    access: 'safe',
  },
} satisfies Settings<RestartPolicy>;

export const taskSettings = {
  runtime: {
    value: choice('docker', 'process'),
    flag: { name: 'runtime' },
    key: 'runtime',
    irregular: ['flag', 'key'],
    line: { label: 'Runtime', group: 'Image' },
    access: 'grant',
  },
  engineRuntime: {
    value: text,
    flag: { name: 'runtime' },
    key: 'runtime',
    irregular: ['flag', 'key'],
    since: { level: CONTAINER_SETTINGS_LEVEL, name: 'an engine runtime', workers: true },
    access: 'grant',
  },
  container: { fields: containerSettings },
  initContainers: { key: 'x-init-containers', line: { label: 'Init containers' }, access: 'grant' },
  sidecars: { key: 'x-sidecars', line: { label: 'Sidecars' }, access: 'grant' },
  resources: { key: 'deploy.resources', fields: resourceSettings },
  restart: {
    key: 'deploy.restart_policy',
    fields: restartSettings,
    line: { label: 'Restart', group: 'Updates and restarts' },
  },
  placement: { key: 'deploy.placement', fields: placementSettings },
  networks: {
    flag: flag(
      'common',
      '--network <network>',
      'attach to a network: NAME or name=NAME,alias=OTHER,names-only=true',
      'add-rm',
    ),
    key: 'networks',
    line: { label: 'Networks' },
    access: 'grant',
    docker: true,
  },
  logDriver: {
    flag: flag('containers', '--log-driver <name>', 'log driver of the containers'),
    otherFlags: [flag('containers', '--log-opt <option>', 'option of the log driver', 'as-is')],
    key: 'logging',
    line: { label: 'Log driver', group: 'Container' },
    access: 'grant',
    docker: true,
  },
  forceUpdate: { value: integer(0), access: 'safe', docker: true },
  volumeGeneration: {
    value: integer(1),
    since: { level: LEVEL_0_4, name: 'renewing anonymous volumes', workers: true },
    access: 'safe',
    keptIfAbsent: true,
  },
  whenCutOff: {
    value: choice('keep', 'stop'),
    flag: flag(
      'placement',
      '--when-cut-off <action>',
      'keep or stop the tasks on a node that cannot reach any manager',
    ),
    key: 'deploy.x-when-cut-off',
    line: { label: 'When cut off', group: 'Placement' },
    access: 'safe',
  },
  apiAccess: {
    value: boolean,
    flag: flag('containers', '--api-access', "process runtime: give the tasks their node's API socket"),
    key: 'x-api-access',
    absent: false,
    line: { label: 'API access', group: 'Container' },
    since: { level: 2, name: 'API access for process tasks' },
    access: 'grant',
  },
  shares: {
    key: 'volumes_from',
    line: { label: 'Shares', group: 'Dependencies' },
    since: { level: SHARING_LEVEL, name: 'sharing with another service' },
    access: 'reference',
  },
  discoveryVariables: {
    value: boolean,
    flag: flag(
      'containers',
      '--discovery-variables',
      'set NAME_SERVICE_HOST and its relatives for selector services',
    ),
    key: 'x-discovery-variables',
    absent: false,
    line: { label: 'Discovery variables', group: 'Container' },
    since: { level: WORKLOADS_LEVEL, name: 'discovery variables', workers: true },
    access: 'safe',
  },
  waitsFor: {
    value: nonEmptyText,
    key: 'x-waits-for',
    line: { label: 'Held', group: 'Dependencies' },
    since: { level: LEVEL_0_3, name: 'a task that waits for an object' },
    access: 'safe',
  },
  pod: {
    value: options<PodOptions>({
      members: {
        restart: {
          key: 'restart',
          value: choice('always', 'on-failure', 'never', 'whole-task'),
          needed: 'a restart policy',
        },
        sharesProcesses: { key: 'share_processes', value: boolean },
      },
      defaults: {},
      short: 'restart',
    }),
    key: 'x-pod',
    line: { label: 'Pod', group: 'Updates and restarts' },
    // An older worker ignores it, and replaces the whole task when a container exits.
    since: { level: LEVEL_0_3, name: 'a pod whose containers restart in place' },
    access: 'safe',
  },
} satisfies Settings<TaskSpec>;
