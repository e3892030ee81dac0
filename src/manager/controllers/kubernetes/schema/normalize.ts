/** A stored document as the API serves it. Files may have older versions and looser types than any client decodes. */
import type { KubernetesDocument, Members } from '../../../../model/kubernetes/document.ts';
import { storedKinds } from '../../../../model/kubernetes/kinds.ts';
import { conform } from './conform.ts';
import { withDefaults } from './defaults.ts';
import { upgraded } from './old-versions.ts';
import { shapeOfKind } from './shapes.ts';

const normalized = new WeakMap<KubernetesDocument, KubernetesDocument>();

/**
 * The document in its served version, with defaults, with scalars of the schema's types, and without unknown fields.
 * Callers share the result, and must not change it.
 */
export function normalize(document: KubernetesDocument): KubernetesDocument {
  return normalized.getOrInsertComputed(
    document,
    () => withDefaults(inServedVersion(document), shapeOfKind(document.kind)) as KubernetesDocument,
  );
}

/** A copy that is normalized, except that it has no defaults. */
export function inServedVersion(document: KubernetesDocument): Members {
  const apiVersion = storedKinds.get(document.kind)?.apiVersion ?? document.apiVersion;
  return conform({ ...upgraded(document), apiVersion }, shapeOfKind(document.kind), 'file').value;
}
