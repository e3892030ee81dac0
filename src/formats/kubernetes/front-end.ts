/** The front end of Kubernetes manifests. */
import type { FrontEnd } from '../stack-builder.ts';
import { readManifests } from './manifests.ts';
import { supportingKinds, workloadKinds } from './kinds.ts';
import { payloadsOf } from './payloads.ts';

export const readKubernetes: FrontEnd = (documents, stack) => {
  const manifests = readManifests(documents, new Set([...workloadKinds, ...supportingKinds]));
  payloadsOf(manifests, stack).reportUnused();
  for (const { field } of manifests) field.warnOfUnread();
};
