/** How the front end of Kubernetes' API reads and writes the state. */
import type { KubernetesDocument } from './document.ts';
import type { KubernetesObject, ObjectName } from './objects.ts';
import type { PodMetadata } from './pod-metadata.ts';

/** The change of one stored object. */
export interface ObjectWrite extends ObjectName {
  readonly verb: 'create' | 'update' | 'delete';
  /** Null for a deletion. */
  readonly document: KubernetesDocument | null;
  /** The call fails with CONFLICT if the document has changed since this version, or the object has another uid. */
  readonly resourceVersion?: number;
  readonly uid?: string;
  /** It also fails if the workload has another count by now: a scaling changes its service, but not its document. */
  readonly currentReplicas?: number;
  /** Changes only this, of the workload's pod with that `uid`. */
  readonly podMetadata?: PodMetadata;
  /** With it, `podMetadata` is for the object of this uid that follows from the named one. */
  readonly dependent?: string;
  /** The uids of such objects that no longer exist, whose metadata may make room. */
  readonly goneDependents?: readonly string[];
  /** A deleted workload stays visible until its pods have stopped. */
  readonly foreground?: boolean;
  readonly dryRun: boolean;
}

export interface WriteResult {
  /** As it is stored, or was before its deletion; without a status. */
  readonly document: KubernetesDocument;
  /** What is ignored, and what the object waits for. */
  readonly warnings: readonly string[];
}

/** A part of a list as it was at one version. */
export interface Page {
  /** Null: the current one. */
  readonly version: number | null;
  readonly offset: number;
  readonly limit: number;
}

export interface ObjectQuery {
  readonly kind: string;
  /** Null: all that the caller may see. */
  readonly namespace: string | null;
  readonly name?: string;
  /** In the syntax of Kubernetes' query parameters. */
  readonly labelSelector?: string;
  readonly fieldSelector?: string;
  readonly page?: Page;
}

export interface ObjectList {
  /** With their status, by namespace and name. An unchanged object is the same value in every list and event. */
  readonly items: readonly KubernetesDocument[];
  readonly resourceVersion: number;
  /** How many items follow this page. */
  readonly remaining?: number;
  /** Of a query by name: the stored document behind the first item, unmasked, and so never for a response. */
  readonly given?: KubernetesDocument;
  /** Of a query by name: the first item is or follows from a private object. */
  readonly isPrivate?: boolean;
  /** Of a query by name: the stored object that the first item is or follows from. */
  readonly owner?: KubernetesObject | undefined;
}

export type ObjectEvent =
  | { readonly type: 'ADDED' | 'MODIFIED' | 'DELETED'; readonly object: KubernetesDocument }
  /** Everything up to this version has been sent. */
  | { readonly type: 'BOOKMARK'; readonly resourceVersion: number };
