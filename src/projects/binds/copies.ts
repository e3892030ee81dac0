/**
 * Stores a copy of each read-only bind of a local `up`, so that its service can run on any node (ADR 100).
 * Invariant: a bind that cannot be copied stays as it is, and fails nothing.
 */
import { join } from 'node:path/posix';
import { SwarmdError } from '../../base/errors.ts';
import { ok, refuse, type Result } from '../../base/result.ts';
import { STACK_LABEL } from '../../model/objects.ts';
import { payloadFields } from '../../model/payloads.ts';
import { hostPaths } from '../../model/placement/host-paths.ts';
import type { SecretSpec, ServiceSpec } from '../../model/spec.ts';
import {
  COPIED_BYTES_MAX,
  COPIED_FILES_MAX,
  fileCopiesOf,
  COPY_LABEL,
} from '../../model/stack/file-copies.ts';
import { COPY_HINT, SENT_LABEL } from '../../model/stack/sent-files.ts';
import { isPlaceholder } from '../../model/volumes/databases.ts';
import {
  directoryAt,
  type Home,
  isOfSystem,
  isSameHome,
  mapMounts,
  overlaps,
} from '../../model/volumes/directories.ts';
import type { FileCopy } from '../../model/volumes/home.ts';
import { isDeclaredData } from '../../model/volumes/policy-rules.ts';
import type { StackPlan } from '../../stacks/compose/load-stack.ts';
import { realPath, exists, statTarget } from '../files.ts';
import type { ProjectFiles } from '../ports.ts';
import { bindReader } from './reader.ts';
import { isLent, requireDispensable } from './refusals.ts';
import { bundleSecrets, type SentSecret } from './secrets.ts';
import { changingFile, isOnlyRead } from './settled.ts';
import { type BindUse, bindUses, coveredNames, isCovered, isOutside, shownPath } from './uses.ts';

export interface CopyFacts {
  readonly files: ProjectFiles;
  /** This machine; undefined if the daemon is remote or too old. */
  readonly home: Home | undefined;
  readonly deployed: readonly ServiceSpec[];
  /** The services of inactive profiles. */
  readonly inactive: StackPlan | undefined;
}

interface Budget {
  files: number;
  bytes: number;
}

/** The fastest level, since every `up` pays for it. Viewers see the names, and perhaps not the path. */
const PACKING = { level: 1, hint: COPY_HINT };

/** The copied binds leave the plan's lists of binds. `lines` say why others got no copy. */
export function withCopies(
  plan: StackPlan,
  facts: CopyFacts,
): { readonly plan: StackPlan; readonly lines: readonly string[] } {
  const uses = bindUses(plan);
  const candidates = uses.filter(isCandidate);
  const { files, home, deployed } = facts;
  if (home === undefined || candidates.length === 0) return { plan, lines: [] };
  const written = writtenPaths(plan, facts);
  const budget: Budget = { files: COPIED_FILES_MAX, bytes: COPIED_BYTES_MAX };
  const bundles = new Map<string, Result<SentSecret[]>>();
  const copied = new Map<BindUse, readonly SentSecret[]>();
  const lines = new Set<string>();
  // Small files come first, so that a large directory does not use up their room.
  for (const use of candidates.toSorted((a, b) => sizeOf(files, a) - sizeOf(files, b))) {
    requireOwnFiles(files, use, deployed, home);
    if (!use.mount.readOnly && deployed.some(({ task }) => directoryAt(task, use.mount))) continue;
    const real = resolved(files, use.bind.source);
    if (written.some((path) => overlaps(path, real)) || isLent(use, plan.services)) continue;
    const key = JSON.stringify([use.bind.source, coveredNames(use)]);
    const bundle = bundles.getOrInsertComputed(key, () => pack(files, plan.name, use, key, budget));
    if (bundle.ok) copied.set(use, bundle.value);
    else if (use.mount.readOnly)
      lines.add(`note: other nodes get no copy of ${shownPath(use)}, which ${bundle.reason}`);
  }
  // A writable bind without a copy is data, for all that mount it.
  const data = candidates.filter((use) => !use.mount.readOnly && !copied.has(use));
  for (const use of copied.keys()) if (data.some(({ path }) => overlaps(path, use.path))) copied.delete(use);
  return { plan: copied.size === 0 ? plan : recorded(plan, uses, copied, home), lines: [...lines] };
}

/** The project's own directory has its source tree and its `.env`. */
function isCandidate(use: BindUse): boolean {
  const { service, mount, path, bind } = use;
  return (
    service.task.runtime === 'docker' &&
    isOnlyRead(use) &&
    path !== '' &&
    !isOutside(use) &&
    !isOfSystem(bind.source) &&
    (mount.bindPropagation ?? 'private').endsWith('private') &&
    !isDeclaredData(service, mount)
  );
}

