/**
 * Stores and reads the revisions of a stack (ADR 45).
 * Invariants:
 * - A revision holds only ids. Revisions share the parts that did not change.
 * - The payload of a secret or config is copied to a part, with the same id, only when its object is removed.
 * - A part exists exactly as long as a revision refers to it.
 */
import { assertDefined } from '../../../base/assert.ts';
import { deepEqual } from '../../../base/deep-equal.ts';
import { NEW_META } from '../../../model/meta.ts';
import type { Config, Secret } from '../../../model/objects.ts';
import type { NetworkSpec, SecretSpec, ServiceSpec } from '../../../model/spec.ts';
import type { StackDefinition, StackPackage } from '../../../model/stack/definition.ts';
import { NOTE_LENGTH_MAX, REVISIONS_MAX } from '../../../model/stack/limits.ts';
import { savedRevisions } from '../../state/stack-operations.ts';
import type { ObjectPart, RevisionPart, StoredRevision } from '../../../model/stack/objects.ts';
import type { Action } from '../../state/actions.ts';
import type { StateView } from '../../state/view.ts';
import { isSameService, type StackSnapshot } from './snapshot.ts';
import { isSentTo, SENT_HISTORY_BYTES_MAX } from '../../../model/stack/sent-files.ts';

export function revisionOf(view: StateView, stack: string, number: number): StoredRevision | undefined {
  return view.get('revision', `${stack}/${number}`);
}

/** The stack's revisions, oldest first. Their numbers are consecutive. */
export function revisionsOf(view: StateView, stack: string): StoredRevision[] {
  const revisions: StoredRevision[] = [];
  for (let number = view.get('stack', stack)?.revision ?? 0; ; number--) {
    const revision = revisionOf(view, stack, number);
    if (revision === undefined) return revisions;
    revisions.unshift(revision);
  }
}

function specOf(view: StateView, id: string): RevisionPart['spec'] {
  const object = view.get('part', id) ?? view.get('secret', id) ?? view.get('config', id);
  return assertDefined(object, `a revision has lost its part ${id}`).spec;
}

export function servicesOf(view: StateView, revision: StoredRevision | undefined): ServiceSpec[] {
  return revision?.services.map((id) => specOf(view, id) as ServiceSpec) ?? [];
}

export function packageOf(view: StateView, revision: StoredRevision | undefined): StackPackage | undefined {
  return revision?.package === undefined ? undefined : (specOf(view, revision.package) as StackPackage);
}

export function objectPartsOf(view: StateView, revision: StoredRevision): ObjectPart[] {
  return revision.kubernetesObjects?.map((id) => specOf(view, id) as ObjectPart) ?? [];
}

/** The definition that restores the revision, with the payloads of its secrets. */
export function definitionOf(view: StateView, revision: StoredRevision): StackDefinition {
  const { stack: name, external, versioned, origins } = revision;
  const from = packageOf(view, revision);
  return {
    name,
    services: servicesOf(view, revision),
    networks: revision.networks.map((id) => specOf(view, id) as NetworkSpec),
    secrets: revision.secrets.map((id) => specOf(view, id) as SecretSpec),
    configs: revision.configs.map((id) => specOf(view, id) as SecretSpec),
    external,
    versioned,
    origins,
    ...(from === undefined ? {} : { package: from }),
  };
}

function idsIn(revision: StoredRevision): string[] {
  const { services, networks, secrets, configs, package: from = [], kubernetesObjects = [] } = revision;
  return [services, networks, secrets, configs, from, kubernetesObjects].flat();
}

function retention({ id, spec }: Secret | Config): Action {
  return { kind: 'create', table: 'part', object: { id, meta: NEW_META, spec } };
}

/** The action that keeps the payload of a secret or config that is being removed; none if no revision needs it. */
export function retainPayload(view: StateView, object: Secret | Config): Action[] {
  for (const { secrets, configs } of view.all('revision'))
    if (secrets.includes(object.id) || configs.includes(object.id)) return [retention(object)];
  return [];
}

/** The actions that delete revisions of one stack, and their parts except for those of backups or in `needed`. */
export function deleteRevisions(
  view: StateView,
  revisions: readonly StoredRevision[],
  needed: ReadonlySet<string> = new Set(),
): Action[] {
  const saved = new Set(
    savedRevisions(view, revisions[0]?.stack ?? '').flatMap((one) =>
      revisions.includes(one) ? [] : idsIn(one),
    ),
  );
  const parts = [...new Set(revisions.flatMap(idsIn))].filter(
    (id) => !needed.has(id) && !saved.has(id) && view.get('part', id) !== undefined,
  );
  return [
    ...revisions.map(({ id }) => ({ kind: 'delete', table: 'revision', id, expect: null }) as const),
    ...parts.map((id) => ({ kind: 'delete', table: 'part', id, expect: null }) as const),
  ];
}

