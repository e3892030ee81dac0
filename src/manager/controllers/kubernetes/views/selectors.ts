/** The label and field selectors of a query. */
import { invalidArgument } from '../../../../base/errors.ts';
import type { ObjectQuery } from '../../../../model/kubernetes/api.ts';
import type { KubernetesDocument } from '../../../../model/kubernetes/document.ts';
import { matchesLabels, type Requirement } from '../../../../stacks/formats/kubernetes/label-selector.ts';
import { textAt } from './fields.ts';

type Test = (document: KubernetesDocument) => boolean;

const SELECTOR_LENGTH_MAX = 16_384;
const KEY = String.raw`([A-Za-z0-9][\w./-]*)`;
const EXISTENCE = new RegExp(String.raw`^(!?)\s*${KEY}$`);
const COMPARISON = new RegExp(String.raw`^${KEY}\s*(==?|!=)\s*([\w.-]*)$`);
const MEMBERSHIP = new RegExp(String.raw`^${KEY}\s+(in|notin)\s*\(([\w.,\s-]*)\)$`);

/** The fields by which each kind can be selected, besides its name and namespace. */
const SELECTABLE: ReadonlyMap<string, readonly string[]> = new Map(
  Object.entries({
    Pod: 'spec.nodeName spec.restartPolicy spec.schedulerName spec.serviceAccountName spec.hostNetwork status.phase status.podIP status.nominatedNodeName',
    Event:
      'involvedObject.kind involvedObject.namespace involvedObject.name involvedObject.uid involvedObject.apiVersion involvedObject.resourceVersion involvedObject.fieldPath reason reportingComponent source type',
    Secret: 'type',
    Service: 'spec.clusterIP spec.type',
    Namespace: 'status.phase',
    Node: 'spec.unschedulable',
    ReplicaSet: 'status.replicas',
    ReplicationController: 'status.replicas',
    Job: 'status.successful',
  }).map(([kind, fields]) => [kind, fields.split(' ')]),
);
const PATHS: Readonly<Record<string, string>> = {
  source: 'source.component',
  'status.successful': 'status.succeeded',
};
const UNSET: Readonly<Record<string, string>> = {
  'spec.hostNetwork': 'false',
  'spec.unschedulable': 'false',
  'status.replicas': '0',
  'status.successful': '0',
};

function requirementOf(term: string): Requirement | undefined {
  const [, not, bare] = EXISTENCE.exec(term) ?? [];
  if (bare !== undefined) return { key: bare, operator: not === '' ? 'Exists' : 'DoesNotExist', values: [] };
  const [, key, operator, values = ''] = COMPARISON.exec(term) ?? MEMBERSHIP.exec(term) ?? [];
  if (key === undefined) return undefined;
  return {
    key,
    operator: operator === '!=' || operator === 'notin' ? 'NotIn' : 'In',
    values: values.split(',').map((value) => value.trim()),
  };
}

function labelTest(term: string): Test {
  const requirement = requirementOf(term);
  if (requirement === undefined)
    throw invalidArgument(
      `invalid label selector "${term.slice(0, 200)}": use KEY, !KEY, KEY=VALUE, KEY!=VALUE, KEY in (A,B) or KEY notin (A,B)`,
    );
  const selector = [requirement];
  return ({ metadata }) => matchesLabels(selector, metadata.labels ?? {});
}

function fieldTest(kind: string, term: string): Test {
  const [, field, operator, escaped = ''] = /^([^=!]+)(==?|!=)(.*)$/s.exec(term) ?? [];
  if (field === undefined)
    throw invalidArgument(`invalid field selector "${term.slice(0, 200)}": use FIELD=VALUE or FIELD!=VALUE`);
  if (!['metadata.name', 'metadata.namespace', ...(SELECTABLE.get(kind) ?? [])].includes(field))
    throw invalidArgument(`field label not supported: ${field.slice(0, 200)}`);
  const path = (PATHS[field] ?? field).split('.');
  const value = escaped.replace(/\\(.)/g, '$1');
  return (document) =>
    ((textAt(document, ...path) || (UNSET[field] ?? '')) === value) === (operator !== '!=');
}

/** Splits at the commas that are outside parentheses. */
function labelTerms(selector: string): string[] {
  const terms: string[] = [];
  let isOpen = false;
  for (const piece of selector.trim() === '' ? [] : selector.split(',')) {
    terms.push(isOpen ? `${terms.pop()},${piece}` : piece);
    isOpen = (isOpen || piece.includes('(')) && !piece.includes(')');
  }
  return terms.map((term) => term.trim());
}

/** Whether an object has the query's labels and fields. Throws INVALID_ARGUMENT for a selector that cannot be read. */
export function selectorTest({ kind, labelSelector = '', fieldSelector = '' }: ObjectQuery): Test {
  if (labelSelector.length + fieldSelector.length > SELECTOR_LENGTH_MAX)
    throw invalidArgument(`the selectors are longer than ${SELECTOR_LENGTH_MAX} characters; shorten them`);
  const fields = fieldSelector.match(/(?:\\.|[^,])+/gs) ?? [];
  const tests = [...labelTerms(labelSelector).map(labelTest), ...fields.map((term) => fieldTest(kind, term))];
  return (document) => tests.every((test) => test(document));
}
