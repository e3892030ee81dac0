/** The history of installed packages: the revisions of their stacks that name a package, after those in configs. */
import { SwarmdError } from '../../../base/errors.ts';
import { readPackage } from '../../../compose/package/package.ts';
import { REVISIONS_MAX } from '../../../model/stack/limits.ts';
import type { ApiConnection } from '../../context.ts';
import { storesStacks } from '../stack/managers.ts';
import { listConfigRevisions, readConfigRevision } from './config-revisions.ts';
import { type Installation, type Release, type Revision } from './release.ts';

/** The installed packages by the name of their stack. */
export async function listInstallations(
  api: ApiConnection,
  signal: AbortSignal,
): Promise<Map<string, Installation>> {
  const inConfigs = await listConfigRevisions(api, null, signal);
  const stacks = (await storesStacks(api, signal)) ? await api.call('stack.list', {}, { signal }) : [];
  const histories = await Promise.all(
    stacks.flatMap(({ id, revision }) => (revision === 0 ? [] : packageRevisions(api, id, signal))),
  );
  const stackRevisions = new Map(stacks.map(({ id, revision }) => [id, revision]));
  const installations = new Map<string, Installation>();
  for (const [stack, all] of Map.groupBy([...histories.flat(), ...inConfigs], (one) => one.stack)) {
    const revisions = [...new Map(all.map((one) => [one.number, one])).values()]
      .sort((a, b) => a.number - b.number)
      .slice(-REVISIONS_MAX);
    installations.set(stack, { stack, revisions, stackRevision: stackRevisions.get(stack) ?? 0 });
  }
  return installations;
}

async function packageRevisions(api: ApiConnection, stack: string, signal: AbortSignal): Promise<Revision[]> {
  try {
    const history = await api.call('stack.history', { stack }, { signal });
    // An adopted revision only repeats the package of the one before it.
    return history.flatMap(({ number, at, cause, package: from }) =>
      from === undefined || cause === 'adopted' ? [] : { ...from, stack, number, at },
    );
  } catch (error) {
    // The stack was removed after it was listed.
    if (error instanceof SwarmdError && error.code === 'NOT_FOUND') return [];
    throw error;
  }
}

export async function readRevision(
  api: ApiConnection,
  { stack, number, configId }: Revision,
  signal: AbortSignal,
): Promise<Release> {
  if (configId !== undefined) return await readConfigRevision(api, configId, signal);
  const { definition } = await api.call('stack.revision', { stack, revision: number }, { signal });
  if (definition.package === undefined)
    throw new SwarmdError('NOT_FOUND', `revision ${number} of ${stack} is not a package`);
  const { file, text, values } = definition.package;
  return { from: readPackage(file, text), values: new Map(Object.entries(values)) };
}
