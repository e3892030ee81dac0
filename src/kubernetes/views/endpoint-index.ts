/** The pods that each Service selects, by slice. It keeps the sources of Endpoints or of EndpointSlices. */
import { isExternal } from '../../model/network/selector.ts';
import type { Service } from '../../model/objects.ts';
import { kubernetesIndex } from '../../manager/state/kubernetes-index.ts';
import { selectedTasks, selectorsOfTask } from '../../manager/state/selector-index.ts';
import type { StateView } from '../../manager/state/view.ts';
import type { Pod } from './pod-set.ts';
import { endpointsView, isEndpoint, sliceOf, sliceView } from './services.ts';
import type { Sources } from './sources.ts';

/** Pods by slice and task. */
type Slices = Map<string, Map<string, Pod>>;

export class EndpointIndex {
  /** A client that reads only slices does not pay for the list of all of a Service's pods. */
  readonly #isSliced: boolean;
  readonly #view: StateView;
  readonly #sources: Sources;
  readonly #podOf: (serviceId: string, taskId: string) => Pod | undefined;
  /** By the id of the selector service. */
  readonly #selections = new Map<string, Slices>();
  /** The selector services and the slice that list each task. */
  readonly #listings = new Map<string, { readonly ids: Set<string>; readonly slice: string }>();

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
      for (const slice of before?.keys() ?? []) this.#sources.set(`slice/${id}/${slice}`, null);
    else if (before !== undefined) this.#sources.set(`endpoints/${id}`, null);
    this.#selections.delete(id);
    const service = this.#view.get('service', id);
    const selector = service?.spec.selector;
    if (service === undefined || selector === undefined || service.pendingDelete || isExternal(selector))
      return;
    this.#selections.set(id, new Map());
    this.#publish(service, undefined);
    for (const task of selectedTasks(this.#view, service.spec)) {
      const pod = this.#podOf(task.serviceId, task.id);
      if (pod !== undefined && isEndpoint(pod)) this.#add(service, pod);
    }
  }

  notePod(taskId: string, pod: Pod | undefined): void {
    const { ids = [], slice = '' } = this.#listings.get(taskId) ?? {};
    this.#listings.delete(taskId);
    for (const id of ids) {
      const service = this.#view.get('service', id);
      if (this.#selections.get(id)?.get(slice)?.delete(taskId) === true && service)
        this.#publish(service, slice);
    }
    if (pod !== undefined && isEndpoint(pod))
      for (const service of selectorsOfTask(this.#view, pod.task)) this.#add(service, pod);
  }

  #add(service: Service, pod: Pod): void {
    const slice = sliceOf(pod);
    this.#selections
      .get(service.id)
      ?.getOrInsertComputed(slice, () => new Map())
      .set(pod.task.id, pod);
    this.#listings.getOrInsertComputed(pod.task.id, () => ({ ids: new Set(), slice })).ids.add(service.id);
    this.#publish(service, slice);
  }

  #publish(service: Service, slice: string | undefined): void {
    const slices = this.#selections.get(service.id);
    const object = this.#view.derived(kubernetesIndex).ownerOf(service.spec.name);
    if (slices === undefined || object?.kind !== 'Service') return;
    const all = (): IteratorObject<Pod> =>
      [...slices.keys()]
        .sort()
        .values()
        .flatMap((key) => slices.get(key)?.values() ?? []);
    if (!this.#isSliced)
      this.#sources.set(`endpoints/${service.id}`, () => [endpointsView(object, service, all())]);
    if (slice === undefined) return;
    const pods = slices.get(slice);
    if (pods?.size === 0) slices.delete(slice);
    if (!this.#isSliced) return;
    this.#sources.set(
      `slice/${service.id}/${slice}`,
      pods?.size ? () => [sliceView(object, service, slice, pods.values())] : null,
    );
  }
}
