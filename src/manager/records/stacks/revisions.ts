/**
 * Stores and reads the revisions of a stack (ADR 45).
 * Invariants:
 * - A revision holds only ids. Revisions share the parts that did not change.
 * - The payload of a secret or config is copied to a part, with the same id, only when its object is removed.
 * - A part exists exactly as long as a revision refers to it, directly or through a page (ADR 167).
 */
import { assertDefined } from '../../../base/assert.ts';
import { deepEqual } from '../../../base/deep-equal.ts';
import { NEW_META } from '../../../model/meta.ts';
import { type Config, type Secret, STACK_LABEL } from '../../../model/objects.ts';
import type { NetworkSpec, SecretSpec, ServiceSpec } from '../../../model/spec.ts';
import type { StackDefinition, StackPackage } from '../../../model/stack/definition.ts';
import { NOTE_LENGTH_MAX, REVISION_PAGES, REVISIONS_MAX } from '../../../model/stack/limits.ts';
import { savedRevisions } from '../../state/stack-operations.ts';
import type {
  ObjectPart,
  RevisionList,
  RevisionPage,
  RevisionPart,
  StoredRevision,
} from '../../../model/stack/objects.ts';
import type { Action, Change } from '../../state/actions.ts';
import type { StateView } from '../../state/view.ts';
import { isSameService, type StackSnapshot } from './snapshot.ts';
import { isSentTo, SENT_HISTORY_BYTES_MAX } from '../../../model/stack/sent-files.ts';
import { DERIVED_LABEL } from '../../../model/kubernetes/objects.ts';
import { reverseIndex } from '../../state/reverse-index.ts';

const PAGE_NUMBERS = Array.from({ length: REVISION_PAGES }, (_, number) => number);

/** Also finds the pages that are about to be stored. */
type PageReader = (id: string) => RevisionPage;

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

/**
 * Whether the changes are a write through the Kubernetes API that has derived all that it affects in its
 * stack, and has recorded just the services that exist. Only such a write makes pages.
 */
export function isScopedWrite(changes: readonly Change[]): boolean {
  return changes.some((one) => one.table === 'revision' && one.after?.pages !== undefined);
}

function specOf(view: StateView, id: string): RevisionPart['spec'] {
  const object = view.get('part', id) ?? view.get('secret', id) ?? view.get('config', id);
  return assertDefined(object, `a revision has lost its part ${id}`).spec;
}

/** The ids of the revisions' pages: all, or those with these numbers. */
function pageIds(revisions: readonly StoredRevision[], numbers?: readonly number[]): string[] {
  const ids = new Set(revisions.flatMap(({ pages = [] }) => numbers?.map((n) => pages[n] ?? '') ?? pages));
  return [...ids].filter((id) => id !== '');
}

/** The ids in one list of the revisions, each once. With `numbers`, other pages are skipped. */
export function listIn(
  view: StateView,
  revisions: readonly StoredRevision[],
  list: RevisionList,
  numbers?: readonly number[],
): string[] {
  const pages = pageIds(revisions, numbers).map((id) => specOf(view, id) as RevisionPage);
  return [...new Set([...revisions, ...pages].flatMap((one) => one[list] ?? []))];
}

function specsIn(
  view: StateView,
  revision: StoredRevision,
  list: RevisionList,
  numbers?: readonly number[],
): RevisionPart['spec'][] {
  const specs = listIn(view, [revision], list, numbers).map((id) => specOf(view, id));
  return revision.pages === undefined ? specs : specs.sort((a, b) => (a.name < b.name ? -1 : 1));
}

/** With `snapshot`: only those that it can be compared with. */
export function servicesOf(
  view: StateView,
  revision: StoredRevision | undefined,
  snapshot?: StackSnapshot,
): ServiceSpec[] {
  const numbers = snapshot?.pages?.keys().toArray();
  return revision === undefined ? [] : (specsIn(view, revision, 'services', numbers) as ServiceSpec[]);
}

/** Whether the stack has a service, in the snapshot or on another page of its `current` revision. */
export function hasServices(
  view: StateView,
  current: StoredRevision | undefined,
  { services, pages }: StackSnapshot,
): boolean {
  const isUsed = (id: string, number: number): boolean =>
    id !== '' && pages?.has(number) === false && (specOf(view, id) as RevisionPage).services.length > 0;
  return services.length > 0 || current?.pages?.some(isUsed) === true;
}

export function isDerivedFile({ labels }: SecretSpec): boolean {
  return DERIVED_LABEL in labels;
}

/** A revision with pages does not name its derived files, which all have versions. */
export function versionedOf(view: StateView, revision: StoredRevision): StoredRevision['versioned'] {
  if (revision.pages === undefined) return revision.versioned;
  const namesOf = (list: 'secrets' | 'configs'): string[] => [
    ...revision.versioned[list],
    ...(specsIn(view, revision, list) as SecretSpec[]).filter(isDerivedFile).map(({ name }) => name),
  ];
  return { secrets: namesOf('secrets'), configs: namesOf('configs') };
}

