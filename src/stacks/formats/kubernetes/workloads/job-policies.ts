/** A Job's `podFailurePolicy`, `successPolicy` and `maxFailedIndexes`. */
import { compact } from '../../../../base/compact.ts';
import { hasCode } from '../../../../base/errors.ts';
import { LEVEL_0_4, supports } from '../../../../base/feature-level.ts';
import { isRangesText, RANGES_RULE, rangesText } from '../../../../base/number-ranges.ts';
import type { JobConfig } from '../../../../model/workload/job-config.ts';
import type { Field } from '../../field.ts';
import type { PodContext } from '../pod/context.ts';

const FAILURE_CODES = Array.from({ length: 255 }, (_, index) => index + 1);

interface JobFacts {
  readonly pod: PodContext;
  readonly mainName: string;
  /** Its limit of retries is above 0. */
  readonly mayRetry: boolean;
}

export function readJobPolicies(spec: Field, facts: JobFacts): JobConfig {
  const { level = LEVEL_0_4 } = facts.pod.stack.cluster ?? {};
  const read = (key: string, reader: (field: Field) => JobConfig): JobConfig => {
    const field = spec.get(key);
    try {
      if (field !== undefined && supports(level, 'kubernetesWrites')) return reader(field);
      field?.ignore('it has no effect until all managers are upgraded');
    } catch (error) {
      // Earlier releases stored these fields unread. An error would refuse every change of such a stack.
      if (!hasCode(error, 'COMPOSE')) throw error;
      field?.ignore((error as Error).message);
    }
    return {};
  };
  return {
    ...read('podFailurePolicy', (field) => readFailurePolicy(field, facts)),
    ...read('successPolicy', readSuccessPolicy),
    ...read('maxFailedIndexes', (field) => ({ failedIndexLimit: field.integer() })),
  };
}

/** For each exit code, the first rule that matches it counts. */
function readFailurePolicy(policy: Field, facts: JobFacts): JobConfig {
  if (facts.pod.spec.get('restartPolicy')?.text() !== 'Never') {
    policy.ignore('as in Kubernetes, it needs restartPolicy: Never');
    return {};
  }
  const actions = new Map<number, string>();
  for (const rule of policy.list('rules')) {
    const action = rule.required('action').choice(['FailJob', 'FailIndex', 'Ignore', 'Count']);
    const requirement = rule.get('onExitCodes');
    if (requirement === undefined) reportConditionRule(rule, action, facts);
    else if (action === 'Ignore') rule.ignore('such a failure is retried, but counts against backoffLimit');
    for (const code of requirement ? readExitCodes(requirement, facts) : [])
      if (!actions.has(code)) actions.set(code, action);
  }
  const codesFor = (action: string): string | undefined =>
    rangesText(FAILURE_CODES.filter((code) => actions.get(code) === action)) || undefined;
  return compact({ failOn: codesFor('FailJob'), failIndexOn: codesFor('FailIndex') });
}

function readExitCodes(requirement: Field, { pod, mainName }: JobFacts): number[] {
  const name = requirement.get('containerName')?.text();
  const reason = `only the exit code of the main container, ${mainName}, is read`;
  if (name !== undefined && name !== mainName) {
    requirement.ignore(reason);
    return [];
  }
  if (name === undefined && pod.containers.length > 1) requirement.warn(reason);
  const isIn = requirement.required('operator').choice(['In', 'NotIn']) === 'In';
  const values = new Set(
    requirement
      .required('values')
      .items()
      .map((value) => value.integer()),
  );
  return FAILURE_CODES.filter((code) => values.has(code) === isIn);
}

/** A job that may retry does not count its disruptions anyway. */
function reportConditionRule(rule: Field, action: string, { mayRetry }: JobFacts): void {
  const isDisruption = (one: Field): boolean => one.get('type')?.text() === 'DisruptionTarget';
  if (action !== 'Ignore' || !rule.list('onPodConditions').every(isDisruption))
    rule.ignore("a pod's conditions decide nothing; use onExitCodes");
  else if (mayRetry) rule.accept();
  else rule.ignore('a drained or lost pod counts against a backoffLimit of 0; raise the limit');
}

function readSuccessPolicy(policy: Field): JobConfig {
  const [rule, ...others] = policy.list('rules');
  for (const other of others) other.ignore('only the first rule can complete the job');
  const indexes = rule?.get('succeededIndexes');
  if (indexes !== undefined && !isRangesText(indexes.text())) throw indexes.error(RANGES_RULE);
  return compact({ successIndexes: indexes?.text(), successCount: rule?.get('succeededCount')?.integer(1) });
}
