/** The health of a service whose update waits for promotion. */
import type { Service } from '../objects.ts';
import type { HealthCondition } from '../status/conditions.ts';
import { canariesText, canaryCount } from './status.ts';

/** Null if no canaries are starting or ready. */
export function canaryHealth({ spec, canaryStatus: status }: Service): HealthCondition | null {
  const canaries = canariesText(canaryCount(spec));
  if (status?.state === 'starting')
    return { type: 'Progressing', reason: 'StartingCanaries', message: `is starting ${canaries}` };
  if (status?.state !== 'ready') return null;
  const hint = `promote it or roll it back: swarmd service promote ${spec.name}`;
  if (spec.canary?.analysis === undefined)
    return {
      type: 'Progressing',
      reason: 'AwaitingPromotion',
      message: `runs ${canaries}, and waits for promotion`,
      hint,
    };
  const message = `runs ${canaries} under analysis${status.waitsFor === undefined ? '' : `: ${status.waitsFor}`}`;
  return { type: 'Progressing', reason: 'AnalyzingCanaries', message, hint };
}
