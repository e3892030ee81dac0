/** Finds the apps and pods in documents and nested groups, and resolves their ids and dependencies. */
import { cycleText, findCycle } from '../../../model/stack/dependency-cycle.ts';
import type { Field } from '../field.ts';

/** An id in a `dependencies` list. */
interface Reference {
  readonly field: Field;
  /** The id of the app or group that has the list. */
  readonly owner: string;
}

export interface Definition {
  readonly kind: 'app' | 'pod';
  /** Absolute: `/shop/db`. */
  readonly id: string;
  readonly field: Field;
  /** Its own dependencies, and those of the groups around it. */
  readonly references: readonly Reference[];
}

interface Scope {
  readonly id: string;
  readonly references: readonly Reference[];
}

const ID_SEGMENT = /^[a-z\d](?:[\w.-]*[a-z\d])?$/i;
export const ID_LENGTH_MAX = 1_024;
const ROOT: Scope = { id: '/', references: [] };

export function segmentsOf(id: string): string[] {
  return id.split('/').filter((segment) => segment !== '');
}

function resolveId(written: string, base: string): string {
  const segments = written.startsWith('/') ? [] : segmentsOf(base);
  for (const segment of segmentsOf(written)) {
    if (segment === '..') segments.pop();
    else if (segment !== '.') segments.push(segment);
  }
  return `/${segments.join('/')}`;
}

function readId(field: Field, base: string): string {
  const id = resolveId(field.text(), base);
  if (id.length > ID_LENGTH_MAX) throw field.error(`the id has more than ${ID_LENGTH_MAX} characters`);
  const invalid = segmentsOf(id).find((segment) => !ID_SEGMENT.test(segment));
  if (invalid !== undefined)
    throw field.error(`invalid name '${invalid}': use letters, digits, and inner '-' and '.'`);
  return id;
}

function referencesOf(field: Field, owner: string, scope: Scope): Reference[] {
  return [...scope.references, ...field.list('dependencies').map((item) => ({ field: item, owner }))];
}

/** The apps and pods of a stack's files. */
export class Definitions {
  readonly byId = new Map<string, Definition>();
  /** The ids of the apps and pods at or below each id. */
  readonly #members = new Map<string, string[]>();
  readonly #resolved = new Map<Reference, readonly string[]>();

  #hasRefusals = false;

  constructor(documents: readonly Field[]) {
    for (const document of documents) this.#readDocument(document);
  }

  /** Whether the files define nothing, not even something invalid. */
  get isEmpty(): boolean {
    return this.byId.size === 0 && !this.#hasRefusals;
  }

  /** For each id, the ids that it waits for. Refuses a cycle. */
  dependencies(): Map<string, readonly string[]> {
    const all = new Map<string, readonly string[]>();
    for (const { id, references } of this.byId.values()) {
      const ids = references.flatMap((one) => this.#resolved.getOrInsertComputed(one, () => this.#find(one)));
      all.set(id, [...new Set(ids)]);
    }
    const cycle = findCycle(all.keys(), (id) => all.get(id) ?? []);
    if (cycle === null) return all;
    const { field, references } = this.byId.get(cycle[0] as string) as Definition;
    const next = (cycle[1] ?? cycle[0]) as string;
    const cause = references.find((one) => this.#resolved.get(one)?.includes(next));
    throw (cause?.field ?? field).error(`the dependencies form a cycle: ${cycleText(cycle)}`);
  }

  /** Marathon resolves a relative id against the owner itself; many files mean a sibling. */
  #find({ field, owner }: Reference): readonly string[] {
    for (const base of [owner, resolveId('..', owner)]) {
      const members = this.#members.get(resolveId(field.text(), base));
      if (members !== undefined) return members;
    }
    field.ignore(`${field.text()} is not in these files, so nothing waits for it`);
    return [];
  }

  #attempt({ report }: Field, read: () => void): void {
    const isRead = report.attempt(() => {
      read();
      return true;
    });
    this.#hasRefusals ||= isRead === undefined;
  }

  #readDocument(document: Field): void {
    this.#attempt(document, () => {
      if (document.node.kind === 'sequence') {
        for (const item of document.items()) this.#readDocument(item);
        return;
      }
      const has = (key: string): boolean =>
        document.node.kind === 'mapping' && document.node.entries.has(key);
      // The responses of Marathon's API wrap a definition.
      const wrapper = ['app', 'spec'].find(has);
      if (wrapper !== undefined) {
        document.accept();
        this.#readDocument(document.required(wrapper));
      } else if (['apps', 'groups', 'pods'].some(has)) this.#readGroup(document, ROOT);
      else this.#add(has('containers') ? 'pod' : 'app', document, ROOT);
    });
  }

  #readGroup(group: Field, outer: Scope): void {
    const written = group.get('id');
    const id = written === undefined ? outer.id : readId(written, outer.id);
    const scope = { id, references: referencesOf(group, id, outer) };
    this.#members.getOrInsert(id, []);
    for (const key of ['version', 'versionInfo']) group.get(key)?.accept();
    group.get('scaleBy')?.ignore('set the instances of each app');
    group.get('enforceRole')?.notApplicable('quotas belong to stacks');
    for (const app of group.list('apps')) this.#attempt(group, () => this.#add('app', app, scope));
    for (const pod of group.list('pods')) {
      this.#attempt(group, () => {
        // An exported group lists the status of each pod, with the definition in it.
        const spec = pod.get('spec');
        if (spec !== undefined) pod.accept();
        this.#add('pod', spec ?? pod, scope);
      });
    }
    for (const inner of group.list('groups')) this.#attempt(group, () => this.#readGroup(inner, scope));
  }

  #add(kind: Definition['kind'], written: Field, scope: Scope): void {
    const idField = written.required('id');
    const id = readId(idField, scope.id);
    if (id === '/') throw idField.error(`the ${kind} needs a name`);
    const known = this.byId.get(id);
    if (known !== undefined) {
      const { file, line } = known.field.mark;
      throw idField.error(`${id} is also defined at ${file}:${line}`);
    }
    const field = written.named(id);
    this.byId.set(id, { kind, id, field, references: referencesOf(field, id, scope) });
    let prefix = '';
    for (const segment of segmentsOf(id)) {
      prefix += `/${segment}`;
      this.#members.getOrInsert(prefix, []).push(id);
    }
  }
}
