/** Loads the latest commit of a source, with Compose's meaning if its stack is a project. */
import type { Result } from '../../../base/result.ts';
import type { FollowedSource, SourceProblem } from '../../../model/follow/source.ts';
import type { SourceValues } from '../../../model/follow/values.ts';
import { isOfProject } from '../../../model/stack/project.ts';
import type { FollowContext } from '../../calls/context.ts';
import type { LoadedCommit, Planning, Remote } from '../../calls/repositories.ts';
import { objectsOf } from '../../records/stacks/snapshot.ts';
import { clusterLevel } from '../../state/feature-levels.ts';
import type { StateView } from '../../state/view.ts';
import { repositoriesOf } from './commit-request.ts';
import { servingPlanner } from './plan-requests.ts';
import { runningCommit } from './source-view.ts';
import { storedValues } from './values.ts';

function isProject(view: StateView, stack: string): boolean {
  return objectsOf(view, stack).services.some(({ spec }) => isOfProject(spec));
}

type Source = Pick<FollowedSource, 'id' | 'spec' | 'by' | 'registryAuth'>;

export interface SourceLoad extends Omit<Planning, 'serve'> {
  /** A commit that the latest must descend from; null for any. */
  readonly ancestor: string | null;
  /** @see CommitBuilds.isLastTry */
  readonly isLastTry?: boolean;
  /** Default: the stored ones. */
  readonly values?: SourceValues;
  /** Gets the planner's notes and the output of builds. */
  readonly onLog?: (text: string) => void;
}

/** Fetches the latest commit and loads its files. A project is also planned, and its images are built. */
export async function loadSource(
  context: FollowContext,
  source: Source,
  remote: Remote,
  load: SourceLoad,
  signal: AbortSignal,
): Promise<Result<LoadedCommit, SourceProblem>> {
  const { view } = context;
  const { id: stack, spec, by } = source;
  const { ancestor, values = storedValues(view, stack, by), onLog = () => {} } = load;
  const serve = servingPlanner(context, { ...source, ...load, values, onLog });
  const meaning = {
    isProject: spec.project !== undefined || isProject(view, stack),
    level: clusterLevel(view),
  };
  return await repositoriesOf(context).load({ ...remote, ...meaning, values }, stack, ancestor, signal, {
    ...load,
    followsCommit: runningCommit(view, stack) !== undefined,
    serve,
  });
}
