/** The history of installed packages: the revisions of their stacks that name a package, and those in configs. */
import { SwarmdError } from '../../../base/errors.ts';
import { readPackage } from '../../../stacks/compose/package/package.ts';
import { REVISIONS_MAX } from '../../../model/stack/limits.ts';
import type { ApiConnection } from '../../context.ts';
import { clusterSupports } from '../../../projects/level.ts';
import { listConfigRevisions, readConfigRevision } from '../../../compat/cli/config-revisions.ts';
import type { Installation, Release, Revision } from '../../../stacks/compose/package/release.ts';

/** The installed packages by the name of their stack. */
export async function listInstallations(api: ApiConnection): Promise<Map<string, Installation>> {
  const inConfigs = await listConfigRevisions(api, null);
  const stacks = (await clusterSupports(api, 'stacks')) ? await api.call('stack.list', {}) : [];
  const histories = await Promise.all(
    stacks.flatMap(({ id, revision }) => (revision === 0 ? [] : packageRevisions(api, id))),
  );
  const stackRevisions = new Map(stacks.map(({ id, revision }) => [id, revision]));
  const installations = new Map<string, Installation>();
  for (const [stack, all] of Map.groupBy([...histories.flat(), ...inConfigs], (one) => one.stack)) {
    const revisions = inOrder(all).slice(-REVISIONS_MAX);
    installations.set(stack, { stack, revisions, stackRevision: stackRevisions.get(stack) ?? 0 });
  }
  return installations;
}

/**
 * Merges one stack's revisions of both kinds by time, without those that have a copy. The command line of 0.1.0 numbers
 * its configs without seeing the stack's revisions, so a number is raised if it does not follow the one before.
 */
function inOrder(all: readonly Revision[]): Revision[] {
  const configs = all.filter(({ configId }) => configId !== undefined);
  const copied = new Set(configs.map(({ stackRevision }) => stackRevision));
  // Revisions before the first config have lost their copies to the limit of the history.
  const since = configs[0]?.at ?? -Infinity;
  const own = all.filter(
    ({ configId, number, at }) => configId === undefined && !copied.has(number) && at >= since,
  );
  const merged: Revision[] = [];
  for (;;) {
    const next = ((own[0]?.at ?? Infinity) <= (configs[0]?.at ?? Infinity) ? own : configs).shift();
    if (next === undefined) return merged;
    merged.push({ ...next, number: Math.max(next.number, (merged.at(-1)?.number ?? 0) + 1) });
  }
}

async function packageRevisions(api: ApiConnection, stack: string): Promise<Revision[]> {
  try {
    const history = await api.call('stack.history', { stack });
    // An adopted revision only repeats the package of the one before it.
    return history.flatMap(({ number, at, cause, package: from }) =>
      from === undefined || cause === 'adopted' ? [] : { ...from, stack, number, at, stackRevision: number },
    );
  } catch (error) {
    // The stack was removed after it was listed.
    if (error instanceof SwarmdError && error.code === 'NOT_FOUND') return [];
    throw error;
  }
}

export async function readRevision(
  api: ApiConnection,
  { stack, number, configId, stackRevision = number }: Revision,
): Promise<Release> {
  if (configId !== undefined) return await readConfigRevision(api, configId);
  const { definition } = await api.call('stack.revision', { stack, revision: stackRevision });
  if (definition.package === undefined)
    throw new SwarmdError('NOT_FOUND', `revision ${number} of ${stack} is not a package`);
  const { file, text, values } = definition.package;
  return { from: readPackage(file, text), values: new Map(Object.entries(values)) };
}
