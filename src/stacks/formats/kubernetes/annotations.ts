/** Annotations: swarmd acts on very few, and reports the others. */
import type { Field } from '../field.ts';
import { POLICY_ANNOTATIONS } from '../../../model/kubernetes/claims.ts';
import { OVERRIDES_ANNOTATION } from '../../../model/kubernetes/objects.ts';

/** Asks for a certificate from an ACME issuer. */
export const ISSUER_ANNOTATION =
  /^(?:(?:acme\.)?cert-manager\.io\/|certmanager\.k8s\.io\/|kubernetes\.io\/tls-acme$)/;

/** Notes that tools keep for themselves. */
const BOOKKEEPING =
  /^(?:(?:kubectl|deployment|pv|volume)\.kubernetes\.io\/|(?:meta\.)?helm\.sh\/|kompose\.|argocd\.argoproj\.io\/|checksum\/|(?:kubernetes\.io\/)?(?:description|change-cause)$)/;

/** Annotations for which a webhook or an old kubelet would change the pod. */
const CHANGES_POD =
  /^(?:sidecar\.istio\.io\/inject|linkerd\.io\/inject|consul\.hashicorp\.com\/connect-inject|dapr\.io\/enabled|vault\.hashicorp\.com\/agent-inject|pod\.(?:alpha|beta)\.kubernetes\.io\/init-containers)$/;

/** Annotations on which Kubernetes itself, or a common add-on, acts. Others are notes there too. */
const ACTED_ON =
  /^(?!(?:app|config|batch|cronjob|endpoints|volume\.beta)\.)(?:[\w.-]+\.)?(?:kubernetes\.io|cert-manager\.io|velero\.io|stakater\.com|cni\.cncf\.io|metallb\.[\w.]+)\//;

/** Labels for which a service mesh would take over the traffic of pods. */
const JOINS_MESH =
  /^(?:istio-injection|istio\.io\/(?:rev|dataplane-mode)|sidecar\.istio\.io\/inject|kuma\.io\/sidecar-injection)$/;

/** A policy that is misspelt, or on another kind of object, would leave data unprotected. */
const LIKE_POLICY = /^(?:swarmd\b.*|x-)(?:backup|copies|capture)/;

/** The annotations of an object or a template. */
export function annotationsOf({ field }: { readonly field: Field }): [key: string, value: Field][] {
  return field.get('metadata', 'annotations')?.entries() ?? [];
}

export function passOverAnnotation(key: string, field: Field): void {
  if (CHANGES_POD.test(key) && !['false', 'disabled'].includes(field.text()))
    field.ignore('nothing adds containers to the pod; list them in its spec');
  else if (LIKE_POLICY.test(key))
    field.ignore(`swarmd reads ${[...POLICY_ANNOTATIONS.keys()].join(', ')} on a claim or a claim template`);
  else if (BOOKKEEPING.test(key) || key === OVERRIDES_ANNOTATION) field.accept();
  else if (ACTED_ON.test(key)) field.withoutEffect('nothing in swarmd reads this annotation');
  else field.notApplicable('nothing in swarmd reads this annotation');
}

export function passOverAnnotations(object: { readonly field: Field }): void {
  for (const [key, field] of annotationsOf(object)) passOverAnnotation(key, field);
  for (const [key, field] of object.field.get('metadata', 'labels')?.entries() ?? [])
    if (JOINS_MESH.test(key) && !['false', 'disabled', 'none'].includes(field.text()))
      field.withoutEffect('swarmd has no service mesh');
}
