/** An object of Kubernetes as its API and its files have it. */
import { isObject } from '../../base/is-object.ts';
import type { Labels } from '../spec.ts';

/** The deepest nesting of a document, which its readers follow by recursion. */
export const DEPTH_MAX = 100;

/** The members of `metadata` that only a server sets. */
export const SERVER_METADATA: readonly string[] = [
  ...['uid', 'resourceVersion', 'generation', 'creationTimestamp', 'selfLink'],
  ...['deletionTimestamp', 'deletionGracePeriodSeconds'],
];

export const LAST_APPLIED = 'kubectl.kubernetes.io/last-applied-configuration';

/** The name of a namespace is such a label, of up to 63 characters. */
export const DNS_LABEL_PATTERN = /^[a-z0-9](?:[-a-z0-9]*[a-z0-9])?$/;

export type Members = Readonly<Record<string, unknown>>;

export interface ObjectMetadata {
  readonly name: string;
  readonly namespace?: string;
  readonly labels?: Labels;
  readonly annotations?: Labels;
  readonly uid?: string;
  readonly resourceVersion?: string;
  readonly generation?: number;
  readonly creationTimestamp?: string;
  readonly [field: string]: unknown;
}

/** Plain JSON. Beyond these members, one from a file may have any shape that the translator reads. */
export interface KubernetesDocument {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: ObjectMetadata;
  readonly [field: string]: unknown;
}

/** The value at the end of `keys`; undefined if one of them is absent, or not a member of an object. */
export function valueAt(value: unknown, ...keys: readonly string[]): unknown {
  let found = value;
  for (const key of keys) {
    if (typeof found !== 'object' || found === null || !Object.hasOwn(found, key)) return undefined;
    found = (found as Readonly<Record<string, unknown>>)[key];
  }
  return found ?? undefined;
}

/** Empty unless the value at the end of `keys` is a list. */
export function listAt(value: unknown, ...keys: readonly string[]): readonly unknown[] {
  const found = valueAt(value, ...keys);
  return Array.isArray(found) ? found : [];
}

/** Empty unless the value at the end of `keys` is an object. */
export function membersAt(value: unknown, ...keys: readonly string[]): Members {
  const found = valueAt(value, ...keys);
  return isObject(found) ? found : {};
}

/** The template of a workload's pods. A Pod is its own, and other kinds have an empty one. */
export function podTemplateOf(document: KubernetesDocument): Members {
  if (document.kind === 'Pod') return document;
  const job = document.kind === 'CronJob' ? valueAt(document, 'spec', 'jobTemplate') : document;
  return membersAt(job, 'spec', 'template');
}

/** The release that Helm has written it for. */
export function helmReleaseOf(document: KubernetesDocument): unknown {
  return valueAt(document, 'metadata', 'annotations', 'meta.helm.sh/release-name');
}

export function isDeeperThan(value: unknown, levels: number): boolean {
  if (typeof value !== 'object' || value === null) return false;
  return levels === 0 || Object.values(value).some((member) => isDeeperThan(member, levels - 1));
}
