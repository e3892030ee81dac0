/** How the pods of one Kubernetes stack reach those of another (ADR 118). */
import { matchesPattern } from '../access/caller.ts';

/** The container label by which selector services and names keep to their namespace. */
export const NAMESPACE_LABEL = 'swarmd.namespace';

/** Whether the spec was translated from a pod of Kubernetes. */
export function isKubernetesPod(spec: { readonly container: { readonly labels: object } }): boolean {
  return NAMESPACE_LABEL in spec.container.labels;
}

/** What a network of pods has besides other networks. */
export interface Reach {
  readonly stack: string;
  /** The stacks that its pods may connect to, sorted. */
  readonly patterns: readonly string[];
}

/** A network as far as routing between stacks depends on it. */
export interface PodNetwork {
  readonly reach?: Reach | undefined;
  readonly encrypted?: boolean | undefined;
}

/** A request travels on one network and its reply on the other, so either both are encrypted or neither. */
export function reaches(from: PodNetwork, to: PodNetwork): boolean {
  if (from.reach === undefined || to.reach === undefined) return false;
  const { stack } = to.reach;
  return (
    (from.encrypted === true) === (to.encrypted === true) &&
    from.reach.patterns.some((pattern) => matchesPattern(pattern, stack))
  );
}

/** The name by which other stacks resolve a Service. */
export interface ServiceOffer {
  /** `NAME.NAMESPACE.svc.cluster.local` */
  readonly name: string;
  readonly createdAt: number;
  /** Set if the namespace is not its writer's: only that writer's own stacks, these, resolve it. */
  readonly onlyTo?: readonly string[];
  /** The patterns of whoever created it, if they had some. */
  readonly creatorStacks?: readonly string[];
}

export function serviceDomainName(name: string, namespace: string): string {
  return `${name}.${namespace}.svc.cluster.local`;
}

export function isOfferedTo({ onlyTo }: ServiceOffer, stack: string): boolean {
  return onlyTo?.some((pattern) => matchesPattern(pattern, stack)) ?? true;
}

/** Whether a deployer who has no say in `stack` created the object. There it comes after its namesakes. */
export function isStrangerTo({ creatorStacks }: Pick<ServiceOffer, 'creatorStacks'>, stack: string): boolean {
  return creatorStacks?.some((pattern) => matchesPattern(pattern, stack)) === false;
}

/**
 * Whether the object's DNS name could read as one in another namespace, or as that of a pod: `db-0.db.shop` is also
 * the Service `db-0` in a namespace `db.shop`. Files may have such names, which Kubernetes refuses.
 */
export function isAmbiguous(kind: string, namespace: string, name: string): boolean {
  return kind === 'Service' && (/[.A-Z]/.test(namespace) || name.includes('.'));
}

/** The order in which stacks hold a name that several have. */
export function compareHolders(a: NameHolder, b: NameHolder): number {
  return (
    Number(a.isPrivate) - Number(b.isPrivate) || a.createdAt - b.createdAt || (a.stack < b.stack ? -1 : 1)
  );
}

export interface NameHolder {
  readonly stack: string;
  readonly isPrivate: boolean;
  readonly createdAt: number;
}
