/**
 * Delivers shared records by scope. Each scope has a topic: its records, its subscribers and a log of its changes.
 * Invariants:
 * - Applying what `take` returns gives a subscriber exactly the visible parts of the records in its scopes.
 * - No result of `take` both puts and removes a record.
 * - Publishing costs as much as the record has scopes. Only `release` visits subscribers, and only of changed topics.
 * - `setOf` costs as much as the node's narrow scopes have records, once the wide ones have been summed.
 * - Subscribers that see a record alike get the identical item, which can be encoded once.
 * - Subscribers that see many records alike get identical lists, so `take` costs as much as there are lists.
 */
import { binarySearch } from '../../../../base/order.ts';
import { deepEqual } from '../../../../base/deep-equal.ts';
import type { NodeId } from '../../../../model/ids.ts';
import { Inventory, itemDigest } from '../../../../model/session/inventory.ts';
import type { AssignmentItem, AssignmentKind } from '../../../../model/session/messages.ts';
import { type Part, partsOf } from './parts.ts';
import type { ComposedSet } from './resume.ts';
import { isNarrow, isOnlyScope, type Publication, type Scope, visiblePart } from './scopes.ts';

interface Entry {
  readonly name: { readonly kind: AssignmentKind; readonly id: string };
  /** Null once removed. */
  publication: Publication | null;
  /** In the order of the publication's scopes. */
  topics: readonly Topic[];
  /** The visible parts, by the bits of the common scopes. */
  variants: Map<number, AssignmentItem> | null;
  /** The last call of `take` that dealt with it. */
  takenIn: number;
  /** Whether its last change concerned all of its topics. */
  isNewInAll: boolean;
}

interface Topic {
  readonly scope: Scope;
  readonly isNarrow: boolean;
  /** The records that all its subscribers see alike, and the others. */
  readonly uniform: Set<Entry>;
  readonly varying: Set<Entry>;
  /** The cached items of `uniform`. */
  pages: readonly Part[] | null;
  /** All its records; null until they are needed, and after a change. */
  groups: readonly Group[] | null;
  /** Oldest first: the changes that a connected subscriber may still lack. */
  readonly log: { readonly version: number; readonly entry: Entry }[];
  readonly subscribers: Set<Subscriber>;
}

/** Records with the same wide topics. Nodes that have the same ones of these see them alike, narrow topics aside. */
interface Group {
  readonly topics: readonly Topic[];
  readonly entries: readonly Entry[];
  /** By the scopes of the common topics. */
  readonly inventories: Map<string, Inventory>;
  readonly pages: Map<string, readonly Part[]>;
  /** Its records in each narrow topic; null until they are needed. */
  narrow: Map<Topic, Entry[]> | null;
}

/** A topic's changes since some version: the lists that its subscribers share, and the records that each resolves itself. */
interface Difference {
  readonly parts: readonly Part[];
  readonly groups: readonly Group[];
  readonly others: readonly Entry[];
}

interface Subscriber {
  readonly nodeId: NodeId;
  topics: ReadonlySet<Topic>;
  /** The version that it was last brought up to; null while it has no session. */
  version: number | null;
}

/** A record with more scopes than a number has exact bits is projected again for each subscriber. */
const CACHED_SCOPES_MAX = 52;
/** Fewer records than this are not worth a message of their own. */
const SHARED_RECORDS_MIN = 16;
/** The same for a group. A topic can have thousands of groups, and a session's queue is limited. */
export const GROUPED_RECORDS_MIN = 64;

/** The topics of one term of leadership. */
export class Topics {
  #version = 0;
  #takes = 0;
  readonly #entries = new Map<AssignmentKind, Map<string, Entry>>();
  readonly #topics = new Map<Scope, Topic>();
  readonly #subscribers = new Map<NodeId, Subscriber>();
  /** The topics whose logs have grown since the last `release`. */
  readonly #changed = new Set<Topic>();
  /** The differences that were computed since the last change, by the version of their first change. */
  readonly #differences = new Map<Topic, Map<number, Difference>>();

  get(kind: AssignmentKind, id: string): Publication | null {
    return this.#entries.get(kind)?.get(id)?.publication ?? null;
  }

