/** The pods that each Service selects, by slice. It keeps the sources of Endpoints or of EndpointSlices. */
import { isExternal } from '../../../../model/network/selector.ts';
import type { Service } from '../../../../model/objects.ts';
import { kubernetesIndex } from '../../../state/kubernetes-index.ts';
import { exposedPortsOf } from '../../../state/selected-ports.ts';
import { selectedTasks, selectorsOfTask } from '../../../state/selector-index.ts';
import type { StateView } from '../../../state/view.ts';
import type { Pod } from './pod-set.ts';
import { type Endpoint, endpointOf, endpointsView, isEndpoint, sliceView } from './endpoints.ts';
import type { Sources } from './sources.ts';

/** By slice and task. */
type Slices = Map<string, Map<string, Endpoint>>;

/** As in Kubernetes, a Service without pods has one empty slice. */
const EMPTY = '';

export class EndpointIndex {
  /** A client that reads only slices does not pay for the list of all of a Service's pods. */
  readonly #isSliced: boolean;
  readonly #view: StateView;
  readonly #sources: Sources;
  readonly #podOf: (serviceId: string, taskId: string) => Pod | undefined;
  /** By the id of the selector service. */
  readonly #selections = new Map<string, Slices>();
  /** The slices that list each task, by selector service. */
  readonly #listings = new Map<string, Map<string, string>>();

  constructor(
    kind: string,
    view: StateView,
    sources: Sources,
    podOf: (serviceId: string, taskId: string) => Pod | undefined,
  ) {
    this.#isSliced = kind === 'EndpointSlice';
    this.#view = view;
    this.#sources = sources;
    this.#podOf = podOf;
  }

  /** Call when a service, or the object from which it is derived, has changed. */
  noteService(id: string): void {
    const before = this.#selections.get(id);
    if (this.#isSliced)
      for (const slice of before === undefined ? [] : [EMPTY, ...before.keys()])
        this.#sources.set(`slice/${id}/${slice}`, null);
    else if (before !== undefined) this.#sources.set(`endpoints/${id}`, null);
    this.#selections.delete(id);
    const service = this.#view.get('service', id);
    const selector = service?.spec.selector;
    if (service === undefined || selector === undefined || service.pendingDelete || isExternal(selector))
      return;
    this.#selections.set(id, new Map());
    this.#publish(service, EMPTY);
    for (const task of selectedTasks(this.#view, service.spec)) {
      const pod = this.#podOf(task.serviceId, task.id);
      if (pod !== undefined && isEndpoint(pod)) this.#add(service, pod);
    }
  }

  notePod(taskId: string, pod: Pod | undefined): void {
    const listings = this.#listings.get(taskId) ?? [];
    this.#listings.delete(taskId);
    for (const [id, slice] of listings) {
      const service = this.#view.get('service', id);
      if (this.#selections.get(id)?.get(slice)?.delete(taskId) === true && service)
        this.#publish(service, slice);
    }
    if (pod !== undefined && isEndpoint(pod))
      for (const service of selectorsOfTask(this.#view, pod.task)) this.#add(service, pod);
  }

  #add(service: Service, pod: Pod): void {
    const endpoint = endpointOf(service, pod, exposedPortsOf(this.#view, pod.task));
    const { slice } = endpoint;
    this.#selections
      .get(service.id)
      ?.getOrInsertComputed(slice, () => new Map())
      .set(pod.task.id, endpoint);
    this.#listings.getOrInsertComputed(pod.task.id, () => new Map()).set(service.id, slice);
    this.#publish(service, slice);
  }

  #publish(service: Service, slice: string): void {
    const slices = this.#selections.get(service.id);
    const object = this.#view.derived(kubernetesIndex).ownerOf(service.spec.name);
    if (slices === undefined || object?.kind !== 'Service') return;
    const all = (): IteratorObject<Endpoint> =>
      [...slices.keys()]
        .sort()
        .values()
        .flatMap((key) => slices.get(key)?.values() ?? []);
    if (slices.get(slice)?.size === 0) slices.delete(slice);
    if (!this.#isSliced)
      return this.#sources.set(`endpoints/${service.id}`, () => [endpointsView(object, service, all())]);
    for (const key of [slice, EMPTY]) {
      const exists = key === EMPTY ? slices.size === 0 : slices.has(key);
      this.#sources.set(
        `slice/${service.id}/${key}`,
        exists ? () => [sliceView(object, service, slices.get(key)?.values() ?? [])] : null,
      );
    }
  }
}
