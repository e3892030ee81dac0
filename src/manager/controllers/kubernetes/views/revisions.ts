/** The templates of a Deployment as ReplicaSets, and those of a StatefulSet or DaemonSet as ControllerRevisions. */
import { compact } from '../../../../base/compact.ts';
import { utcText } from '../../../../model/cron.ts';
import {
  type KubernetesDocument,
  LAST_APPLIED,
  type Members,
  membersAt,
} from '../../../../model/kubernetes/document.ts';
import type { KubernetesObject } from '../../../../model/kubernetes/objects.ts';
import { withValue } from '../schema/json.ts';
import { labelsAt } from './fields.ts';
import type { Tally } from './pod-set.ts';
import type { Template } from './templates.ts';
import { controlledBy, type Reference, referenceTo, servedDocument, uidOf } from './view.ts';

export const REVISION_ANNOTATION = 'deployment.kubernetes.io/revision';
export const CHANGE_CAUSE = 'kubernetes.io/change-cause';

const replicaSets = new WeakMap<Template, Reference>();

/**
 * A Deployment as the response to its update. Kubernetes raises the revision only afterwards, and OpenTofu
 * fails if the response has a change that it did not plan.
 */
export function withFormerRevision(
  after: KubernetesDocument,
  before: KubernetesDocument | null,
): KubernetesDocument {
  if (before?.kind !== 'Deployment') return after;
  const revision = before.metadata.annotations?.[REVISION_ANNOTATION];
  return withValue(after, ['metadata', 'annotations', REVISION_ANNOTATION], revision) as KubernetesDocument;
}

export function revisionName({ name }: KubernetesObject, { hash }: Template): string {
  return `${name}-${hash}`;
}

export function replicaSetOf(owner: KubernetesObject, template: Template): Reference {
  return replicaSets.getOrInsertComputed(template, () => ({
    apiVersion: 'apps/v1',
    kind: 'ReplicaSet',
    name: revisionName(owner, template),
    uid: uidOf(owner.uid, template.firstRevision ?? template.revision),
  }));
}

function metadataOf(owner: KubernetesObject, template: Template, hashLabel: string) {
  return {
    name: revisionName(owner, template),
    namespace: owner.namespace,
    uid: uidOf(owner.uid, template.firstRevision ?? template.revision),
    creationTimestamp: utcText(template.createdAt),
    labels: { ...labelsAt(template.template, 'metadata', 'labels'), [hashLabel]: template.hash },
    ownerReferences: controlledBy(referenceTo(servedDocument(owner))),
  };
}

export function replicaStatus({ active, ready }: Tally, available = ready): Members {
  return compact({
    replicas: active,
    fullyLabeledReplicas: active || undefined,
    readyReplicas: ready || undefined,
    availableReplicas: available || undefined,
  });
}

export function replicaSet(
  owner: KubernetesObject,
  template: Template,
  pods: Tally,
  replicas: number,
): KubernetesDocument {
  const metadata = metadataOf(owner, template, 'pod-template-hash');
  const deployment = servedDocument(owner);
  // `rollout undo` gives the Deployment the annotations of the ReplicaSet, so it has Helm's too.
  const {
    [LAST_APPLIED]: _applied,
    [CHANGE_CAUSE]: _cause,
    ...inherited
  } = deployment.metadata.annotations ?? {};
  const annotations = {
    ...inherited,
    [REVISION_ANNOTATION]: String(template.revision),
    ...compact({ [CHANGE_CAUSE]: template.changeCause }),
  };
  const selector = membersAt(deployment, 'spec', 'selector');
  const matchLabels = { ...labelsAt(selector, 'matchLabels'), 'pod-template-hash': template.hash };
  const podMetadata = { ...membersAt(template.template, 'metadata'), labels: metadata.labels };
  return {
    apiVersion: 'apps/v1',
    kind: 'ReplicaSet',
    metadata: { ...metadata, generation: 1, annotations },
    spec: {
      replicas,
      selector: { ...selector, matchLabels },
      template: { ...template.template, metadata: podMetadata },
    },
    status: { ...replicaStatus(pods), observedGeneration: 1 },
  };
}

/** Its data is the patch with which `rollout undo` restores the template. */
export function controllerRevision(owner: KubernetesObject, template: Template): KubernetesDocument {
  const label = owner.kind === 'DaemonSet' ? 'controller-revision-hash' : 'controller.kubernetes.io/hash';
  const { changeCause } = template;
  return {
    apiVersion: 'apps/v1',
    kind: 'ControllerRevision',
    metadata: {
      ...metadataOf(owner, template, label),
      ...(changeCause !== undefined && { annotations: { [CHANGE_CAUSE]: changeCause } }),
    },
    data: { spec: { template: { ...template.template, $patch: 'replace' } } },
    revision: template.revision,
  };
}
