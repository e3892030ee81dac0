/** The form in which a client accepts objects: whole, as a table, or only their metadata. Each is JSON. */
import type { KubernetesDocument } from '../../model/kubernetes/document.ts';
import { autoscalerInV1 } from '../../manager/controllers/kubernetes/schema/autoscaler-v1.ts';
import {
  apiVersionOf,
  autoscalersV1,
  groupedEvents,
  type Resource,
} from '../../manager/controllers/kubernetes/schema/resources.ts';
import { badRequest, notAcceptable } from '../../manager/controllers/kubernetes/schema/status.ts';
import { META, partialObject, toTable } from '../tables/table.ts';
import { groupedEvent } from '../../manager/controllers/kubernetes/views/events.ts';
import type { Call } from './call.ts';
import type { List } from './replies.ts';

const INCLUSIONS = ['None', 'Metadata', 'Object'] as const;
const CONVERSIONS = new Map<Resource, Form['one']>([
  [groupedEvents, groupedEvent],
  [autoscalersV1, autoscalerInV1],
]);

export interface Form {
  one(object: KubernetesDocument): object;
  list(items: readonly KubernetesDocument[], resourceVersion: number): List;
  /** What a bookmark carries. */
  empty(metadata: object): object;
}

/** The `as` parameter of the first media range that can be served; '' for whole objects. */
function acceptedKind(accept: string): string {
  for (const range of accept.split(',')) {
    const [type = '', ...rest] = range.split(';').map((part) => part.trim());
    if (!['application/json', 'application/*', '*/*', ''].includes(type)) continue;
    const kind = rest.find((parameter) => parameter.startsWith('as='))?.slice('as='.length);
    if (kind === undefined) return '';
    if (rest.includes('v=v1') && /^(?:Table|PartialObjectMetadata(?:List)?)$/.test(kind)) return kind;
  }
  throw notAcceptable('only the following media types are accepted: application/json');
}

export function formOf({ request, resource, query }: Call): Form {
  const accepted = acceptedKind(request.headers.accept ?? '');
  const whole: Form['one'] = CONVERSIONS.get(resource) ?? ((object) => object);
  if (accepted === '') return plainForm(resource.kind, apiVersionOf(resource), whole);
  if (accepted !== 'Table') return plainForm('PartialObjectMetadata', META, partialObject);
  const includeObject = INCLUSIONS.find((one) => one === (query.get('includeObject') || 'Metadata'));
  if (includeObject === undefined) throw badRequest(`includeObject must be one of ${INCLUSIONS.join(', ')}`);
  const table = (items: readonly KubernetesDocument[], metadata: object) => ({
    ...toTable(resource.kind, items, { includeObject, nowMs: Date.now(), whole }),
    metadata,
  });
  return {
    one: (object) => table([object], { resourceVersion: object.metadata.resourceVersion }),
    list: (items, version) => table(items, { resourceVersion: String(version) }),
    empty: (metadata) => table([], metadata),
  };
}

function plainForm(kind: string, apiVersion: string, one: Form['one']): Form {
  return {
    one,
    list: (items, version) => ({
      kind: `${kind}List`,
      apiVersion,
      metadata: { resourceVersion: String(version) },
      items: items.map(one),
    }),
    empty: (metadata) => ({ kind, apiVersion, metadata }),
  };
}
