/** Remembers which checkouts have deployed a stack, so that `up` notices when one changes its project's name (ADR 169). */
import { compact } from '../../../base/compact.ts';
import { LEVEL_0_5 } from '../../../base/feature-level.ts';
import type { VolumeLocation } from '../../../model/objects.ts';
import { volumeName } from '../../../model/placement/local-volumes.ts';
import type { StackTarget } from '../../../model/stack/api.ts';
import type { Stack } from '../../../model/stack/objects.ts';
import { CHECKOUT_MARKS_MAX, type EarlierProject } from '../../../model/stack/project.ts';
import type { Action } from '../../state/actions.ts';
import { clusterLevel } from '../../state/feature-levels.ts';
import type { StateView } from '../../state/view.ts';
import { reportsVolume } from '../../state/volume-index.ts';
import { holderOf } from '../../state/volume-locations.ts';
import { put } from '../volumes/core/records.ts';

/** The fields of a stack's record after a deployment from a checkout. */
export function checkoutsAfter(
  view: StateView,
  stack: Stack | undefined,
  { checkout: marks = [], deployedFrom }: Pick<StackTarget, 'checkout' | 'deployedFrom'>,
): Pick<Stack, 'checkouts' | 'deployedFrom'> {
  if (clusterLevel(view) < LEVEL_0_5) return {};
  const checkouts = [...new Set([...marks, ...(stack?.checkouts ?? [])])].slice(0, CHECKOUT_MARKS_MAX);
  return { ...(marks.length > 0 && { checkouts }), ...compact({ deployedFrom }) };
}

function recordsOf(view: StateView, stack: string): VolumeLocation[] {
  return [...view.all('volume')].filter((record) =>
    [volumeName(record), record.user?.service ?? ''].every((name) => name.startsWith(`${stack}_`)),
  );
}

/** The data outlasts the stack's record, and so must the marks. */
export function keepCheckouts(view: StateView, stack: string): Action[] {
  const marks = view.get('stack', stack)?.checkouts;
  if (marks === undefined) return [];
  return recordsOf(view, stack).map((record) =>
    put('volume', { ...record, leftBy: { stack, checkouts: marks } }),
  );
}

/** The stacks with data that the checkout has deployed. */
export function earlierProjects(view: StateView, marks: readonly string[]): EarlierProject[] {
  const isMarked = (some: readonly string[] = []): boolean => some.some((one) => marks.includes(one));
  const names = new Set([
    ...[...view.all('stack')].flatMap(({ id, checkouts }) => (isMarked(checkouts) ? id : [])),
    ...[...view.all('volume')].flatMap(({ leftBy }) =>
      leftBy && isMarked(leftBy.checkouts) ? leftBy.stack : [],
    ),
  ]);
  return Array.from(names, (stack) => ({
    stack,
    isDeployed: view.get('stack', stack) !== undefined,
    data: recordsOf(view, stack).flatMap((record) => {
      const [name, node] = [volumeName(record), holderOf(view, record)];
      if (record.unused || node === undefined || !reportsVolume(node, name)) return [];
      return { name, ...compact({ path: record.directory?.path }) };
    }),
  }));
}
