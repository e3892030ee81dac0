/** The HTTP router of a data-plane process. Its code is loaded with the first route, so that a node without routes does not grow. */
import type { HttpRouter, RouterDependencies, RouterPortStatus } from '../ingress/http/router.ts';
import type { IngressView } from '../ingress/table.ts';
import { portOwner } from '../system/port-owner.ts';
import { allowHeapGrowth } from '../system/trim-memory.ts';
import type { RoutingState } from '../worker/types.ts';

export class LazyRouter {
  readonly #view: IngressView;
  readonly #deps: RouterDependencies;
  #router: HttpRouter | null = null;
  /** The programs that hold the router's ports; null while unknown. */
  readonly #owners = new Map<number, string | null>();
  #isRetired = false;

  constructor(view: IngressView, deps: RouterDependencies) {
    this.#view = view;
    this.#deps = deps;
  }

  /** Resolves when new requests follow the state, and inherited sockets are claimed. Calls must not overlap. */
  async update(routing: RoutingState): Promise<void> {
    if (this.#router === null && (routing.router?.size ?? 0) > 0) {
      allowHeapGrowth();
      const { HttpRouter } = await import('../ingress/http/router.ts');
      if (this.#isRetired) return;
      this.#router = new HttpRouter(this.#view, { ...this.#deps, onStatus: () => this.#changed() });
    }
    this.#router?.update(routing);
  }

  /** The error of a port that is taken names the program, where /proc reveals it. */
  status(): RouterPortStatus[] {
    return (this.#router?.status() ?? []).map((status) => {
      const owner = status.isTaken ? (this.#owners.get(status.port) ?? null) : null;
      return owner === null
        ? status
        : { ...status, error: status.error.replace('another process', () => owner) };
    });
  }

  get hasConnections(): boolean {
    return this.#router?.hasConnections ?? false;
  }

  retire(): void {
    this.#isRetired = true;
    this.#router?.retire();
  }

  #changed(): void {
    const taken = (this.#router?.status() ?? []).flatMap(({ port, isTaken }) => (isTaken ? [port] : []));
    this.#owners.clear();
    for (const port of taken) void portOwner(port).then((owner) => this.#owners.set(port, owner));
    this.#deps.onStatus?.();
  }
}