/** How many of the newest `revisions` stay within the limit for sent files; at least one. */
function countThatFits(view: StateView, stack: string, revisions: readonly StoredRevision[]): number {
  // A watched deployment may return to any of them.
  if (view.get('stack', stack)?.atomic?.state === 'watching') return revisions.length;
  const counted = new Set<string>();
  let bytes = 0;
  for (const [index, { secrets }] of revisions.toReversed().entries()) {
    for (const id of new Set(secrets).difference(counted)) {
      const spec = specOf(view, id) as SecretSpec;
      if (isSentTo(stack, spec)) bytes += (spec.data.length * 3) / 4;
      counted.add(id);
    }
    if (index > 0 && bytes > SENT_HISTORY_BYTES_MAX) return index;
  }
  return revisions.length;
}

/** A revision to add. */
export interface NewRevision
  extends Pick<StoredRevision, 'number' | 'cause' | 'note' | 'credentials' | 'backup'> {
  readonly snapshot: StackSnapshot;
}

export function savedRevisionId(stack: string, backupId: string): string {
  return `${stack}/backup-${backupId}`;
}

export function deleteSavedRevision(view: StateView, revision: StoredRevision): Action[] {
  return deleteRevisions(view, [revision], new Set(revisionsOf(view, revision.stack).flatMap(idsIn)));
}

/** The revisions as they are stored, and the actions that create them with their new parts. */
export function createRevisions(
  view: StateView,
  stack: string,
  added: readonly NewRevision[],
  newId: () => string,
): { readonly revisions: StoredRevision[]; readonly actions: Action[] } {
  const existing = [...savedRevisions(view, stack), ...revisionsOf(view, stack)];
  const actions: Action[] = [];
  const known = new Map<string, RevisionPart[]>();
  const remember = (kind: string, id: string): void => {
    const part = assertDefined(view.get('part', id), `a revision has lost its part ${id}`);
    known.getOrInsert(`${kind}/${part.spec.name}`, []).push(part);
  };
  for (const kind of ['services', 'networks', 'package', 'kubernetesObjects'] as const)
    for (const id of new Set(existing.flatMap((revision) => revision[kind] ?? []))) remember(kind, id);
  const partOf = <T extends RevisionPart['spec']>(
    kind: string,
    spec: T,
    isSame: (a: T, b: T) => boolean,
  ): string => {
    const parts = known.getOrInsert(`${kind}/${spec.name}`, []);
    const same = parts.findLast((part) => isSame(part.spec as T, spec));
    if (same !== undefined) return same.id;
    const object = { id: newId(), meta: NEW_META, spec };
    parts.push(object);
    actions.push({ kind: 'create', table: 'part', object });
    return object.id;
  };
  const revisions = added.map(
    ({
      snapshot: { package: from, kubernetesObjects: objects, ...snapshot },
      ...fields
    }): StoredRevision => ({
      id: fields.backup ? savedRevisionId(stack, fields.backup.id) : `${stack}/${fields.number}`,
      meta: NEW_META,
      stack,
      ...fields,
      note: fields.note.slice(0, NOTE_LENGTH_MAX).toWellFormed(),
      ...snapshot,
      services: snapshot.services.map((spec) => partOf('services', spec, isSameService)),
      networks: snapshot.networks.map((spec) => partOf('networks', spec, deepEqual)),
      ...(from === undefined ? {} : { package: partOf('package', from, deepEqual) }),
      ...(objects && {
        kubernetesObjects: objects.map((one) => partOf('kubernetesObjects', one, deepEqual)),
      }),
    }),
  );
  for (const object of revisions) actions.push({ kind: 'create', table: 'revision', object });
  return { revisions, actions };
}

/** The actions that add revisions and drop the oldest. `removed` are the secrets and configs that go at the same time. */
export function addRevisions(
  view: StateView,
  stack: string,
  added: readonly NewRevision[],
  removed: readonly (Secret | Config)[],
  newId: () => string,
): Action[] {
  const existing = revisionsOf(view, stack);
  const { revisions, actions } = createRevisions(view, stack, added, newId);
  const all = [...existing, ...revisions];
  const count = Math.min(REVISIONS_MAX, revisions.length + countThatFits(view, stack, existing));
  const needed = new Set([...all.slice(-count), ...savedRevisions(view, stack)].flatMap(idsIn));
  return [
    ...actions,
    ...removed.filter(({ id }) => needed.has(id)).map(retention),
    ...deleteRevisions(view, all.slice(0, -count), needed),
  ];
}
