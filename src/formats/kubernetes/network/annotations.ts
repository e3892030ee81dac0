/** What the readers of the networking kinds share about annotations. */
import type { Field } from '../../field.ts';
import type { Manifest } from '../objects.ts';

export const ISSUER_ANNOTATION =
  /^(?:(?:acme\.)?cert-manager\.io\/|certmanager\.k8s\.io\/|kubernetes\.io\/tls-acme$)/;
/** Notes that tools keep for themselves. */
const BOOKKEEPING =
  /^(?:kubectl\.kubernetes\.io|(?:meta\.)?helm\.sh|kompose\.|argocd\.argoproj\.io|checksum\/|description$)/;

export function annotationsOf({ field }: Manifest): [key: string, value: Field][] {
  return field.get('metadata', 'annotations')?.entries() ?? [];
}

export function passOverAnnotation(key: string, field: Field): void {
  if (!BOOKKEEPING.test(key)) field.notApplicable('nothing in swarmd reads this annotation');
}

export function passOverAnnotations(manifest: Manifest): void {
  for (const [key, field] of annotationsOf(manifest)) passOverAnnotation(key, field);
}
