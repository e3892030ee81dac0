/** The settings of updates and of rollbacks. */
import { WORKLOADS_LEVEL } from '../../base/feature-level.ts';
import type { UpdateConfig } from '../spec.ts';
import { flag, type Settings } from './setting.ts';
import { choice, duration, integer, ratio, taskCount } from './values.ts';

const settingsOf = (kind: 'update' | 'rollback') =>
  ({
    parallelism: {
      value: integer(0),
      flag: flag(
        'updates',
        `--${kind}-parallelism <count>`,
        `tasks replaced at a time during the ${kind} (0: all)`,
      ),
      key: `deploy.${kind}_config.parallelism`,
      access: 'safe',
      docker: true,
    },
    delayMs: {
      value: duration(),
      flag: flag('updates', `--${kind}-delay <duration>`, 'delay between batches'),
      key: `deploy.${kind}_config.delay`,
      access: 'safe',
      docker: true,
    },
    failureAction: {
      value: kind === 'update' ? choice('pause', 'continue', 'rollback') : choice('pause', 'continue'),
      flag: flag(
        'updates',
        `--${kind}-failure-action <action>`,
        kind === 'update' ? 'pause, continue or rollback' : 'pause or continue',
      ),
      key: `deploy.${kind}_config.failure_action`,
      access: 'safe',
      docker: true,
    },
    monitorMs: {
      value: duration(),
      flag: flag(
        'updates',
        `--${kind}-monitor <duration>`,
        'how long each new task is monitored for failure (default: 5s)',
      ),
      key: `deploy.${kind}_config.monitor`,
      access: 'safe',
      docker: true,
    },
    maxFailureRatio: {
      value: ratio,
      flag: flag(
        'updates',
        `--${kind}-max-failure-ratio <ratio>`,
        'tolerated fraction of failed tasks, 0 to 1',
      ),
      key: `deploy.${kind}_config.max_failure_ratio`,
      access: 'safe',
      docker: true,
    },
    order: {
      value: choice('stop-first', 'start-first'),
      flag: flag('updates', `--${kind}-order <order>`, 'stop-first or start-first'),
      key: `deploy.${kind}_config.order`,
      access: 'safe',
      docker: true,
    },
    maxSurge: {
      value: taskCount,
      flag: flag(
        'updates',
        `--${kind}-max-surge <count>`,
        'most tasks above the replica count: a number, a percentage, or off',
      ),
      key: `deploy.${kind}_config.x-max-surge`,
      off: 'off',
      since: { level: WORKLOADS_LEVEL, name: 'a limit of surge or unavailability' },
      access: 'safe',
    },
    maxUnavailable: {
      value: taskCount,
      flag: flag(
        'updates',
        `--${kind}-max-unavailable <count>`,
        'most tasks that are not ready: a number, a percentage, or off',
      ),
      key: `deploy.${kind}_config.x-max-unavailable`,
      off: 'off',
      since: { level: WORKLOADS_LEVEL, name: 'a limit of surge or unavailability' },
      access: 'safe',
    },
  }) satisfies Settings<UpdateConfig>;

export const updateSettings = settingsOf('update');
export const rollbackSettings = settingsOf('rollback');
