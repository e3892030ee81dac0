/** The settings of updates and of rollbacks. */
import { WORKLOADS_LEVEL } from '../../base/feature-level.ts';
import type { UpdateConfig } from '../spec.ts';
import { flag, safeInDocker, type Settings } from './setting.ts';
import { choice, duration, integer, number, options, percentage, ratio, taskCount } from './values.ts';
import { type CanaryAnalysis, defaultCanaryAnalysis } from '../canary/config.ts';

const settingsOf = (kind: 'update' | 'rollback') =>
  ({
    ...safeInDocker({
      parallelism: {
        value: integer(0),
        flag: flag(
          'updates',
          `--${kind}-parallelism <count>`,
          `tasks replaced at a time during the ${kind} (0: all)`,
        ),
        key: `deploy.${kind}_config.parallelism`,
      },
      delayMs: {
        value: duration(),
        flag: flag('updates', `--${kind}-delay <duration>`, 'delay between batches'),
        key: `deploy.${kind}_config.delay`,
      },
      failureAction: {
        value: kind === 'update' ? choice('pause', 'continue', 'rollback') : choice('pause', 'continue'),
        flag: flag(
          'updates',
          `--${kind}-failure-action <action>`,
          kind === 'update' ? 'pause, continue or rollback' : 'pause or continue',
        ),
        key: `deploy.${kind}_config.failure_action`,
      },
      monitorMs: {
        value: duration(),
        flag: flag(
          'updates',
          `--${kind}-monitor <duration>`,
          'how long each new task is monitored for failure (default: 5s)',
        ),
        key: `deploy.${kind}_config.monitor`,
      },
      maxFailureRatio: {
        value: ratio,
        flag: flag(
          'updates',
          `--${kind}-max-failure-ratio <ratio>`,
          'tolerated fraction of failed tasks, 0 to 1',
        ),
        key: `deploy.${kind}_config.max_failure_ratio`,
      },
      order: {
        value: choice('stop-first', 'start-first'),
        flag: flag('updates', `--${kind}-order <order>`, 'stop-first or start-first'),
        key: `deploy.${kind}_config.order`,
      },
    }),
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

export const canaryAnalysis = options<CanaryAnalysis>({
  members: {
    periodMs: { key: 'period', value: duration() },
    requestsMin: { key: 'min_requests', value: integer(1), digits: /^\d{1,9}(\.\d{1,6})?$/ },
    errorMarginPercent: { key: 'error_margin', value: percentage },
    latencyRatioMax: { key: 'latency_ratio', value: number(1, 1000) },
  },
  defaults: defaultCanaryAnalysis,
  short: 'boolean',
});