export function packageOf(view: StateView, revision: StoredRevision | undefined): StackPackage | undefined {
  return revision?.package === undefined ? undefined : (specOf(view, revision.package) as StackPackage);
}

export function objectPartsOf(view: StateView, revision: StoredRevision): ObjectPart[] {
  return specsIn(view, revision, 'kubernetesObjects') as ObjectPart[];
}

/** The definition that restores the revision, with the payloads of its secrets. */
export function definitionOf(view: StateView, revision: StoredRevision): StackDefinition {
  const { stack: name, external, origins } = revision;
  const from = packageOf(view, revision);
  return {
    name,
    services: servicesOf(view, revision),
    networks: revision.networks.map((id) => specOf(view, id) as NetworkSpec),
    secrets: specsIn(view, revision, 'secrets') as SecretSpec[],
    configs: specsIn(view, revision, 'configs') as SecretSpec[],
    external,
    versioned: versionedOf(view, revision),
    origins,
    ...(from === undefined ? {} : { package: from }),
  };
}

/** The ids that it lists itself. */
function idsIn(holder: Pick<StoredRevision, RevisionList | 'package'>): string[] {
  const { services, networks, secrets, configs, package: from = [], kubernetesObjects = [] } = holder;
  return [services, networks, secrets, configs, from, kubernetesObjects].flat();
}

/** The ids of the secrets and configs of the revisions. */
export function filesIn(view: StateView, revisions: readonly StoredRevision[]): Set<string> {
  return new Set([...listIn(view, revisions, 'secrets'), ...listIn(view, revisions, 'configs')]);
}

/** The revisions and the pages that list each secret and config. */
const revisionsByFile = reverseIndex('revision', ({ secrets, configs }) => [...secrets, ...configs]);
const pagesByFile = reverseIndex('part', ({ spec }) =>
  'external' in spec ? [...spec.secrets, ...spec.configs] : [],
);

function retention({ id, spec }: Secret | Config): Action {
  return { kind: 'create', table: 'part', object: { id, meta: NEW_META, spec } };
}

/** The action that keeps the payload of a secret or config that is being removed; none if no revision needs it. */
export function retainPayload(view: StateView, object: Secret | Config): Action[] {
  const isNeeded =
    view.derived(revisionsByFile).ids.has(object.id) || view.derived(pagesByFile).ids.has(object.id);
  return isNeeded ? [retention(object)] : [];
}

/** The actions that delete revisions of one stack, and their parts except for those of backups or of `staying`. */
export function deleteRevisions(
  view: StateView,
  revisions: readonly StoredRevision[],
  staying: readonly StoredRevision[] = [],
  pageOf: PageReader = (id) => specOf(view, id) as RevisionPage,
): Action[] {
  if (revisions[0] === undefined) return [];
  const kept = [
    ...staying,
    ...savedRevisions(view, revisions[0].stack).filter((one) => !revisions.includes(one)),
  ];
  const numbers = PAGE_NUMBERS.filter((n) =>
    revisions.some(({ pages }) => pages === undefined || !kept.some((one) => one.pages?.[n] === pages[n])),
  );
  const unused = (ids: Iterable<string>, within?: readonly number[]): string[] => {
    const needed = allIdsIn(kept, pageOf, within);
    return [...ids].filter((id) => !needed.has(id) && view.get('part', id) !== undefined);
  };
  const left = unused(allIdsIn(revisions, pageOf, numbers), numbers);
  // A service or object is always on the same page, but any page may have a secret or config.
  const parts = left.some((id) => 'data' in specOf(view, id)) ? unused(left) : left;
  return [
    ...revisions.map(({ id }) => ({ kind: 'delete', table: 'revision', id, expect: null }) as const),
    ...parts.map((id) => ({ kind: 'delete', table: 'part', id, expect: null }) as const),
  ];
}

function allIdsIn(
  revisions: readonly StoredRevision[],
  pageOf: PageReader,
  numbers?: readonly number[],
): Set<string> {
  const pages = pageIds(revisions, numbers);
  return new Set([...pages, ...[...revisions, ...pages.map(pageOf)].flatMap(idsIn)]);
}

function receiverOf({ spec }: Pick<RevisionPart, 'spec'>): string[] {
  if (!('data' in spec)) return [];
  return [spec.labels[STACK_LABEL] ?? ''].filter((stack) => isSentTo(stack, spec));
}

const sentSecrets = reverseIndex('secret', receiverOf);
const sentParts = reverseIndex('part', receiverOf);

