/** The stored objects of Kubernetes by stack, name and derived service, maintained incrementally. */
import { type Authority, isInScope } from '../../model/access/caller.ts';
import { type KubernetesObject, type ObjectName, isPartOfStack } from '../../model/kubernetes/objects.ts';
import { compareHolders, type NameHolder } from '../../model/network/reach.ts';
import type { Change } from './actions.ts';
import type { DerivedState, StateView } from './view.ts';

type Groups = Map<string, Map<string, KubernetesObject>>;

const nameKey = ({ namespace, kind, name }: ObjectName): string => `${namespace}/${kind}/${name}`;

/** Obtain with `view.derived(kubernetesIndex)`. */
export class KubernetesIndex implements DerivedState<'kubernetesObject'> {
  readonly tables = ['kubernetesObject'] as const;
  readonly #byStack: Groups = new Map();
  readonly #byNamespace: Groups = new Map();
  /** By namespace, and then by stack. */
  readonly #byPlace = new Map<string, Groups>();
  readonly #byName: Groups = new Map();
  readonly #byService: Groups = new Map();

  constructor(view: StateView) {
    for (const object of view.all('kubernetesObject')) this.#note(object, true);
  }

  changed(change: Change<'kubernetesObject'>): void {
    if (change.before !== null) this.#note(change.before, false);
    if (change.after !== null) this.#note(change.after, true);
  }

  /** The stacks that have objects; '' for the objects outside stacks. */
  stacks(): string[] {
    return [...this.#byStack.keys()].filter((stack) => this.has(stack));
  }

  /** The claims that are left of a removed stack do not count. */
  has(stack: string): boolean {
    return this.#byStack.get(stack)?.values().some(isPartOfStack) ?? false;
  }

  ofStack(stack: string): KubernetesObject[] {
    return [...(this.#byStack.get(stack)?.values() ?? [])];
  }

  /** Of all stacks; '' for the kinds without namespaces. */
  ofNamespace(namespace: string): KubernetesObject[] {
    return [...(this.#byNamespace.get(namespace)?.values() ?? [])];
  }

  sizeOf(stack: string): number {
    return this.#byStack.get(stack)?.size ?? 0;
  }

  /** The objects that other stacks than `stack` have in the namespace. */
  ofOtherStacks(namespace: string, stack: string): KubernetesObject[] {
    const stacks = [...(this.#byPlace.get(namespace) ?? [])];
    return stacks.flatMap(([name, objects]) => (name === stack ? [] : [...objects.values()]));
  }

  /** The object from which the service with this full name is derived. */
  ownerOf(service: string): KubernetesObject | undefined {
    return this.#byService.get(service)?.values().next().value;
  }

  /** The objects of all stacks that have this name, in the order of {@link precedence}. */
  namesakes(name: ObjectName): KubernetesObject[] {
    return [...(this.#byName.get(nameKey(name))?.values() ?? [])].sort(precedence);
  }

  /** The object that the name means to a caller. Those outside stacks are visible to everyone. */
  find(name: ObjectName, caller: Authority): KubernetesObject | undefined {
    return this.namesakes(name).find(({ stack }) => stack === '' || isInScope(caller, stack));
  }

  #note(object: KubernetesObject, exists: boolean): void {
    const note = (groups: Groups, key: string): void => {
      const group = groups.getOrInsertComputed(key, () => new Map());
      if (exists) group.set(object.id, object);
      else group.delete(object.id);
      if (group.size === 0) groups.delete(key);
    };
    note(this.#byStack, object.stack);
    note(this.#byNamespace, object.namespace);
    const stacks = this.#byPlace.getOrInsertComputed(object.namespace, () => new Map());
    note(stacks, object.stack);
    if (stacks.size === 0) this.#byPlace.delete(object.namespace);
    note(this.#byName, nameKey(object));
    if (object.service !== undefined) note(this.#byService, object.service);
  }
}

/** Of namesakes in several stacks, the oldest has the name, and a private one comes last. */
export function precedence(a: KubernetesObject, b: KubernetesObject): number {
  return compareHolders(holderOf(a), holderOf(b));
}

function holderOf({ stack, isPrivate, meta, heldSince }: KubernetesObject): NameHolder {
  return { stack, isPrivate: isPrivate === true, createdAt: heldSince ?? meta.createdAt };
}

/** Factory for `view.derived`. */
export function kubernetesIndex(view: StateView): KubernetesIndex {
  return new KubernetesIndex(view);
}
