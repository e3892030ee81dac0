/**
 * Decides which of its namespace's claims a workload gets, in whichever stack they are (ADR 145).
 * Invariants:
 * - A workload keeps the claims that it has, and a claim of its own stack comes before any other.
 * - It gets no claim of a stack that its writer may not deploy, and none that is private.
 * - The same files in two stacks are two copies of an application, and share no data.
 */
import { compact } from '../../../../base/compact.ts';
import { isInScope } from '../../../../model/access/caller.ts';
import {
  CLAIM,
  type ClaimTemplate,
  claimTemplates,
  isLocalClaim,
  namedClaims,
  replicaPlace,
  replicaStem,
  splitOrdinal,
  stackOfClaim,
  usesClaim,
  volumeAt,
} from '../../../../model/kubernetes/claims.ts';
import {
  type ClaimPlace,
  formerId,
  keyOf,
  type KubernetesObject,
  objectId,
} from '../../../../model/kubernetes/objects.ts';
import { needsFence } from '../../../../model/volumes/policy-rules.ts';
import type { BoundClaims } from '../../../../stacks/formats/kubernetes/objects.ts';
import { kubernetesIndex, precedence } from '../../../state/kubernetes-index.ts';
import type { StateView } from '../../../state/view.ts';
import { mayHaveData } from '../../../state/volume-claims.ts';
import { formerServices } from '../files/checks.ts';
import { policiesOf } from './policies.ts';

/** A StatefulSet may have the same warning for each of its replicas. */
const WARNINGS_MAX = 3;

export class ClaimBinder {
  readonly #view: StateView;
  readonly #stack: string;
  readonly #objects: readonly KubernetesObject[];
  readonly #formerKeys: ReadonlyMap<string, string>;
  readonly #byNamespace = new Map<string, readonly KubernetesObject[]>();

  /** @param objects those of the stack after the change. */
  constructor(view: StateView, stack: string, objects: readonly KubernetesObject[]) {
    this.#view = view;
    this.#stack = stack;
    this.#objects = objects;
    this.#formerKeys = new Map(view.get('stack', stack)?.formerKeys);
  }

  /** The object with its `claimPlaces`. */
  placed(object: KubernetesObject): KubernetesObject {
    const named = namedClaims(object).flatMap((name) => {
      const { stack, key } = this.#placeOfNamed(object, name) ?? object;
      return stack === this.#stack ? [] : [[name, { stack, key }] as const];
    });
    const places = [...this.#templatePlaces(object), ...named];
    if (places.length === 0 && object.claimPlaces === undefined) return object;
    return compact({ ...object, claimPlaces: places.length === 0 ? undefined : places }) as KubernetesObject;
  }

  /** What the translator must know of the claims of a workload that is {@link placed}. */
  claimsOf(workload: KubernetesObject): BoundClaims<KubernetesObject> | undefined {
    const [names, templates] = [namedClaims(workload), claimTemplates(workload)];
    if (names.length + templates.size === 0) return undefined;
    const used = this.#claimsIn(workload).filter((claim) => usesClaim(workload, claim));
    const named = new Map<string, ClaimPlace | KubernetesObject | null>();
    for (const name of names) {
      const claim = used.find((one) => one.name === name);
      const isOwn = stackOfClaim(workload, name) === this.#stack;
      if (isOwn && claim !== undefined && claim.isUndeclared !== true) continue;
      const replica = claim ?? this.#futureReplica(workload, name);
      if (claim !== undefined && !isLocalClaim(claim)) named.set(name, this.#persistentVolume(claim));
      else if (replica !== undefined) named.set(name, { stack: replica.stack, key: replica.key });
      else if (!isOwn) named.set(name, null);
    }
    return {
      named,
      stems: new Map(Array.from(templates.values(), ({ name, place }) => [name, place])),
      isFenced: [workload, ...used].flatMap(policiesOf).some((one) => needsFence({ ...one, source: '' })),
    };
  }

  /** Says where a new workload gets other data than its author may expect. */
  warnings(workload: KubernetesObject): string[] {
    if (namedClaims(workload).length + claimTemplates(workload).size === 0) return [];
    const isNew = workload.service === undefined;
    const claims = this.#claimsIn(workload).filter((one) => stackOfClaim(workload, one.name) !== undefined);
    const warnings = claims.flatMap((claim) => {
      const { name, stack, deletedAt } = claim;
      const replica = replicaPlace(workload, name);
      if (!this.#maySee(workload, claim)) return [];
      if (replica !== undefined && !isLocalClaim(claim))
        return `does not get the PersistentVolume of the claim ${name}: a claim template gives local volumes`;
      const isUsed = replica ? volumeAt(replica) === volumeAt(claim) : usesClaim(workload, claim);
      if (isUsed && deletedAt !== undefined)
        return `has the claim ${name}, which is being deleted; its data is set aside once its pods have stopped`;
      if (!isNew) return [];
      if (isUsed) return stack === this.#stack ? [] : `gets the data of the claim ${name} of stack ${stack}`;
      const hasOther = claims.some((one) => one.name === name && one !== claim && usesClaim(workload, one));
      if (hasOther || this.#servesTwin(workload, claim)) return [];
      return `does not get the data of the claim ${name} of stack ${stack}; to use that, deploy to ${stack}`;
    });
    return warnings.slice(0, WARNINGS_MAX).map((text) => `${workload.kind} ${workload.name} ${text}`);
  }

  /** The claims of the workload's namespace, those of its own stack first. */
  #claimsIn({ namespace }: KubernetesObject): readonly KubernetesObject[] {
    return this.#byNamespace.getOrInsertComputed(namespace, () => {
      const isClaim = (one: KubernetesObject): boolean => one.kind === CLAIM && one.namespace === namespace;
      const others = this.#view
        .derived(kubernetesIndex)
        .ofNamespace(namespace)
        .filter((one) => isClaim(one) && one.stack !== this.#stack);
      return [...this.#objects.filter(isClaim), ...others.sort(precedence)];
    });
  }

  #maySee({ by }: KubernetesObject, { stack }: KubernetesObject): boolean {
    return by === undefined || isInScope(by, stack);
  }

  /** Whether the same workload has the claim in another stack, as production has beside staging. */
  #servesTwin(workload: KubernetesObject, claim: KubernetesObject): boolean {
    const twins = this.#view.derived(kubernetesIndex).namesakes(workload);
    return twins.some((one) => one.id !== workload.id && usesClaim(one, claim));
  }

  #mayBorrow(workload: KubernetesObject, claim: KubernetesObject): boolean {
    return claim.isPrivate !== true && this.#maySee(workload, claim) && !this.#servesTwin(workload, claim);
  }