/** What any service of the project may write, including those that are no longer in its files. */
function writtenPaths(plan: StackPlan, { files, deployed, inactive }: CopyFacts): string[] {
  const plans = inactive === undefined ? [plan] : [plan, inactive];
  const read = new Set(plans.flatMap((one) => bindUses(one).filter(isCandidate)).map(({ mount }) => mount));
  const declared = plans.flatMap(({ services }) => services);
  const orphans = deployed.filter(({ name }) => !declared.some((one) => one.name === name));
  return [...declared, ...orphans]
    .flatMap((spec) =>
      hostPaths({ ...spec, task: mapMounts(spec.task, (one) => (read.has(one) ? [] : one)) }),
    )
    .flatMap(({ path, isWritten }) => (isWritten ? resolved(files, path) : []));
}

/** A checkout on a new machine may lack a key that only the copy still has. */
function requireOwnFiles(
  files: ProjectFiles,
  use: BindUse,
  deployed: readonly ServiceSpec[],
  home: Home,
): void {
  const isForeign = (copy: FileCopy): boolean =>
    copy.target === use.mount.target && !isSameHome(copy.home, home);
  const holders = deployed.filter(
    ({ name, task }) => name === use.service.name && fileCopiesOf(task).some(isForeign),
  );
  if (holders.length > 0 && !exists(files, use.bind.source)) requireDispensable(use, holders);
}

function resolved(files: ProjectFiles, path: string): string {
  try {
    return realPath(files, path);
  } catch {
    return path;
  }
}

function sizeOf(files: ProjectFiles, { bind }: BindUse): number {
  const stats = exists(files, bind.source) ? statTarget(files, bind.source) : undefined;
  return stats?.type === 'file' ? stats.size : COPIED_BYTES_MAX;
}

/** Takes the files from the budget. A refusal completes "./conf, which …". */
function pack(
  files: ProjectFiles,
  stack: string,
  use: BindUse,
  key: string,
  budget: Budget,
): Result<SentSecret[]> {
  const tooLarge = `exceeds the project's limit of ${COPIED_FILES_MAX} files or ${COPIED_BYTES_MAX / 2 ** 20} MiB`;
  if (!exists(files, use.bind.source)) return refuse('was not found');
  try {
    const reader = bindReader(files, { ...budget, text: () => tooLarge });
    const { entries, mountPoints, omitted } = reader.read(use, (name) => isCovered(use, name));
    if (omitted[0] !== undefined) return refuse(`has the repository ${join(use.path, omitted[0])}`);
    // Something is yet to fill it.
    if (entries.every(({ type, name }) => type === 'directory' || isPlaceholder(name)))
      return refuse('is empty');
    const changing = changingFile(use, entries);
    if (changing !== undefined) return refuse(`a program may keep changing (${changing})`);
    budget.files -= entries.length;
    budget.bytes -= entries.reduce((sum, { data }) => sum + data.length, 0);
    return ok(bundleSecrets(stack, use, key, [...entries, ...mountPoints], PACKING));
  } catch (error) {
    if (error instanceof SwarmdError) return refuse(String(error.details['bindProblem']));
    throw error;
  }
}

function recorded(
  plan: StackPlan,
  uses: readonly BindUse[],
  copied: ReadonlyMap<BindUse, readonly SentSecret[]>,
  home: Home,
): StackPlan {
  const secrets = new Map<string, SecretSpec>();
  const copies = new Map<ServiceSpec, FileCopy[]>();
  for (const use of uses) {
    const sent = copied.get(use);
    if (sent === undefined) continue;
    const { source } = use.bind;
    const labels = { [STACK_LABEL]: plan.name, [SENT_LABEL]: 'true', [COPY_LABEL]: source };
    const parts = sent.map(({ reference: { id, name }, content }) => {
      secrets.getOrInsertComputed(name, () => ({
        name,
        labels,
        ...payloadFields(content.toString('base64')),
      }));
      return { id, name };
    });
    copies.getOrInsert(use.service, []).push({ source, target: use.mount.target, home, parts });
  }
  const stays = ({ service, source }: BindUse['bind']): boolean => {
    const own = uses.filter(({ bind }) => bind.service === service && bind.source === source);
    return own.length === 0 || own.some((use) => !copied.has(use));
  };
  return {
    ...plan,
    services: plan.services.map((spec) => {
      const own = copies.get(spec);
      const { task } = spec;
      return own ? { ...spec, task: { ...task, placement: { ...task.placement, copies: own } } } : spec;
    }),
    secrets: [...plan.secrets, ...secrets.values()],
    versioned: { ...plan.versioned, secrets: plan.versioned.secrets.union(secrets) },
    binds: plan.binds.filter(stays),
    relativeBinds: plan.relativeBinds.filter(stays),
  };
}
