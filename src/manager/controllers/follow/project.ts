/** Keeps the services of a followed stack with their data, if `up` deployed it. */
import { failedPrecondition } from '../../../base/errors.ts';
import type { Caller } from '../../../model/access/caller.ts';
import { imageNamed } from '../../../model/images/resolve.ts';
import { isOfProject, pinsOf } from '../../../model/stack/project.ts';
import { inventoryQuery } from '../../../stacks/plan/project/data-checks.ts';
import { fitEarlierVersions } from '../../../stacks/plan/project/earlier-versions.ts';
import { fitReachability } from '../../../stacks/plan/project/reachability.ts';
import { stayWithData } from '../../../stacks/plan/project/stay-with-data.ts';
import type { FollowContext } from '../../calls/context.ts';
import type { LoadedCommit, LoadedFiles, Planning, Remote } from '../../calls/repositories.ts';
import type { Result } from '../../../base/result.ts';
import type { FollowedSource, SourceProblem } from '../../../model/follow/source.ts';
import type { SourceValues } from '../../../model/follow/values.ts';
import { storedValues } from './values.ts';
import { objectsOf } from '../../records/stacks/snapshot.ts';
import { clusterLevel } from '../../state/feature-levels.ts';
import type { StateView } from '../../state/view.ts';
import { stackInventory } from '../stacks/inventory.ts';
import { withNewDefaults } from '../../../stacks/plan/project/defaults.ts';

export function isProject(view: StateView, stack: string): boolean {
  return objectsOf(view, stack).services.some(({ spec }) => isOfProject(spec));
}

type Source = Pick<FollowedSource, 'id' | 'spec' | 'by' | 'registryAuth'>;

export interface SourceLoad extends Pick<Planning, 'dryRun' | 'appliedDigest' | 'onCommit' | 'onLog'> {
  /** A commit that the latest must descend from; null for any. */
  readonly ancestor: string | null;
  /** Default: the stored ones. */
  readonly values?: SourceValues;
}

/** Fetches the latest commit and loads its files. A project is also planned, and its images are built. */
export async function loadSource(
  context: FollowContext,
  source: Source,
  remote: Remote,
  load: SourceLoad,
  signal: AbortSignal,
): Promise<Result<LoadedCommit, SourceProblem>> {
  const { view, repositories } = context;
  if (repositories === undefined) throw failedPrecondition('this manager cannot read git repositories');
  const { id: stack, spec, by } = source;
  const { ancestor, values = storedValues(view, stack, by) } = load;
  const meaning = {
    isProject: spec.project !== undefined || isProject(view, stack),
    level: clusterLevel(view),
  };
  return await repositories.load({ ...remote, ...meaning, values }, stack, ancestor, signal, load);
}

/** Throws FAILED_PRECONDITION where `up` would refuse. `by` is the non-admin who set the source. */
export async function placeProject(
  context: FollowContext,
  files: LoadedFiles,
  by: Caller | undefined,
  signal: AbortSignal,
): Promise<LoadedFiles> {
  const { view } = context;
  const { definition } = files;
  if (!isProject(view, definition.name)) return files;
  const query = inventoryQuery(definition.name, definition.services);
  const images = query.images.filter((image) => imageNamed(view.all('image'), image) === undefined);
  const inventory = await stackInventory(
    { ...context, caller: by ?? context.caller },
    { ...query, images },
    signal,
  );
  const { services: deployed, networks } = objectsOf(view, definition.name);
  const nodes = [...view.all('node')].toSorted((a, b) => a.meta.createdAt - b.meta.createdAt);
  const here =
    deployed.flatMap(({ spec }) => pinsOf(spec))[0] ??
    nodes.find(({ manager }) => manager !== undefined)?.id ??
    '';
  const tasks = deployed.flatMap(({ id }) => [...view.tasksOfService(id)]);
  const facts = { nodes, inventory, deployed, tasks, here, bound: new Set<string>() };
  const { services, errors, warnings } = stayWithData(definition.name, definition.services, facts);
  if (errors.length > 0) throw failedPrecondition(errors.join('\n'));
  const reachable = fitReachability({ ...definition, services }, facts, [...view.all('network')]);
  const fitted = fitEarlierVersions(
    { ...definition, services: withNewDefaults(reachable.services, facts, clusterLevel(view)) },
    { ...facts, networks, level: clusterLevel(view) },
  );
  return {
    definition: fitted.plan,
    warnings: [...files.warnings, ...warnings, ...reachable.warnings, ...fitted.warnings],
  };
}