  /** Sets or removes a record. Returns whether that concerns any subscriber. */
  publish(kind: AssignmentKind, id: string, publication: Publication | null): boolean {
    const entries = this.#entries.getOrInsertComputed(kind, () => new Map<string, Entry>());
    const known = entries.get(id);
    const before = known?.publication ?? null;
    if (deepEqual(before, publication)) return false;
    const entry = known ?? {
      name: { kind, id },
      publication,
      topics: [],
      variants: null,
      takenIn: 0,
      isNewInAll: true,
    };
    const [left, topics] = [entry.topics, publication?.scopes.map((scope) => this.#topic(scope)) ?? []];
    if (publication === null) entries.delete(id);
    else entries.set(id, entry);
    for (const topic of left) {
      if (topic.uniform.delete(entry)) topic.pages = null;
      topic.varying.delete(entry);
    }
    for (const topic of topics) {
      if (publication !== null && isOnlyScope(publication, topic.scope)) {
        topic.uniform.add(entry);
        topic.pages = null;
      } else topic.varying.add(entry);
    }
    entry.publication = publication;
    entry.topics = topics;
    entry.variants = null;
    entry.isNewInAll = true;
    this.#version += 1;
    if (this.#differences.size > 0) this.#differences.clear();
    let isAwaited = false;
    for (const topic of left.length === 0 ? topics : new Set([...left, ...topics])) {
      topic.groups = null;
      this.#dropIfUnused(topic);
      if (topic.subscribers.size === 0) continue;
      if (looksAlike(before, publication, topic.scope)) {
        entry.isNewInAll = false;
        continue;
      }
      topic.log.push({ version: this.#version, entry });
      this.#changed.add(topic);
      isAwaited = true;
    }
    return isAwaited;
  }

  *subscribersOf(scope: Scope): Iterable<NodeId> {
    for (const { nodeId } of this.#topics.get(scope)?.subscribers ?? []) yield nodeId;
  }

  /** Adds a node that has no session, but may still use the records that it got in an earlier one. */
  expect(nodeId: NodeId, scopes: ReadonlySet<Scope>): void {
    this.#subscribe(this.#subscriber(nodeId), scopes);
  }

  /** The records of a node that has `scopes`. */
  setOf(scopes: ReadonlySet<Scope>): ComposedSet {
    const topics = new Set([...scopes].flatMap((scope) => this.#topics.get(scope) ?? []));
    const wide = new Set(topics.values().filter((topic) => !topic.isNarrow));
    const parts = [...wide].flatMap((topic) => inventoriesOf(topic, wide));
    const narrow = [...topics.difference(wide)].flatMap(({ uniform, varying }) => [...uniform, ...varying]);
    const [own, hidden]: [AssignmentItem[], AssignmentItem[]] = [[], []];
    for (const entry of new Set(narrow)) {
      const [item, general] = [variantOf(entry, topics), variantOf(entry, wide)];
      if (item === null || (general !== null && itemDigest(general) === itemDigest(item))) continue;
      own.push(item);
      if (general !== null) hidden.push(general);
    }
    return { parts: [...parts, new Inventory(own)], except: new Inventory(hidden) };
  }

  /** The node has all records of `scopes`, as they are now. */
  resume(nodeId: NodeId, scopes: ReadonlySet<Scope>): void {
    this.expect(nodeId, scopes);
    this.#subscriber(nodeId).version = this.#version;
  }

  /** The node's next `take` returns all of its records. */
  disconnect(nodeId: NodeId): void {
    const subscriber = this.#subscribers.get(nodeId);
    if (subscriber !== undefined) subscriber.version = null;
  }

  remove(nodeId: NodeId): void {
    this.#subscribe(this.#subscriber(nodeId), new Set());
    this.#subscribers.delete(nodeId);
  }

  /** Adds the connected subscribers that lack a change since the last call to `behind`, and trims the logs. */
  release(behind: Set<NodeId>): void {
    for (const { log, subscribers } of this.#changed) {
      const latest = log.at(-1)?.version ?? 0;
      let oldest = latest;
      for (const { nodeId, version } of subscribers) {
        if (version === null || version >= latest) continue;
        behind.add(nodeId);
        oldest = Math.min(oldest, version);
      }
      log.splice(0, firstAfter(log, oldest));
    }
    this.#changed.clear();
  }

  /** What brings the node up to date. `scopes` are its new ones; null if they have not changed. */
  take(nodeId: NodeId, scopes: ReadonlySet<Scope> | null): Part[] {
    const subscriber = this.#subscriber(nodeId);
    const since = subscriber.version;
    const before: ReadonlySet<Topic> = since === null ? new Set() : subscriber.topics;
    if (scopes !== null) this.#subscribe(subscriber, scopes);
    subscriber.version = this.#version;
    const { topics } = subscriber;
    const joined = topics === before ? [] : [...topics].filter((topic) => !before.has(topic));
    const paged = joined.filter(({ uniform }) => uniform.size >= SHARED_RECORDS_MIN);
    const [put, remove]: [AssignmentItem[], Entry['name'][]] = [[], []];
    const take = ++this.#takes;
    const parts = paged.flatMap(pagesOf);
    const singles: Iterable<Entry>[] = [];
    const share = (topic: Topic, group: Group): void => {
      const common = group.topics.filter((one) => topics.has(one));
      // Each common topic has these records, and one delivers them. A joined topic delivers all of its records.
      if ((common.find((one) => !before.has(one)) ?? common[0]) !== topic) return;
      const pages = sharedPages(group, common, topics, take);
      if (pages === null) singles.push(group.entries);
      else parts.push(...pages);
    };
    for (const topic of joined) {
      if (topic.isNarrow || topic.varying.size < GROUPED_RECORDS_MIN) singles.push(topic.varying);
      else for (const group of groupsOf(topic).slice(1)) share(topic, group);
      if (!paged.includes(topic)) singles.push(topic.uniform);
    }
    for (const topic of before) {
      const { log } = topic;
      const first = firstAfter(log, since ?? 0);
      if (!topics.has(topic)) singles.push(this.#logged(topic, first), topic.uniform, topic.varying);
      else if (first < log.length) {
        const difference = this.#difference(topic, first);
        parts.push(...difference.parts);
        for (const group of difference.groups) share(topic, group);
        singles.push(difference.others);
      }
    }
    for (const entries of singles)
      for (const entry of entries) {
        if (entry.takenIn === take) continue;
        entry.takenIn = take;
        const item = variantOf(entry, topics);
        if (item === null) remove.push(entry.name);
        else put.push(item);
      }
    return [...parts, ...partsOf(put, remove)];
  }

  /** The records in the log from index `first`. One that was removed and published again has a new entry. */
  #logged({ log }: Topic, first: number): Set<Entry> {
    const current = ({ entry }: Topic['log'][number]): Entry =>
      entry.publication === null ? (this.#entries.get(entry.name.kind)?.get(entry.name.id) ?? entry) : entry;
    return new Set(log.slice(first).map(current));
  }

  #difference(topic: Topic, first: number): Difference {
    const known = this.#differences.getOrInsertComputed(topic, () => new Map());
    return known.getOrInsertComputed(topic.log[first]?.version ?? 0, () => {
      const all = [...this.#logged(topic, first)];
      const mayGroup = !topic.isNarrow && all.length >= GROUPED_RECORDS_MIN;
      const {
        put = [],
        gone = [],
        grouped = [],
        others = [],
      } = Object.groupBy(all, (entry) => {
        if (entry.publication === null) return 'gone';
        if (topic.uniform.has(entry)) return 'put';
        return mayGroup && entry.isNewInAll && topic.varying.has(entry) ? 'grouped' : 'others';
      });
      const groups = byWideTopics(grouped);
      if (put.length + gone.length < SHARED_RECORDS_MIN)
        return { parts: [], groups, others: [...others, ...put, ...gone] };
      return {
        parts: partsOf(
          itemsIn([topic], put),
          gone.map(({ name }) => name),
        ),
        groups,
        others,
      };
    });
  }

  #subscriber(nodeId: NodeId): Subscriber {
    return this.#subscribers.getOrInsertComputed(nodeId, () => ({
      nodeId,
      topics: new Set(),
      version: null,
    }));
  }

  #subscribe(subscriber: Subscriber, scopes: ReadonlySet<Scope>): void {
    const topics = new Set(Array.from(scopes, (scope) => this.#topic(scope)));
    for (const topic of topics) topic.subscribers.add(subscriber);
    for (const topic of subscriber.topics) {
      if (topics.has(topic)) continue;
      topic.subscribers.delete(subscriber);
      this.#dropIfUnused(topic);
    }
    subscriber.topics = topics;
  }

  #topic(scope: Scope): Topic {
    return this.#topics.getOrInsertComputed(scope, () => ({
      scope,
      isNarrow: isNarrow(scope),
      uniform: new Set(),
      varying: new Set(),
      pages: null,
      groups: null,
      log: [],
      subscribers: new Set(),
    }));
  }

  #dropIfUnused({ scope, uniform, varying, subscribers }: Topic): void {
    if (uniform.size + varying.size + subscribers.size === 0) this.#topics.delete(scope);
  }
}

/** The index of the first change after `version`, by bisection. */
function firstAfter(log: Topic['log'], version: number): number {
  return binarySearch(log, (entry) => entry.version > version);
}

/** Whether only the record's other scopes have changed, which their own logs report. */
function looksAlike(before: Publication | null, after: Publication | null, scope: Scope): boolean {
  if (!before?.scopes.includes(scope) || !after?.scopes.includes(scope)) return false;
  return before.ingressId === after.ingressId && deepEqual(before.item, after.item);
}

/** The part of the record that a subscriber of `topics` sees; null if none. */
function variantOf(entry: Entry, topics: ReadonlySet<Topic>): AssignmentItem | null {
  const { publication } = entry;
  let bits = 0;
  for (const topic of entry.topics) bits = bits * 2 + (topics.has(topic) ? 1 : 0);
  if (bits === 0 || publication === null) return null;
  if (publication.item.kind === 'peer') return publication.item;
  const known = entry.variants?.get(bits);
  if (known !== undefined) return known;
  const common = entry.topics.filter((topic) => topics.has(topic)).map(({ scope }) => scope);
  const item = visiblePart(publication, common);
  if (entry.topics.length <= CACHED_SCOPES_MAX) (entry.variants ??= new Map()).set(bits, item);
  return item;
}

/** The uniform records of a topic, as lists that its new subscribers share. */
function pagesOf(topic: Topic): readonly Part[] {
  topic.pages ??= partsOf(itemsIn([topic], [...topic.uniform]), []);
  return topic.pages;
}

/** The topic's records as a subscriber of `wide` sees them, without those that an earlier one of their topics gives it. */
function inventoriesOf(topic: Topic, wide: ReadonlySet<Topic>): Inventory[] {
  return groupsOf(topic).flatMap(({ topics, entries, inventories }) => {
    const common = topics.filter((one) => wide.has(one));
    if (common[0] !== topic) return [];
    return inventories.getOrInsertComputed(
      keyOf(common),
      () => new Inventory(entries.flatMap((entry) => variantOf(entry, wide) ?? [])),
    );
  });
}

/** The first group has the uniform records. */
function groupsOf(topic: Topic): readonly Group[] {
  topic.groups ??= [newGroup([topic], [...topic.uniform]), ...byWideTopics(topic.varying)];
  return topic.groups;
}

function byWideTopics(entries: Iterable<Entry>): Group[] {
  const wideOf = (entry?: Entry): Topic[] => entry?.topics.filter((one) => !one.isNarrow) ?? [];
  const lists = Map.groupBy(entries, (entry) => keyOf(wideOf(entry))).values();
  return Array.from(lists, (list) => newGroup(wideOf(list[0]), list));
}

function newGroup(topics: readonly Topic[], entries: readonly Entry[]): Group {
  return { topics, entries, inventories: new Map(), pages: new Map(), narrow: null };
}

/**
 * The group as lists that all subscribers with its topics `common` share. Null if the group is small, or if a narrow
 * topic shows this subscriber more of a record: a node sees a bridge network only in the endpoints of its own tasks.
 * Marks the records of the subscriber's narrow topics as taken, so that these topics do not repeat them.
 */
function sharedPages(
  group: Group,
  common: readonly Topic[],
  topics: ReadonlySet<Topic>,
  take: number,
): readonly Part[] | null {
  if (group.entries.length < GROUPED_RECORDS_MIN) return null;
  const narrow = (group.narrow ??= byNarrowTopic(group.entries));
  const own = [...topics.intersection(narrow)].flatMap((topic) => narrow.get(topic) ?? []);
  const wide = new Set(common);
  if (own.some((entry) => !deepEqual(variantOf(entry, topics), variantOf(entry, wide)))) return null;
  for (const entry of own) entry.takenIn = take;
  return group.pages.getOrInsertComputed(keyOf(common), () => partsOf(itemsIn(common, group.entries), []));
}

function byNarrowTopic(entries: readonly Entry[]): Map<Topic, Entry[]> {
  const lists = new Map<Topic, Entry[]>();
  for (const entry of entries)
    for (const topic of entry.topics) if (topic.isNarrow) lists.getOrInsert(topic, []).push(entry);
  return lists;
}

function keyOf(topics: readonly Topic[]): string {
  return topics.map(({ scope }) => scope).join();
}

function itemsIn(topics: readonly Topic[], entries: readonly Entry[]): AssignmentItem[] {
  const only = new Set(topics);
  return entries.flatMap((entry) => variantOf(entry, only) ?? []);
}
