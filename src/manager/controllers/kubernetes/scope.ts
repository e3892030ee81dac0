/**
 * Finds the scope of a change: the objects that it can affect, and all that their translations depend on.
 * Invariant: each object of a scope is translated as it would be in its whole stack (ADR 167).
 */
import { SetMap } from '../../../base/set-map.ts';
import { ACCOUNT } from '../../../model/kubernetes/accounts.ts';
import type { KubernetesObject } from '../../../model/kubernetes/objects.ts';
import { workloadKinds } from '../../../stacks/formats/kubernetes/kinds.ts';
import type { Change } from '../../state/actions.ts';
import { kubernetesIndex } from '../../state/kubernetes-index.ts';
import { lookup } from '../../state/reverse-index.ts';
import type { DerivedState, StateView } from '../../state/view.ts';
import { type Links, linksOf, type Query, WORKLOAD } from './links.ts';

type Direction = 'reads' | 'changes';

/** The links among the objects of one stack, by their ids. */
class Graph {
  readonly links = new Map<string, Links>();
  readonly #tagged = new SetMap<string>();
  /** The objects that have each query, by its JSON text. */
  readonly #owners = { reads: new SetMap<string>(), changes: new SetMap<string>() };
  /** Each query is under one of its tags, which had the fewest queries. */
  readonly #queries = { reads: new SetMap<string>(), changes: new SetMap<string>() };

  set(id: string, links: Links | undefined): void {
    const before = this.links.get(id);
    if (before !== undefined) this.#note(id, before, false);
    if (links === undefined) return void this.links.delete(id);
    this.links.set(id, links);
    this.#note(id, links, true);
  }

  matching(query: Query): IteratorObject<string> {
    const sets = query.map((tag) => this.#tagged.get(tag)).sort((a, b) => a.size - b.size);
    return Iterator.from(sets[0] ?? []).filter((id) => sets.every((set) => set.has(id)));
  }

  /** A workload that shows that these peers are not all workloads. */
  #outsider(peers: Query): string | undefined {
    return this.#tagged
      .get(WORKLOAD)
      .values()
      .find((id) => peers.some((tag) => !this.#tagged.get(tag).has(id)));
  }

  /** The objects that a change of these can change. Any workload can end a policy's short form. */
  affectedBy(ids: readonly string[], hasWorkload: boolean): Set<string> {
    const short = [...(hasWorkload ? this.#tagged.get('NetworkPolicy') : [])].filter((id) =>
      this.links.get(id)?.peers.some((peers) => this.#outsider(peers) === undefined),
    );
    return this.reach([...ids, ...short], 'changes');
  }

  /** The objects `from`, and all that they read or change, directly or not. Follows each query once. */
  reach(from: Iterable<string>, direction: Direction): Set<string> {
    const opposite = direction === 'reads' ? 'changes' : 'reads';
    const [found, followed, answered] = [new Set(from), new Set<string>(), new Set<string>()];
    for (const id of found) {
      const links = this.links.get(id);
      if (links === undefined) continue;
      for (const query of links[direction]) {
        const text = JSON.stringify(query);
        if (!followed.has(text)) for (const other of this.matching(query)) found.add(other);
        followed.add(text);
      }
      for (const text of links.tags.flatMap((tag) => [...this.#queries[opposite].get(tag)])) {
        if (answered.has(text)) continue;
        if (!(JSON.parse(text) as Query).every((tag) => this.#tagged.get(tag).has(id))) continue;
        answered.add(text);
        for (const other of this.#owners[opposite].get(text)) found.add(other);
      }
      // One workload is enough to show that a policy does not wait.
      for (const query of links.changes) for (const other of this.matching(query).take(1)) found.add(other);
      if (direction === 'reads') for (const peers of links.peers) found.add(this.#outsider(peers) ?? id);
    }
    return found;
  }

  #note(id: string, links: Links, exists: boolean): void {
    for (const tag of links.tags) this.#tagged.set(tag, id, exists);
    for (const direction of ['reads', 'changes'] as const) {
      const [owners, queries] = [this.#owners[direction], this.#queries[direction]];
      for (const query of links[direction]) {
        const text = JSON.stringify(query);
        const rarest = query.reduce((a, b) => (queries.get(a).size < queries.get(b).size ? a : b));
        if (!owners.has(text)) queries.set(rarest, text, true);
        owners.set(text, id, exists);
        if (!owners.has(text)) for (const tag of query) queries.set(tag, text, false);
      }
    }
  }
}

/** Reads a changed object only when its stack's graph is needed. */
class Graphs implements DerivedState {
  readonly #view: StateView;
  readonly #stacks = new Map<string, { readonly graph: Graph; readonly dirty: Set<string> }>();

  constructor(view: StateView) {
    this.#view = view;
  }

  changed({ table, id, before, after }: Change): void {
    if (table === 'stack' && after === null) this.#stacks.delete(id);
    if (table === 'kubernetesObject') this.touch(after ?? before);
    if (table !== 'service') return;
    for (const one of [before, after])
      this.touch(one && this.#view.derived(kubernetesIndex).ownerOf(one.spec.name));
  }

  touch(object: KubernetesObject | null | undefined): void {
    const known = object && this.#stacks.get(object.stack);
    if (!known) return;
    // A former leader reads no graph again, and must not collect ids for ever.
    if (known.dirty.add(object.id).size > known.graph.links.size) this.#stacks.delete(object.stack);
  }

  of(stack: string): Graph {
    const view = this.#view;
    const { graph, dirty } = this.#stacks.getOrInsertComputed(stack, () => ({
      graph: new Graph(),
      dirty: new Set(Array.from(view.derived(kubernetesIndex).ofStack(stack), ({ id }) => id)),
    }));
    for (const id of dirty) {
      const object = view.get('kubernetesObject', id);
      graph.set(id, object && linksIn(view, object));
    }
    dirty.clear();
    return graph;
  }
}

const graphs = (view: StateView): Graphs => new Graphs(view);

function linksIn(view: StateView, object: KubernetesObject): Links {
  return linksOf(object, view.byName('service', object.service ?? '')?.spec);
}

const pullAccounts = lookup('kubernetesObject', ({ kind, namespace, json }) =>
  kind === ACCOUNT && json.includes('"imagePullSecrets"') ? [namespace] : [],
);

/** The stored objects in the scope of a change, as they are before it. */
export function scopeOf(
  view: StateView,
  stack: string,
  written: readonly KubernetesObject[],
  removals: readonly KubernetesObject[],
): KubernetesObject[] {
  const graph = view.derived(graphs).of(stack);
  const changed = [...written, ...removals];
  const ids = changed.map(({ id }) => id);
  const hasWorkload = changed.some(({ kind }) => workloadKinds.has(kind));
  const before = graph.reach(graph.affectedBy(ids, hasWorkload), 'reads');
  for (const one of removals) graph.set(one.id, undefined);
  for (const one of written) graph.set(one.id, linksIn(view, one));
  for (const one of changed) view.derived(graphs).touch(one);
  const after = graph.reach(before.union(graph.affectedBy(ids, hasWorkload)), 'reads');
  const scope = [...after].flatMap((id) => view.get('kubernetesObject', id) ?? []);
  // The account of another stack may name any Secret of this stack.
  const mayBorrow = [...new Set([...scope, ...written].map(({ namespace }) => namespace))].some((namespace) =>
    pullAccounts(view, namespace).some((one) => one.stack !== stack),
  );
  return mayBorrow ? view.derived(kubernetesIndex).ofStack(stack) : scope;
}
