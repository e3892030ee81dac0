/** The planners of a source tree, which may be a release's, with that tree's fixtures. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { planners } from '../../src/manager/planning/planners.ts';
import type { planScheduling } from '../../src/manager/planning/scheduler/scheduler.ts';
import type { DirtySet } from '../../src/manager/state/dirty-set.ts';
import type { StateView } from '../../src/manager/state/view.ts';
import type * as fixtures from '../../test/support/fixtures/planner.ts';
import { importFrom } from '../../test/support/release.ts';

/** Where each module has been, the latest place first. */
const PATHS = {
  fixtures: ['test/support/fixtures/planner.ts', 'test/support/planner-fixtures.ts'],
  scheduler: ['src/manager/planning/scheduler/scheduler.ts', 'src/manager/scheduler/scheduler.ts'],
  planners: [
    'src/manager/planning/planners.ts',
    'src/manager/planning/forecast/planner-chain.ts',
    'src/manager/forecast/planner-chain.ts',
  ],
  dirtySet: ['src/manager/state/dirty-set.ts', 'src/manager/state/attention.ts'],
  level: ['src/base/feature-level.ts'],
} as const;

export type PlanningCode = typeof fixtures & {
  readonly planScheduling: typeof planScheduling;
  readonly planners: typeof planners;
  readonly dirtySetOf: (view: StateView) => DirtySet;
  /** What a node of that version adds to its description. */
  readonly ofCurrentNode: { readonly featureLevel?: number };
};

export async function loadPlanningCode(tree: string): Promise<PlanningCode> {
  const paths = Object.values(PATHS).flatMap((all) => all.find((path) => existsSync(join(tree, path))) ?? []);
  const modules = await Promise.all(paths.map((path) => importFrom<object>(tree, path)));
  const all = Object.assign({}, ...modules) as PlanningCode & {
    readonly attentionOf?: PlanningCode['dirtySetOf'];
    readonly SUPPORTED_FEATURE_LEVEL?: number;
  };
  const featureLevel = all.SUPPORTED_FEATURE_LEVEL;
  // 0.1.0 has another name for the dirty set, and no feature levels.
  return {
    ...all,
    dirtySetOf: all.attentionOf ?? all.dirtySetOf,
    ofCurrentNode: featureLevel === undefined ? {} : { featureLevel },
  };
}
