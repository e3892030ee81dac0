/**
 * Applies the Kubernetes manifests of a deployment as stored objects (ADR 117).
 * Invariants: an object that the files do not have stays, unless it came from files and the deployment prunes. The digest
 * of the plan covers every object that is written or removed.
 */
import { createHmac } from 'node:crypto';
import { deepEqual } from '../../../../base/deep-equal.ts';
import type * as exported from '../views/exported.ts';
import { type KubernetesDocument, valueAt } from '../../../../model/kubernetes/document.ts';
import { scalableKinds } from '../../../../model/kubernetes/kinds.ts';
import { type KubernetesObject, objectId, type ObjectName } from '../../../../model/kubernetes/objects.ts';
import type { StackChanges } from '../../../../model/stack/api.ts';
import type { ManifestChange, StackManifests, WorkloadChoice } from '../../../../model/stack/manifests.ts';
import {
  type FileObject,
  readFileObjects,
  statesNamespace,
} from '../../../../stacks/formats/kubernetes/apply/file-objects.ts';
import { applyDocument, lastFilesText } from '../../../../stacks/formats/kubernetes/apply/merge.ts';
import { nodeOf } from '../../../../stacks/formats/kubernetes/given.ts';
import { idOf } from '../../../../stacks/formats/kubernetes/manifests.ts';
import { objectsOf } from '../../../records/stacks/snapshot.ts';
import { kubernetesIndex } from '../../../state/kubernetes-index.ts';
import type { StateView } from '../../../state/view.ts';
import type { Deployment } from '../../stacks/deployment.ts';
import type { DeploymentContext, DeploymentRequest } from '../../stacks/request.ts';
import { borrowerWarnings } from '../../stacks/volume-secrets.ts';
import { prepareObjects } from '../deployment.ts';
import type { ObjectDraft } from '../drafts.ts';
import { checkWorkloads, formerServices, namesakeWarnings } from './checks.ts';
import { keepSecrets } from './secrets.ts';
import { existingClaims, prunedClaimWarnings } from './claims.ts';

/** Throws if the manifests cannot be deployed. */
export function prepareManifests(
  context: DeploymentContext,
  request: DeploymentRequest,
  { documents, workloads = [], changeSecrets = [] }: StackManifests,
  exports?: typeof exported,
): Deployment {
  const { view } = context;
  const { stack } = request;
  const stored = view
    .derived(kubernetesIndex)
    .ofStack(stack)
    .filter(({ isUndeclared }) => isUndeclared !== true);
  const isUpgrade = objectsOf(view, stack).services.some(({ spec }) => spec.selector === undefined);
  const files = readFileObjects(documents, { isUpgrade, impliedNamespace: impliedNamespace(stored), stored });
  const choices = new Map(workloads.map((one) => [idOf(one), one]));
  const existing = existingClaims(view, request, files.objects);
  const selected = files.objects.flatMap((one) => {
    if (choices.get(idOf(one))?.isSkipped === true || existing.has(one)) return [];
    if (exports === undefined || one.uid === undefined) return one;
    const before = view.get('kubernetesObject', objectId(stack, one));
    if (before === undefined)
      return exports.followsFrom(stored, one, one.uid) && !exports.hasAdditions(one.document) ? [] : one;
    const document = exports.editedForm(view, before, one.document);
    return document === null ? [] : { ...one, document };
  });
  const named = new Set(files.objects.map(idOf));
  const removals = request.prune ? stored.filter((one) => one.fromFiles && !named.has(idOf(one))) : [];
  const { objects, warnings: ofSecrets } = keepSecrets(view, stack, selected, changeSecrets);
  const writes = objects.map((one) => draftOf(view, stack, one, choices.get(idOf(one))));
  const deployment = prepareObjects(context, request, { writes, removals });
  const { derived } = deployment;
  const { workloads: own } = derived;
  const warnings = [
    ...ofSecrets,
    ...existing.values(),
    ...derived.claimWarnings,
    ...prunedClaimWarnings(view, removals),
    ...borrowerWarnings(view, removals, 'goes'),
    ...checkWorkloads(view, request, { objects, workloads: own, removals }),
    ...namesakeWarnings(view, request, objects),
  ];
  const order = new Map(documents.map(({ file }, index) => [file, index]));
  const manifests = {
    changes: changesOf(view, stack, writes, removals, new Map(own.map((one) => [idOf(one), one.spec.name]))),
    workloads: own,
    ...(derived.claimPolicies.length > 0 && { claimPolicies: derived.claimPolicies }),
    warnings: [...files.warnings, ...derived.warnings].sort(
      (a, b) => (order.get(a.file) ?? 0) - (order.get(b.file) ?? 0) || a.line - b.line,
    ),
  };
  // The documents have secrets, so the hash is keyed.
  const [cluster] = view.all('cluster');
  const facts = [
    deployment.plan.digest,
    writes.map(({ node: _node, ...draft }) => draft),
    removals.map(idOf).sort(),
  ];
  const digest = createHmac('sha256', cluster?.rootKeyPem ?? '')
    .update(JSON.stringify(facts))
    .digest('hex');
  const described = (plan: StackChanges): StackChanges => ({
    ...plan,
    digest,
    warnings: [...warnings, ...plan.warnings],
    manifests,
  });
  return { ...deployment, plan: described(deployment.plan), applied: () => described(deployment.applied()) };
}

