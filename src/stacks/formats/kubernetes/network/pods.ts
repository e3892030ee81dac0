/** Finds the workloads and namespaces that the selectors of Services, policies and Gateways select. */
import { nearestName } from '../../../../base/nearest-name.ts';
import type { Labels } from '../../../../model/spec.ts';
import type { Selector } from '../../../../model/network/selector.ts';
import type { Field } from '../../field.ts';
import type { StackBuilder } from '../../stack-builder.ts';
import {
  matchesLabels,
  readLabelSelector,
  selectorOfLabels,
  selectorText,
  WorkloadIndex,
} from '../label-selector.ts';
import { awaits, type Manifest, NAMESPACE_LABEL, type NeighbourWorkload, type Workload } from '../objects.ts';

/** Labels that differ among the pods of a StatefulSet. */
export const POD_NAME = 'statefulset.kubernetes.io/pod-name';
export const POD_INDEX = 'apps.kubernetes.io/pod-index';
export const NAME_LABEL = 'kubernetes.io/metadata.name';
/** Each search for the nearest labels reads all workloads, and only the first errors are shown. */
const HINTS_MAX = 20;

export function isOnHostNetwork({ spec }: Workload): boolean {
  return spec.task.networks.some(({ target }) => target === 'host');
}

export class Pods {
  readonly all: readonly Workload[];
  readonly #stack: StackBuilder;
  readonly #index: WorkloadIndex;
  readonly #namespaces = new Map<string, Labels>();
  /** By `NAMESPACE/NAME`. */
  readonly #statefulSets = new Map<string, Workload>();
  /** The namespaces whose labels the stack's own objects state. */
  readonly #stated = new Set<string>();
  #neighbours: ReadonlyMap<string, readonly NeighbourWorkload[]> | undefined;
  #hints = 0;

  constructor(workloads: readonly Workload[], manifests: readonly Manifest[], stack: StackBuilder) {
    this.#stack = stack;
    this.all = workloads;
    this.#index = new WorkloadIndex(workloads);
    for (const { kind, name, namespace, labels } of manifests) {
      const [own, stated] =
        kind === 'Namespace' ? [name, labels] : [namespace, this.#namespaces.get(namespace)];
      this.#namespaces.set(own, { ...stated, [NAME_LABEL]: own });
      if (kind === 'Namespace') this.#stated.add(name);
    }
    for (const workload of workloads) {
      const { kind, namespace, name } = workload.manifest;
      if (kind === 'StatefulSet') this.#statefulSets.set(`${namespace}/${name}`, workload);
    }
  }

  /** Sorted, so that the order of a policy's peers does not depend on unrelated objects. */
  namespaces(field: Field): string[] {
    const selector = readLabelSelector(field);
    const foreign = this.#stack.cluster?.neighbours?.namespaces();
    return [...new Set([...this.#namespaces.keys(), ...this.#byNamespace().keys()])].sort().filter((name) => {
      const labels = this.#stated.has(name) ? this.#namespaces.get(name) : foreign?.get(name);
      return matchesLabels(selector, { ...labels, [NAME_LABEL]: name });
    });
  }

  /** Whether the pods of other stacks are known. */
  get hasNeighbours(): boolean {
    return this.#stack.isStored;
  }

  /** As {@link matching}, among the workloads of other stacks. Without `namespaces`: in all. */
  neighbours(namespaces?: readonly string[], field?: Field): NeighbourWorkload[] {
    const selector = field === undefined ? [] : readLabelSelector(field);
    return (namespaces ?? [...this.#byNamespace().keys()])
      .flatMap((namespace) => this.#byNamespace().get(namespace) ?? [])
      .filter(({ podLabels }) => matchesLabels(selector, podLabels));
  }

  #byNamespace(): ReadonlyMap<string, readonly NeighbourWorkload[]> {
    const all = this.#stack.cluster?.neighbours;
    return (this.#neighbours ??= Map.groupBy(all?.workloads() ?? [], ({ namespace }) => namespace));
  }

  /** Without a selector: all workloads of the namespaces. */
  matching(namespaces: readonly string[], field: Field | undefined): Workload[] {
    const selector = field === undefined ? [] : readLabelSelector(field);
    return namespaces.flatMap((namespace) => this.#index.select(namespace, selector));
  }

  /** What a Service's `selector` selects. One that selects nothing waits, or is refused where nothing is stored. */
  ofService(
    manifest: Manifest,
    field: Field,
  ): Pick<Selector, 'labels' | 'ordinal'> & { workloads: Workload[] } {
    const { namespace } = manifest;
    const written = field.textMap();
    const { [POD_NAME]: podName, [POD_INDEX]: podIndex, ...common } = written;
    const [, setName, number = podIndex] = /^(.+)-(\d+)$/.exec(podName ?? '') ?? [];
    const set = this.#statefulSets.get(`${namespace}/${setName}`);
    const hasOrdinal = /^\d+$/.test(number ?? '') && (podName === undefined || set !== undefined);
    const labels = hasOrdinal ? { ...set?.podLabels, ...common } : written;
    const workloads = this.#index.select(namespace, selectorOfLabels(labels));
    const text = selectorText(selectorOfLabels(written));
    const missing = `pods with ${text} in stack ${this.#stack.name}`;
    if (workloads.length === 0 && !awaits(manifest, missing)) {
      const hint = this.#nearest(namespace, labels);
      const advice = [hint, 'correct it, or deploy the Service together with its workload'].filter(Boolean);
      if (!this.#stack.isStored) throw field.error(`${text} selects no pod; ${advice.join('; ')}`);
      field.waitFor(missing, hint);
    }
    return {
      workloads,
      labels: { ...labels, [NAMESPACE_LABEL]: namespace },
      ...(hasOrdinal && { ordinal: Number(number) }),
    };
  }

  #nearest(namespace: string, wanted: Labels): string {
    if (++this.#hints > HINTS_MAX) return '';
    const entries = Object.entries(wanted);
    const scoreOf = ({ podLabels }: Workload): number =>
      entries.reduce((sum, [key, value]) => {
        if (podLabels[key] === value) return sum + 4;
        const isSimilar = nearestName(value, Object.values(podLabels)) !== null;
        return sum + (isSimilar ? 2 : 0) + (Object.hasOwn(podLabels, key) ? 1 : 0);
      }, 0);
    const [nearest] = this.all
      .map((workload) => ({ workload, score: scoreOf(workload) }))
      .sort((a, b) => b.score - a.score);
    if (nearest === undefined) return '';
    const { manifest, podLabels } = nearest.workload;
    const labels = selectorText(selectorOfLabels(podLabels)) || 'no labels';
    const where =
      manifest.namespace === namespace ? '' : ` in namespace ${manifest.namespace}, not ${namespace},`;
    return `the nearest are those of ${manifest.field.path}${where} with ${labels}`;
  }
}
