/** The objects of Kubernetes manifests, as the parts of the front end pass them on. */
import type { Labels, PortProtocol, ServiceSpec } from '../../../model/spec.ts';
import type { Field } from '../field.ts';

export { NAMESPACE_LABEL } from '../../../model/network/reach.ts';

export interface Manifest {
  readonly kind: string;
  readonly apiVersion: string;
  readonly name: string;
  /** `default` if it states none. */
  readonly namespace: string;
  /** Its name within the stack: its own, or `NAMESPACE-NAME` if two namespaces have an object of this kind and name. */
  readonly key: string;
  readonly labels: Labels;
  /** The whole object, at the path `Deployment/web`. Its `metadata` is read, except for the annotations. */
  readonly field: Field;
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
