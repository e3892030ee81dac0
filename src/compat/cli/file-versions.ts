/** Selects the versions of secrets and configs that a stack is deployed with; see stacks/plan/file-versions.ts. */
import { SwarmdError } from '../../base/errors.ts';
import type { SecretSpec } from '../../model/spec.ts';
import type { FormerPayload, StackDefinition } from '../../model/stack/definition.ts';
import type { ExistingObjects } from '../../stacks/plan/diff.ts';
import {
  chooseVersions as choose,
  type FileKind,
  type FileObject,
  unusedFiles,
} from '../../stacks/plan/file-versions.ts';
import {
  formerPayloadsIn,
  keepFormerPayloads,
  keepFormerValues,
  type KeptValues,
} from '../stacks/former-values.ts';
import type { ApiConnection } from '../../cli/context.ts';
import { retryOnConflict } from '../../presentation/conflict-retry.ts';

/** A secret, config or network of the cluster. */
export interface StackObject {
  readonly kind: FileKind | 'network';
  readonly id: string;
  readonly name: string;
}

export interface VersionedPlan {
  /** The plan, with each secret and config named after the version that has its content, or after a new version. */
  readonly plan: StackDefinition;
  /** Other versions that were unused even before this deployment. */
  readonly superseded: readonly StackObject[];
  /** Errors for objects that have a fixed name and different content. */
  readonly problems: readonly string[];
}

/** Compares the plan's secrets and configs with those that exist; changes nothing. */
export async function chooseVersions(
  api: ApiConnection,
  requested: StackDefinition,
  existing: ExistingObjects,
): Promise<VersionedPlan> {
  // The first pass only collects the comparisons, which are calls.
  const candidates = new Map<SecretSpec, { kind: FileKind; object: FileObject }[]>();
  const collect = (kind: FileKind, object: FileObject, desired: SecretSpec): boolean => {
    candidates.getOrInsert(desired, []).push({ kind, object });
    return false;
  };
  choose(requested, existing, { hasPayload: collect, isRevision: false });
  const same = new Map<SecretSpec, FileObject>();
  for (const [desired, list] of candidates)
    for (const { kind, object } of list)
      if (!same.has(desired) && (await hasPayload(api, kind, object.id, desired.data)))
        same.set(desired, object);
  const chosen = choose(requested, existing, {
    hasPayload: (_kind, object, desired) => same.get(desired) === object,
    isRevision: false,
  });
  const others = [...chosen.others.values()].flat();
  const all = { service: null, node: null, stack: null };
  const tasks = others.length === 0 ? [] : await api.call('task.list', all);
  const superseded = unusedFiles(others, existing.services, tasks).map(({ kind, object }) => ({
    kind,
    id: object.id,
    name: object.spec.name,
  }));
  return { plan: chosen.definition, superseded, problems: chosen.problems };
}

/** Keeps the values and payloads that 0.1.0 deployed from the same files; see compat/stacks/former-values.ts. */
export async function withFormerValues(
  api: ApiConnection,
  requested: StackDefinition,
  existing: ExistingObjects,
): Promise<KeptValues> {
  const payloads: FormerPayload[] = [];
  for (const former of formerPayloadsIn(requested, existing))
    if (await hasPayload(api, former.kind, former.object.id, former.data)) payloads.push(former);
  const values = keepFormerValues(requested, existing.services);
  const { definition, warnings } = keepFormerPayloads(values.definition, payloads);
  return { definition, warnings: [...values.warnings, ...warnings] };
}

/**
 * Secrets cannot be read back, so this sends a no-op update: the managers reject it if the content differs, and write
 * nothing otherwise.
 */
async function hasPayload(api: ApiConnection, kind: FileKind, ref: string, data: string): Promise<boolean> {
  try {
    await retryOnConflict(async () => {
      const { meta, spec } = await api.call(`${kind}.inspect`, { ref });
      await api.call(`${kind}.update`, { ref, version: meta.version, labels: spec.labels, data });
    });
    return true;
  } catch (error) {
    if (!(error instanceof SwarmdError) || error.code !== 'INVALID_ARGUMENT') throw error;
    return false;
  }
}
