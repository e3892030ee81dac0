/** Reads the cluster through the API and builds the data of each dashboard page. */
import type { Clock } from '../../base/clock.ts';
import { SwarmdError } from '../../base/errors.ts';
import type { NodePage, Overview, Page, ServicePage } from './views.ts';
import type { ApiClient } from '../../model/api.ts';
import { withAutoscaling } from '../../presentation/autoscale.ts';
import { ClusterCache } from './cluster-cache.ts';
import { nodePageOf, overviewOf, servicePageOf } from './pages.ts';
import { Reasons, withReasons } from '../../problems/report/reasons.ts';

export class PageData {
  readonly #api: ApiClient;
  readonly #clock: Clock;
  readonly #cache: ClusterCache;
  readonly #reasons: Reasons;

  /** `signal` aborts when the dashboard stops. */
  constructor(api: ApiClient, clock: Clock, signal: AbortSignal) {
    this.#api = api;
    this.#clock = clock;
    this.#cache = new ClusterCache(api, clock, signal);
    this.#reasons = new Reasons(api, clock, signal);
  }

  /** The page at `path`, such as `/api/service/ID`; null if nothing changed since `seen`. */
  async page(
    path: string,
    seen: string | null,
    signal: AbortSignal,
  ): Promise<Page<Overview | ServicePage | NodePage> | null> {
    const version = await this.#cache.version();
    if (version === seen) return null;
    const [, kind = '', id = ''] = /^\/api\/(overview|service|node)(?:\/([0-9a-z]+))?$/.exec(path) ?? [];
    if (kind === 'overview') {
      const { seen: now, lists } = await this.#cache.lists();
      if (now === seen) return null;
      const services = await withAutoscaling(this.#api, lists.services, signal);
      const page = overviewOf({ ...lists, services }, this.#clock.nowMs());
      return { seen: now, page: await explainOverview(page, this.#reasons) };
    }
    if (id === '') throw new SwarmdError('NOT_FOUND', `the dashboard has no ${path}`);
    const page = await (kind === 'service' ? this.#service(id, signal) : this.#node(id, signal));
    return { seen: version, page };
  }

  async #service(ref: string, signal: AbortSignal): Promise<ServicePage> {
    const [found, tasks, nodes, networks, explanation] = await Promise.all([
      this.#api.call('service.inspect', { ref }, { signal }),
      this.#api.call('task.list', { service: ref, node: null, stack: null }, { signal }),
      this.#api.call('node.list', {}, { signal }),
      this.#api.call('network.list', { stack: null }, { signal }),
      this.#api.call('service.explain', { ref }, { signal }),
    ]);
    const [service = found] = await withAutoscaling(this.#api, [found], signal);
    return servicePageOf({ service, tasks, nodes, networks, explanation }, this.#clock.nowMs());
  }

  async #node(ref: string, signal: AbortSignal): Promise<NodePage> {
    const [node, nodes, tasks] = await Promise.all([
      this.#api.call('node.inspect', { ref }, { signal }),
      this.#api.call('node.list', {}, { signal }),
      this.#api.call('task.list', { service: null, node: ref, stack: null }, { signal }),
    ]);
    return nodePageOf(node, nodes, tasks, this.#clock.nowMs());
  }
}

/** Adds scheduling advice and the last output of failed tasks to the findings. */
export async function explainOverview(page: Overview, reasons: Reasons): Promise<Overview> {
  const problems = page.findings.flatMap((finding) => finding.problems);
  const findings = withReasons(problems, await reasons.find(problems)).map(({ output, ...finding }) =>
    output === undefined ? finding : { ...finding, why: `${finding.why}; it printed last: ${output}` },
  );
  return { ...page, findings };
}
