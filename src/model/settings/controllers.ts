/** The settings with which rollouts and jobs behave as those of Kubernetes (ADR 120). */
import { LEVEL_0_3 } from '../../base/feature-level.ts';
import type { ServiceSpec } from '../spec.ts';
import { JOB_RUNS_MAX, type JobConfig } from '../workload/job-config.ts';
import type { RolloutConfig } from '../workload/rollout.ts';
import type { Settings } from './setting.ts';
import { boolean, choice, duration, integer, nonEmptyText, options } from './values.ts';

export const controllerSettings = {
  rollout: {
    value: options<RolloutConfig>({
      members: {
        strategy: { key: 'strategy', value: choice('rolling', 'recreate', 'on-delete') },
        paused: { key: 'paused', value: boolean },
        progressDeadlineMs: { key: 'progress_deadline', value: duration(1) },
      },
      defaults: { strategy: 'rolling' },
      short: 'strategy',
      exportsDefaults: true,
    }),
    key: 'deploy.x-rollout',
    line: { label: 'Rollout', group: 'Updates and restarts' },
    since: { level: LEVEL_0_3, name: 'a rollout strategy' },
    access: 'safe',
  },
  job: {
    value: options<JobConfig>({
      members: {
        failureLimit: { key: 'failure_limit', value: integer(0) },
        failOn: { key: 'fail_on', value: nonEmptyText },
        failIndexOn: { key: 'fail_index_on', value: nonEmptyText },
        failedIndexLimit: { key: 'failed_index_limit', value: integer(0) },
        successIndexes: { key: 'success_indexes', value: nonEmptyText },
        successCount: { key: 'success_count', value: integer(1) },
        deadlineMs: { key: 'deadline', value: duration() },
        suspended: { key: 'suspended', value: boolean },
        ttlMs: { key: 'ttl', value: duration() },
        overlap: { key: 'overlap', value: boolean },
        keepCompleted: { key: 'keep_completed', value: integer(0, JOB_RUNS_MAX) },
        keepFailed: { key: 'keep_failed', value: integer(0, JOB_RUNS_MAX) },
        templateDigest: { key: 'template_digest', value: nonEmptyText },
      },
      defaults: {},
    }),
    key: 'deploy.x-job',
    line: { label: 'Job', group: 'Schedule' },
    since: { level: LEVEL_0_3, name: 'a limit of a whole job' },
    access: 'safe',
  },
  taskDeadlineMs: {
    value: duration(1),
    key: 'deploy.x-task-deadline',
    line: { label: 'Task deadline', group: 'Updates and restarts' },
    since: { level: LEVEL_0_3, name: "a task's deadline" },
    access: 'safe',
  },
  unreachableGraceMs: {
    value: duration(1),
    key: 'deploy.x-unreachable-grace',
    line: { label: 'Unreachable grace', group: 'Updates and restarts' },
    since: { level: LEVEL_0_3, name: 'a wait for a node that is down' },
    access: 'safe',
  },
} satisfies Settings<Pick<ServiceSpec, 'rollout' | 'job' | 'taskDeadlineMs' | 'unreachableGraceMs'>>;
