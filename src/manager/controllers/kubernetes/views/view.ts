/** A view is an object as the API serves it. These are the parts that the views of all kinds share. */
import { hash } from 'node:crypto';
import { compact } from '../../../../base/compact.ts';
import { utcText } from '../../../../model/cron.ts';
import { type KubernetesDocument, type Members, membersAt } from '../../../../model/kubernetes/document.ts';
import { documentOf, type KubernetesObject, listedOverrides } from '../../../../model/kubernetes/objects.ts';
import { precedence } from '../../../state/kubernetes-index.ts';
import { normalize } from '../schema/normalize.ts';
import { unlessEmpty } from './fields.ts';
import { withChanges } from '../../../../model/meta.ts';

export interface View {
  readonly document: KubernetesDocument;
  /** The stack whose callers see it; '' if all do. */
  readonly stack: string;
  /** The stored object that it shows, or follows from. */
  readonly owner?: KubernetesObject;
  /** Of namesakes in one stack, the lowest has the name. A stored object has 0. */
  readonly order: number;
  /** The service whose hidden values its messages may quote. */
  readonly serviceId?: string | undefined;
  /** The task of a Pod. */
  readonly taskId?: string;
  /** Of a PersistentVolume: the stack whose callers see its `claimRef`. */
  readonly claimStack?: string;
  /** The memory of this version, if that may be much. */
  readonly bytes?: number;
}

/** Sorts namesakes. A name means the first one that the caller may see. */
export function byRank(a: View, b: View): number {
  if (a.owner === undefined || b.owner === undefined)
    return Number(a.owner === undefined) - Number(b.owner === undefined) || a.order - b.order;
  return a.stack === b.stack ? a.order - b.order : precedence(a.owner, b.owner);
}

export function servedDocument(object: KubernetesObject): KubernetesDocument {
  return normalize(documentOf(object));
}

/** The view of a stored object, with `changes` in place of its members. Those of `spec` are merged. */
export function storedView(object: KubernetesObject, changes: Members = {}, serviceId?: string): View {
  const given = servedDocument(object);
  const spec = changes['spec'] && { ...membersAt(given, 'spec'), ...membersAt(changes, 'spec') };
  const document = { ...given, ...changes, ...compact({ spec }) };
  return { document, stack: object.stack, owner: object, order: 0, serviceId, bytes: object.json.length };
}

export function derivedView(owner: KubernetesObject, document: KubernetesDocument, serviceId?: string): View {
  const { uid, labels = {}, annotations = {} } = document.metadata;
  const view = { document, stack: owner.stack, owner, order: 1, serviceId };
  const own = owner.dependents?.find(([one]) => one === uid)?.[1];
  if (own === undefined) return view;
  const metadata = compact({
    ...document.metadata,
    labels: unlessEmpty(withChanges(labels, own.labels)),
    annotations: unlessEmpty(withChanges(annotations, own.annotations)),
  }) as KubernetesDocument['metadata'];
  return { ...view, document: { ...document, metadata } };
}

/** A UUID that every manager computes alike. */
export function uidOf(...parts: readonly (string | number)[]): string {
  return hash('sha256', parts.join('/')).replace(/^(.{8})(.{4})(.{4})(.{4})(.{12}).*/, '$1-$2-$3-$4-$5');
}

export interface Reference {
  readonly apiVersion: string;
  readonly kind: string;
  readonly name: string;
  readonly uid: string;
}

export function referenceTo({ apiVersion, kind, metadata }: KubernetesDocument): Reference {
  return { apiVersion, kind, name: metadata.name, uid: metadata.uid ?? '' };
}

export function controlledBy(reference: Reference): readonly Members[] {
  return [{ ...reference, controller: true, blockOwnerDeletion: true }];
}

export function condition(type: string, holds: boolean, atMs: number, reason = '', message = ''): Members {
  return compact({
    type,
    status: holds ? 'True' : 'False',
    lastTransitionTime: utcText(atMs),
    reason: reason || undefined,
    message: message || undefined,
  });
}

/** The condition that says what the object waits for, if it does. */
export function pendingConditions({ pending = [], meta }: KubernetesObject): Members[] {
  return pending.length === 0
    ? []
    : [condition('Pending', true, meta.updatedAt, 'Waiting', pending.join('; '))];
}

/** For an autoscaler or budget whose `setting` has been changed in the service of one of these workloads. */
export function overriddenConditions(workloads: readonly KubernetesObject[], setting: string): Members[] {
  const changed = workloads.find((one) => listedOverrides(one).includes(setting));
  if (changed === undefined) return [];
  const message = `other values are in effect; see: swarmd service inspect ${changed.service}`;
  return [condition('Overridden', true, changed.meta.updatedAt, 'ServiceChanged', message)];
}
