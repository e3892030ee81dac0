/** The pod templates that a workload has or had. */
import { type KubernetesDocument, valueAt } from '../../model/kubernetes/document.ts';
import type { KubernetesObject, TemplateRevision } from '../../model/kubernetes/objects.ts';
import { digestOf } from '../../stacks/formats/kubernetes/names.ts';
import { normalize } from '../schema/normalize.ts';
import { type Members, membersAt } from './fields.ts';
import { servedDocument } from './view.ts';

export interface Template extends Omit<TemplateRevision, 'json'> {
  /** Names its ReplicaSet or ControllerRevision. It is no digest of the content, against which a value could be guessed. */
  readonly hash: string;
  readonly template: Members;
}

const known = new WeakMap<KubernetesObject, readonly Template[]>();

function currentTemplate(document: KubernetesDocument): Members {
  if (document.kind === 'Pod') return document;
  const job = document.kind === 'CronJob' ? valueAt(document, 'spec', 'jobTemplate') : document;
  return membersAt(job, 'spec', 'template');
}

/** Oldest first, and never empty. The last is that of the document. */
export function templatesOf(object: KubernetesObject): readonly Template[] {
  return known.getOrInsertComputed(object, () => {
    const document = servedDocument(object);
    const { apiVersion, kind, metadata } = document;
    const only = { revision: 1, json: '', createdAt: object.meta.createdAt, specVersion: 0 };
    const revisions = object.templates?.length ? object.templates : [only];
    const former = (json: string): KubernetesDocument =>
      normalize({ apiVersion, kind, metadata, spec: { template: JSON.parse(json) as unknown } });
    return revisions.map(({ json, ...revision }, index) => ({
      ...revision,
      hash: digestOf(`${revision.revision}/${object.uid}`),
      template: currentTemplate(index === revisions.length - 1 ? document : former(json)),
    }));
  });
}