function lastFiles({ fromFiles, json }: KubernetesObject): KubernetesDocument | undefined {
  return fromFiles && (JSON.parse(fromFiles.json ?? json) as KubernetesDocument);
}

/** Without it, the same object would land in another namespace when it is deployed with other files. */
function impliedNamespace(stored: readonly KubernetesObject[]): string | undefined {
  return stored.find((one) => {
    const last = one.namespace === '' ? undefined : lastFiles(one);
    return last !== undefined && !statesNamespace(last);
  })?.namespace;
}

function withReplicas(document: KubernetesDocument, replicas: number | undefined): KubernetesDocument {
  if (replicas === undefined || !scalableKinds.has(document.kind)) return document;
  return { ...document, spec: { ...(document['spec'] as object), replicas } };
}

function draftOf(
  view: StateView,
  stack: string,
  object: FileObject,
  choice: WorkloadChoice | undefined,
): ObjectDraft {
  const { kind, namespace, name } = object;
  const files = withReplicas(object.document, choice?.replicas);
  const before = view.get('kubernetesObject', objectId(stack, object));
  const last = before && lastFiles(before);
  const merged = before ? applyDocument(JSON.parse(before.json) as KubernetesDocument, last, files) : files;
  const isStated = [files, last].some((one) => valueAt(one, 'spec', 'replicas') !== undefined);
  const document = isStated ? merged : withReplicas(merged, scaledCount(view, stack, object, before, merged));
  return {
    ...{ kind, namespace, name, document },
    node: nodeOf({ ...object, document }),
    fromFiles: deepEqual(document, files) ? {} : { json: lastFilesText(files) },
    images: choice?.images ?? {},
    platforms: choice?.platforms ?? [],
  };
}

/** What `service scale` has made of the number in the document. An autoscaler's count is kept without that. */
function scaledCount(
  view: StateView,
  stack: string,
  object: ObjectName,
  before: KubernetesObject | undefined,
  document: KubernetesDocument,
): number | undefined {
  const service = before
    ? view.byName('service', before.service ?? '')
    : formerServices(view, stack, object)[0];
  if (service?.spec.mode.kind !== 'replicated' || service.spec.autoscale !== undefined) return undefined;
  const { replicas } = service.spec.mode;
  return replicas === Number(valueAt(document, 'spec', 'replicas') ?? 1) ? undefined : replicas;
}

function changesOf(
  view: StateView,
  stack: string,
  writes: readonly ObjectDraft[],
  removals: readonly KubernetesObject[],
  services: ReadonlyMap<string, string>,
): ManifestChange[] {
  const index = view.derived(kubernetesIndex);
  const adopts = !index.has(stack) && [...services.values()].some((name) => view.byName('service', name));
  const change = (
    { kind, namespace, name }: ObjectName,
    action: ManifestChange['action'],
    service?: string,
  ): ManifestChange => ({
    ...{ kind, namespace, name, action },
    ...(service !== undefined && { service }),
  });
  return [
    ...writes.flatMap((draft) => {
      const before = view.get('kubernetesObject', objectId(stack, draft));
      const service = services.get(idOf(draft));
      if (before === undefined) return change(draft, adopts ? 'adopt' : 'create', service);
      return deepEqual(JSON.parse(before.json), draft.document) ? [] : change(draft, 'update', service);
    }),
    ...removals.map((one) => change(one, 'remove', one.service)),
  ];
}
