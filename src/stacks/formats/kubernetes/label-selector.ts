/** Label selectors, and an index that finds what they select without testing every object. */
import type { Labels } from '../../../model/spec.ts';
import { Field } from '../field.ts';
import { Report } from '../report.ts';
import { nodeOf } from './given.ts';
import type { Workload } from './objects.ts';

export interface Requirement {
  readonly key: string;
  readonly operator: 'In' | 'NotIn' | 'Exists' | 'DoesNotExist';
  readonly values: readonly string[];
}

/** All requirements must hold, so an empty selector selects everything. */
export type LabelSelector = readonly Requirement[];

/** The selector that requires these labels, as that of a Service or a ReplicationController does. */
export function selectorOfLabels(labels: Labels): LabelSelector {
  return Object.entries(labels).map(([key, value]) => ({ key, operator: 'In', values: [value] }));
}

/** Reads `matchLabels` and `matchExpressions`. */
export function readLabelSelector(field: Field): LabelSelector {
  const expressions = field.list('matchExpressions').map((expression): Requirement => {
    const operator = expression.required('operator').choice(['In', 'NotIn', 'Exists', 'DoesNotExist']);
    const values = expression.get('values')?.texts() ?? [];
    const takesValues = operator === 'In' || operator === 'NotIn';
    if (takesValues !== values.length > 0)
      throw expression.error(`operator ${operator} ${takesValues ? 'needs' : 'takes no'} values`);
    return { key: expression.required('key').text(), operator, values };
  });
  return [...selectorOfLabels(field.get('matchLabels')?.textMap() ?? {}), ...expressions];
}

/** Of plain JSON. Undefined for a malformed one, which the translator reports. */
export function tryLabelSelector(document: unknown): LabelSelector | undefined {
  const report = new Report();
  return report.attempt(() =>
    readLabelSelector(new Field(nodeOf({ document, file: '', lines: 1 }), '', report)),
  );
}

export function matchesLabels(selector: LabelSelector, labels: Labels): boolean {
  return selector.every(({ key, operator, values }) => {
    const has = Object.hasOwn(labels, key);
    if (operator === 'Exists' || operator === 'DoesNotExist') return has === (operator === 'Exists');
    return (has && values.includes(labels[key] as string)) === (operator === 'In');
  });
}

/** The selector as kubectl writes it: `app=web,tier in (a,b)`. */
export function selectorText(selector: LabelSelector): string {
  const textOf = ({ key, operator, values }: Requirement): string => {
    if (operator === 'Exists') return key;
    if (operator === 'DoesNotExist') return `!${key}`;
    if (values.length === 1) return `${key}${operator === 'In' ? '=' : '!='}${values[0]}`;
    return `${key} ${operator.toLowerCase()} (${values.join(',')})`;
  };
  return selector.map(textOf).join(',');
}

type Labelled = Pick<Workload, 'manifest' | 'podLabels'>;

/** Workloads by namespace and by the labels of their pods. */
export class WorkloadIndex<W extends Labelled = Workload> {
  readonly #byNamespace = new Map<string, W[]>();
  /** By `NAMESPACE KEY` and `NAMESPACE KEY=VALUE`. */
  readonly #byLabel = new Map<string, W[]>();

  constructor(workloads: readonly W[]) {
    for (const workload of workloads) {
      const { namespace } = workload.manifest;
      this.#byNamespace.getOrInsert(namespace, []).push(workload);
      for (const [key, value] of Object.entries(workload.podLabels)) {
        this.#byLabel.getOrInsert(`${namespace} ${key}`, []).push(workload);
        this.#byLabel.getOrInsert(`${namespace} ${key}=${value}`, []).push(workload);
      }
    }
  }

  /** The namespaces that have a workload. */
  get namespaces(): string[] {
    return [...this.#byNamespace.keys()];
  }

  /** The workloads of the namespace whose pods the selector selects. It tests those of its rarest label. */
  select(namespace: string, selector: LabelSelector): W[] {
    let rarest = [this.#byNamespace.get(namespace) ?? []];
    const sizeOf = (lists: readonly W[][]): number => lists.reduce((sum, { length }) => sum + length, 0);
    for (const { key, operator, values } of selector) {
      if (operator !== 'In' && operator !== 'Exists') continue;
      const labels = operator === 'In' ? [...new Set(values)].map((value) => `${key}=${value}`) : [key];
      const lists = labels.map((label) => this.#byLabel.get(`${namespace} ${label}`) ?? []);
      if (sizeOf(lists) < sizeOf(rarest)) rarest = lists;
    }
    return rarest.flat().filter(({ podLabels }) => matchesLabels(selector, podLabels));
  }
}

export function podsText(selector: LabelSelector): string {
  return selector.length === 0 ? 'pods' : `pods with ${selectorText(selector)}`;
}
