/** What a unit's files promise about names and ports. It is read without the front ends, to check them. */

/** A Deployment, an app or the like, whose tasks keep running. */
export interface Workload {
  /** Its service is `STACK_KEY`. */
  readonly key: string;
  /** Null where the files do not fix the number. */
  readonly replicas: number | null;
  /** Null if it does not resolve the cluster's names. */
  readonly namespace: string | null;
}

export interface Target {
  readonly key: string;
  /** A number, or the variable that tells the task which port its node chose. */
  readonly port: number | string;
  /** Only the task with this ordinal. */
  readonly ordinal?: number;
}

/** Connections to `names` at `port` reach all tasks of `targets`, and no others. */
export interface Destination {
  /** The full name comes first. */
  readonly names: readonly string[];
  /** A name that holds only within `namespace`. */
  readonly local?: { readonly name: string; readonly namespace: string };
  readonly protocol: string;
  /** Null: each task is called at its own port. */
  readonly port: number | null;
  readonly targets: readonly Target[];
  /** The nodes publish the port for the service `STACK_KEY`, at `port` if the files state it. */
  readonly published?: { readonly key: string; readonly port: number | undefined };
}

export interface Expected {
  readonly workloads: readonly Workload[];
  readonly destinations: readonly Destination[];
  /** Whether the network policies let the workload `from` connect. Absent without policies. */
  readonly allows?: (from: string, to: Target, protocol: string) => boolean;
}

/** Stands for the ports of a name that has none. */
export const SOME_PORT = 4321;