/** How many of the newest `revisions` stay within the limit for sent files; at least one. */
function countThatFits(view: StateView, stack: string, revisions: readonly StoredRevision[]): number {
  // A watched deployment may return to any of them.
  if (view.get('stack', stack)?.atomic?.state === 'watching') return revisions.length;
  // Otherwise each write would read all pages.
  if (!view.derived(sentSecrets).ids.has(stack) && !view.derived(sentParts).ids.has(stack))
    return revisions.length;
  const counted = new Set<string>();
  let bytes = 0;
  for (const [index, revision] of revisions.toReversed().entries()) {
    for (const id of new Set(listIn(view, [revision], 'secrets')).difference(counted)) {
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
  extends Pick<
    StoredRevision,
    'number' | 'cause' | 'note' | 'credentials' | 'backup' | 'isForRun' | 'failedBefore'
  > {
  readonly snapshot: StackSnapshot;
}

export function savedRevisionId(stack: string, backupId: string): string {
  return `${stack}/backup-${backupId}`;
}

export function deleteSavedRevision(view: StateView, revision: StoredRevision): Action[] {
  return deleteRevisions(view, [revision], revisionsOf(view, revision.stack));
}

/** The revisions as they are stored, and the actions that create them with their new parts. */
export function createRevisions(
  view: StateView,
  stack: string,
  added: readonly NewRevision[],
  newId: () => string,
): { readonly revisions: StoredRevision[]; readonly actions: Action[]; readonly pageOf: PageReader } {
  const existing = [...savedRevisions(view, stack), ...revisionsOf(view, stack)];
  const actions: Action[] = [];
  const known = new Map<string, RevisionPart[]>();
  const remember = (kind: string, id: string): void => {
    const part = assertDefined(view.get('part', id), `a revision has lost its part ${id}`);
    known.getOrInsert(`${kind}/${part.spec.name}`, []).push(part);
  };
  const numbers = added[0]?.snapshot.pages?.keys().toArray();
  for (const kind of ['services', 'networks', 'kubernetesObjects'] as const)
    for (const id of listIn(view, existing, kind, numbers)) remember(kind, id);
  for (const id of new Set(existing.flatMap((one) => one.package ?? []))) remember('package', id);
  for (const id of pageIds(existing, numbers)) remember('pages', id);
  const created = new Map<string, RevisionPart['spec']>();
  const pageOf: PageReader = (id) => (created.get(id) ?? specOf(view, id)) as RevisionPage;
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
    created.set(object.id, spec);
    actions.push({ kind: 'create', table: 'part', object });
    return object.id;
  };
  type Lists = Pick<StoredRevision, RevisionList | 'external' | 'pages'>;
  const listsOf = ({
    services,
    networks,
    secrets,
    configs,
    external,
    kubernetesObjects,
  }: StackSnapshot): Lists => ({
    ...{ secrets, configs, external },
    services: services.map((spec) => partOf('services', spec, isSameService)),
    networks: networks.map((spec) => partOf('networks', spec, deepEqual)),
    ...(kubernetesObjects && {
      kubernetesObjects: kubernetesObjects.map((one) => partOf('kubernetesObjects', one, deepEqual)),
    }),
  });
  const pagedListsOf = (changed: NonNullable<StackSnapshot['pages']>): Lists => {
    const pages = PAGE_NUMBERS.map((number) => existing.at(-1)?.pages?.[number] ?? '');
    for (const [number, page] of changed)
      pages[number] = page ? partOf('pages', { name: String(number), ...listsOf(page) }, deepEqual) : '';
    const all = pages.filter((id) => id !== '').map(pageOf);
    const union = (of: (page: RevisionPage) => readonly string[]): string[] => {
      const found = new Set<string>();
      for (const page of all) for (const one of of(page)) found.add(one);
      return [...found];
    };
    const external = {
      networks: union((one) => one.external.networks),
      secrets: union((one) => one.external.secrets),
      configs: union((one) => one.external.configs),
    };
    return {
      pages,
      external,
      networks: union((one) => one.networks),
      services: [],
      secrets: [],
      configs: [],
    };
  };
  const revisions = added.map(
    ({ snapshot, ...fields }): StoredRevision => ({
      id: fields.backup ? savedRevisionId(stack, fields.backup.id) : `${stack}/${fields.number}`,
      meta: NEW_META,
      stack,
      ...fields,
      note: fields.note.slice(0, NOTE_LENGTH_MAX).toWellFormed(),
      versioned: snapshot.versioned,
      origins: snapshot.origins,
      ...(snapshot.pages
        ? { ...pagedListsOf(snapshot.pages), plannedAtIndex: view.index }
        : listsOf(snapshot)),
      ...(snapshot.package && { package: partOf('package', snapshot.package, deepEqual) }),
    }),
  );
  for (const object of revisions) actions.push({ kind: 'create', table: 'revision', object });
  return { revisions, actions, pageOf };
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
  const { revisions, actions, pageOf } = createRevisions(view, stack, added, newId);
  const all = [...existing, ...revisions];
  const count = Math.min(REVISIONS_MAX, revisions.length + countThatFits(view, stack, existing));
  const kept = all.slice(-count);
  const needed = allIdsIn(removed.length === 0 ? [] : [...kept, ...savedRevisions(view, stack)], pageOf);
  return [
    ...actions,
    ...removed.filter(({ id }) => needed.has(id)).map(retention),
    ...deleteRevisions(view, all.slice(0, -count), kept, pageOf),
  ];
}
