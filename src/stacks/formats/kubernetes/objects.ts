/** The objects of Kubernetes manifests, as the parts of the front end pass them on. */
import type { Labels, PortProtocol, ServiceSpec } from '../../../model/spec.ts';
import type { Field } from '../field.ts';
import type { ClaimPlace } from '../../../model/kubernetes/objects.ts';

export { NAMESPACE_LABEL } from '../../../model/network/reach.ts';

export interface Manifest {
  readonly kind: string;
  readonly apiVersion: string;
  readonly name: string;
  /** `default` if it states none. */
  readonly namespace: string;
  /** Its name within the stack: its own, or `NAMESPACE-NAME` if two namespaces have an object of this kind and name. */
  readonly key: string;
  /** False for an object that came through the API. */
  readonly isFromFiles: boolean;
  /** What it keeps from earlier derivations: the full name of its service, and a claim's volume. */
  readonly service?: string | undefined;
  readonly boundTo?: string | undefined;
  /** Of a stored workload. */
  readonly claims?: BoundClaims<Manifest> | undefined;
  readonly labels: Labels;
  /** The whole object, at the path `Deployment/web`. Its `metadata` is read, except for the annotations. */
  readonly field: Field;
}

/** The claims that the managers have found for a workload, beyond those that its stack declares. */
export interface BoundClaims<PersistentVolume> {
  /** By the claim's name: the place of its local volume, its PersistentVolume, or null if it is missing. */
  readonly named: ReadonlyMap<string, ClaimPlace | PersistentVolume | null>;
  /** By the name of a claim template: the place of its volumes, up to the ordinal. */
  readonly stems: ReadonlyMap<string, ClaimPlace>;
  /** One of its claims fails over by itself, so its pods must stop when their node is cut off. */
  readonly isFenced: boolean;
}

/** A port that a container of a pod declares. */
export interface ContainerPort {
  readonly name?: string;
  readonly protocol: PortProtocol;
  readonly port: number;
}

/** An object that runs pods, and its service, which is not yet in the stack. */
export interface Workload {
  readonly manifest: Manifest;
  /** The labels of its pods. Its main container has them too, with {@link NAMESPACE_LABEL}. */
  readonly podLabels: Labels;
  readonly ports: readonly ContainerPort[];
  /** Replaced by the readers of the objects that refer to the workload. */
  spec: ServiceSpec;
}

/** A workload of another stack. */
export interface NeighbourWorkload {
  readonly stack: string;
  readonly namespace: string;
  /** The id of its service. A name would show in the policies that admit it, to whoever reads their stacks. */
  readonly service: string;
  readonly podLabels: Labels;
  readonly ports: readonly ContainerPort[];
}

/** What other stacks have stored. It is computed on demand. */
export interface Neighbours {
  workloads(): readonly NeighbourWorkload[];
  /** The labels of their Namespace objects, by name. */
  namespaces(): ReadonlyMap<string, Labels>;
}

/**
 * Lets an object that came through the API wait for what it applies to. That gives no warning, because clients write a
 * Service or a policy before its workload. False for an object from files, which should have had both.
 */
export function awaits({ field, isFromFiles }: Manifest, missing: string): boolean {
  if (isFromFiles) return false;
  field.accept();
  field.report.waits.add(missing);
  return true;
}
