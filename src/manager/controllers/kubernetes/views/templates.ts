/** The pod templates that a workload has or had. */
import {
  type KubernetesDocument,
  type Members,
  podTemplateOf,
} from '../../../../model/kubernetes/document.ts';
import type { KubernetesObject, TemplateRevision } from '../../../../model/kubernetes/objects.ts';
import { nameHash } from '../../../../stacks/formats/kubernetes/names.ts';
import { normalize } from '../schema/normalize.ts';
import { servedDocument } from './view.ts';

export interface Template extends Omit<TemplateRevision, 'json'> {
  /** Names its ReplicaSet or ControllerRevision. It is no digest of the content, against which a value could be guessed. */
  readonly hash: string;
  readonly template: Members;
}

const known = new WeakMap<KubernetesObject, readonly Template[]>();

/** Oldest first, and never empty. The last is that of the document. */
export function templatesOf(object: KubernetesObject): readonly Template[] {
  return known.getOrInsertComputed(object, () => {
    const document = servedDocument(object);
    const { apiVersion, kind, metadata } = document;
    const only: TemplateRevision = {
      revision: 1,
      json: '',
      createdAt: object.meta.createdAt,
      specVersion: 0,
    };
    const revisions = object.templates?.length ? object.templates : [only];
    const former = (json: string): KubernetesDocument =>
      normalize({ apiVersion, kind, metadata, spec: { template: JSON.parse(json) as unknown } });
    return revisions.map(({ json, ...revision }, index) => ({
      ...revision,
      hash: nameHash(`${revision.firstRevision ?? revision.revision}/${object.uid}`),
      template: podTemplateOf(index === revisions.length - 1 ? document : former(json)),
    }));
  });
}

/** The template of the tasks that were created at this version of the service; the oldest if it is forgotten. */
export function templateAt(templates: readonly Template[], version: number): Template {
  const since = ({ specVersion, formerSpecVersions = [] }: Template): number =>
    [...formerSpecVersions, specVersion].findLast((one) => one <= version) ?? -1;
  return templates.reduce((best, one) => (since(one) >= Math.max(0, since(best)) ? one : best));
}
