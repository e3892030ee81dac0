/**
 * Takes snapshots of only those pages of a stack that have changed since its current revision (ADR 167).
 * Invariant: a service or object is on the page that its name gives, in every release.
 */
import { hash } from 'node:crypto';
import { deepEqual } from '../../../base/deep-equal.ts';
import { SetMap } from '../../../base/set-map.ts';
import { isDerivedFrom, type KubernetesObject } from '../../../model/kubernetes/objects.ts';
import { type Service, STACK_LABEL } from '../../../model/objects.ts';
import { REVISION_PAGES } from '../../../model/stack/limits.ts';
import type { StoredRevision } from '../../../model/stack/objects.ts';
import type { Action, Change } from '../../state/actions.ts';
import type { DerivedState, StateView } from '../../state/view.ts';
import { objectPart } from './kubernetes-objects.ts';
import { isDerivedFile } from './revisions.ts';
import { deployedServices, noObjects, takeSnapshot, type TakeSnapshot } from './snapshot.ts';

type Member = Service | KubernetesObject;

const stackOf = (one: Member): string => ('spec' in one ? (one.spec.labels[STACK_LABEL] ?? '') : one.stack);

/** An object shares the page of its service, so a write changes one page. */
function pageOf(one: Member): number {
  const name = 'spec' in one ? one.spec.name : (one.service ?? one.id);
  return hash('sha256', name, 'buffer').readUInt16BE() % REVISION_PAGES;
}

class PageIndex implements DerivedState {
  /** The ids of services and objects, by `STACK/PAGE`. */
  readonly members = new SetMap<string>();
  readonly #view: StateView;
  /** By stack and page: a log index after which the page has not changed. */
  readonly #changedAt = new Map<string, number[]>();

  constructor(view: StateView) {
    this.#view = view;
    for (const one of [...view.all('service'), ...view.all('kubernetesObject')]) this.#note(one, true);
  }

  changedAt(stack: string): readonly number[] {
    return this.#changedAt.getOrInsertComputed(stack, () => Array(REVISION_PAGES).fill(this.#view.index));
  }

  changed({ table, id, before, after }: Change): void {
    if (table === 'stack' && after === null) this.#changedAt.delete(id);
    if (table === 'network' || table === 'secret' || table === 'config')
      if (before && after && !deepEqual(before.spec, after.spec)) this.#changedAt.clear();
    if (table !== 'service' && table !== 'kubernetesObject') return;
    if (table === 'service' && before?.pendingDelete === after?.pendingDelete)
      if (deepEqual(before?.spec, after?.spec)) return;
    if (before !== null) this.#note(before, false);
    if (after !== null) this.#note(after, true);
  }

  #note(one: Member, exists: boolean): void {
    const [stack, page] = [stackOf(one), pageOf(one)];
    if (stack === '' || ('spec' in one ? one.pendingDelete : !isDerivedFrom(one))) return;
    this.members.set(`${stack}/${page}`, one.id, exists);
    const changedAt = this.#changedAt.get(stack);
    if (changedAt !== undefined) changedAt[page] = this.#view.index;
  }
}

const pageIndex = (view: StateView): PageIndex => new PageIndex(view);

function touchedBy(view: StateView, action: Action): Member[] {
  if (!('table' in action) || (action.table !== 'service' && action.table !== 'kubernetesObject')) return [];
  const after = 'object' in action ? (action.object as Member) : undefined;
  const before = view.get(action.table, 'object' in action ? action.object.id : action.id);
  return [before, after].filter((one) => one !== undefined);
}

/** Takes the pages that differ from the `current` revision, or that `actions` change. */
export function pageSnapshots(
  view: StateView,
  stack: string,
  current: StoredRevision | undefined,
  actions: readonly Action[],
): TakeSnapshot {
  const index = view.derived(pageIndex);
  const recordedAt = current?.plannedAtIndex ?? -1;
  const touched = new Set(actions.flatMap((one) => touchedBy(view, one)).map(pageOf));
  const changedAt = index.changedAt(stack);
  const numbers = [...changedAt.keys()].filter((n) => touched.has(n) || (changedAt[n] ?? 0) > recordedAt);
  const underived = (kind: 'secret' | 'config'): string[] =>
    (current?.versioned[`${kind}s`] ?? []).filter((name) => {
      const spec = view.byName(kind, name)?.spec;
      return spec !== undefined && !isDerivedFile(spec);
    });
  const none = { networks: [], secrets: [], configs: [] };
  const versioned = { secrets: underived('secret'), configs: underived('config') };
  const empty = { ...none, external: none, versioned, origins: {} };
  return (_view, { package: from }) => {
    const pages = numbers.map((number) => {
      const ids = [...index.members.get(`${stack}/${number}`)].sort();
      if (ids.length === 0) return [number, undefined] as const;
      const all = ids.flatMap((id) => view.get('service', id) ?? []);
      const objects = ids.flatMap((id) => view.get('kubernetesObject', id) ?? []).map(objectPart);
      const services = deployedServices({ ...noObjects(), services: all });
      return [number, takeSnapshot(view, { name: stack, ...empty }, services, objects)] as const;
    });
    const services = pages.flatMap(([, page]) => page?.services ?? []);
    return { ...empty, ...(from && { package: from }), services, pages: new Map(pages) };
  };
}