  /** Whether an earlier release has given the workload a volume of this key, but no claim. */
  #hasUnclaimed(workload: KubernetesObject, key: string): boolean {
    const [view, stack] = [this.#view, this.#stack];
    return mayHaveData(view, volumeAt({ stack, key })) || formerServices(view, stack, workload).length > 0;
  }

  /** The places of a StatefulSet's templates that do not follow from its own stack and key. */
  #templatePlaces(set: KubernetesObject): (readonly [string, ClaimPlace])[] {
    return [...claimTemplates(set)].flatMap(([stem, template]) => {
      const place = set.service === undefined ? this.#placeOfTemplate(set, stem, template) : template.place;
      const isUsual = place.stack === set.stack && place.key === replicaStem(template.name, set.key);
      return isUsual ? [] : [[stem, place] as const];
    });
  }

  /** All replicas share one pattern of volume names, so the claim with the lowest ordinal decides. */
  #placeOfTemplate(set: KubernetesObject, stem: string, { name, place }: ClaimTemplate): ClaimPlace {
    const sharing = this.#objects.filter(
      (one) => one.kind === CLAIM && splitOrdinal(one.key).stem === place.key,
    );
    if (sharing.length === 0 && this.#hasUnclaimed(set, `${place.key}0`)) return place;
    const [first] = this.#claimsIn(set)
      .filter((claim) => splitOrdinal(claim.name).stem === stem && isLocalClaim(claim))
      .filter(
        (claim) => claim.stack === this.#stack || (!areCopies(set, claim) && this.#mayBorrow(set, claim)),
      )
      .sort((a, b) => splitOrdinal(a.name).ordinal - splitOrdinal(b.name).ordinal);
    if (first !== undefined) return { stack: first.stack, key: splitOrdinal(first.key).stem };
    const isTaken = sharing.some(({ namespace }) => namespace !== set.namespace);
    return isTaken ? { ...place, key: replicaStem(name, keyOf(set, true)) } : place;
  }

  /** Undefined if the claim is, or will be, one of the workload's own stack. */
  #placeOfNamed(workload: KubernetesObject, name: string): ClaimPlace | undefined {
    const namesakes = this.#claimsIn(workload).filter((claim) => claim.name === name);
    const last = new Map(workload.claimPlaces).get(name);
    const known = namesakes.find(({ stack }) => stack === this.#stack || stack === last?.stack);
    if (known !== undefined) return known;
    const former = this.#formerKey(workload, name);
    if (former !== undefined && workload.fromFiles !== undefined) return last;
    if (this.#hasUnclaimed(workload, former ?? name)) return last;
    // Two applications may each name a claim `data` that their files lack.
    const isMeant = (claim: KubernetesObject): boolean =>
      !areCopies(workload, claim) || claim.isUndeclared !== true || claim.replica !== undefined;
    return (
      this.#futureReplica(workload, name) ??
      namesakes.find((claim) => isMeant(claim) && this.#mayBorrow(workload, claim)) ??
      last
    );
  }

  #formerKey({ namespace }: KubernetesObject, name: string): string | undefined {
    return this.#formerKeys.get(formerId({ kind: CLAIM, namespace, name }));
  }

  /** Files may name the claim that a StatefulSet of their stack is about to get. */
  #futureReplica(workload: KubernetesObject, name: string): ClaimPlace | undefined {
    if (workload.fromFiles === undefined || this.#formerKey(workload, name) !== undefined) return undefined;
    const set = this.#objects.find((one) => one.namespace === workload.namespace && replicaPlace(one, name));
    return set && replicaPlace({ ...set, claimPlaces: this.#templatePlaces(set) }, name);
  }

  #persistentVolume({ stack, boundTo = '' }: KubernetesObject): KubernetesObject | null {
    const name = { kind: 'PersistentVolume', namespace: '', name: boundTo };
    const [found = null] = [stack, ''].flatMap(
      (one) => this.#view.get('kubernetesObject', objectId(one, name)) ?? [],
    );
    return found;
  }
}

/** Whoever deploys files chooses the stack, and with another stack asks for other data. */
function areCopies(workload: KubernetesObject, claim: KubernetesObject): boolean {
  return workload.fromFiles !== undefined && claim.fromFiles !== undefined;
}
