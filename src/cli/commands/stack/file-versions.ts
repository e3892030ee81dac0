/** Selects the versions of secrets and configs that a stack is deployed with; see compose/file-versions.ts. */
import { SwarmdError } from '../../../base/errors.ts';
import type { SecretSpec } from '../../../model/spec.ts';
import { contentChanged, type ExistingObjects } from '../../../compose/diff.ts';
import {
  type FileKind,
  fileKinds,
  type FileObject,
  neededFileIds,
  nextVersion,
  versionsOf,
  withFileName,
} from '../../../compose/file-versions.ts';
import type { StackPlan } from '../../../compose/load-stack.ts';
import type { ApiConnection } from '../../context.ts';
import { retryOnConflict } from '../../connection/conflict-retry.ts';

/** A secret, config or network of the cluster. */
export interface StackObject {
  readonly kind: FileKind | 'network';
  readonly id: string;
  readonly name: string;
}

export interface VersionedPlan {
  /** The plan, with each secret and config named after the version that has its content, or after a new version. */
  readonly plan: StackPlan;
  /** Other versions that were unused even before this deployment. */
  readonly superseded: readonly StackObject[];
  /** Errors for objects that have a fixed name and different content. */
  readonly problems: readonly string[];
}

/** Compares the plan's secrets and configs with those that exist; changes nothing. */
export async function chooseVersions(
  api: ApiConnection,
  requested: StackPlan,
  existing: ExistingObjects,
  signal: AbortSignal,
): Promise<VersionedPlan> {
  let plan = requested;
  const others: StackObject[] = [];
  const problems: string[] = [];
  for (const kind of fileKinds) {
    const objects: readonly FileObject[] = existing[`${kind}s`];
    for (const desired of requested[`${kind}s`]) {
      const { name } = desired;
      const versions = requested.versioned[`${kind}s`].has(name)
        ? versionsOf(requested, kind, name, objects)
        : [];
      const candidates = versions.length > 0 ? versions : objects.filter(({ spec }) => spec.name === name);
      const same = await findSameContent(api, kind, candidates, desired, signal);
      if (versions.length > 0)
        plan = withFileName(plan, kind, name, same?.spec.name ?? nextVersion(name, objects));
      else if (candidates.length > 0 && same === null)
        problems.push(contentChanged(requested, `${kind}s`, name, objects));
      for (const { id, spec } of versions) if (id !== same?.id) others.push({ kind, id, name: spec.name });
    }
  }
  if (others.length === 0) return { plan, superseded: [], problems };
  const tasks = await api.call('task.list', { service: null, node: null, stack: null }, { signal });
  const needed = neededFileIds(existing.services, tasks);
  return { plan, superseded: others.filter(({ id }) => !needed.has(id)), problems };
}

/**
 * The first candidate with the same content. Secrets cannot be read back, so this sends a no-op update: the managers
 * reject it if the content differs, and write nothing otherwise.
 */
async function findSameContent(
  api: ApiConnection,
  kind: FileKind,
  candidates: readonly FileObject[],
  { data, templating }: SecretSpec,
  signal: AbortSignal,
): Promise<FileObject | null> {
  for (const candidate of candidates.filter(({ spec }) => spec.templating === templating)) {
    const ref = candidate.id;
    try {
      await retryOnConflict(async () => {
        const { meta, spec } = await api.call(`${kind}.inspect`, { ref }, { signal });
        await api.call(
          `${kind}.update`,
          { ref, version: meta.version, labels: spec.labels, data },
          { signal },
        );
      });
      return candidate;
    } catch (error) {
      if (!(error instanceof SwarmdError) || error.code !== 'INVALID_ARGUMENT') throw error;
    }
  }
  return null;
}
