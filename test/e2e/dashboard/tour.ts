/** Opens every page and tab of the dashboard, and records what the API sends to them. */
import assert from 'node:assert/strict';
import { registerHooks } from 'node:module';
import type { Page, Request } from 'playwright-core';
import { waitFor } from '../../support/wait.ts';
import type { Daemon } from '../lib/daemon.ts';

// Node cannot load the one component that the table of pages imports at once.
registerHooks({
  load: (url, context, next) =>
    url.endsWith('/overview.tsx')
      ? { format: 'module', source: 'export const OverviewPage = null;', shortCircuit: true }
      : next(url, context),
});
const { pages } = await import('../../../src/dashboard/browser/app/pages.ts');

/** A name that is the same in every run, and an address. */
export type View = readonly [name: string, address: string];

/** The views of all pages in the product's table, with the objects of a stack. */
export async function viewsOf(manager: Daemon, stack: string): Promise<View[]> {
  const [web, broken, report, waiting] = await Promise.all(
    ['web', 'broken', 'report', 'waiting'].map(async (name) => (await manager.tasks(`${stack}_${name}`))[0]),
  );
  const first = async (method: 'network.list' | 'config.list' | 'secret.list'): Promise<string> =>
    (await manager.call(method, { stack }))[0].id;
  const [{ key }] = await manager.call('route.list', { stack, service: null });
  const endings: Record<string, Record<string, string>> = {
    nodes: { '': '', table: '?view=table' },
    node: { '': `/${web.nodeId}` },
    service: {
      '': `/${web.serviceId}`,
      job: `/${report.serviceId}`,
      broken: `/${broken.serviceId}?tab=tasks`,
    },
    task: { '': `/${web.id}`, broken: `/${broken.id}?tab=details`, waiting: `/${waiting.id}?tab=details` },
    stack: { '': `/${stack}` },
    deploy: { '': '', stack: `/${stack}` },
    follow: { '': '' },
    install: { '': '' },
    rollout: { '': `/${stack}` },
    logs: { '': `?stack=${stack}` },
    terminal: { '': `/${web.id}` },
    route: { '': `/${encodeURIComponent(key)}` },
    network: { '': `/${await first('network.list')}` },
    volume: { '': `/${stack}_data` },
    config: { '': `/${await first('config.list')}` },
    secret: { '': `/${await first('secret.list')}` },
  };
  return Object.entries(pages).flatMap(([page, { section }]) => {
    assert.ok(section === undefined || page in endings, `name an object for the page ${page}`);
    return Object.entries(endings[page] ?? { '': '' }).map(
      ([kind, ending]): View => [`${page || 'overview'} ${kind}`.trim(), `#/${page}${ending}`],
    );
  });
}

export class Tour {
  /** The responses of the API, and the messages of its streams. */
  readonly received: string[] = [];
  /** Those that were errors. */
  readonly errors: string[] = [];
  readonly #page: Page;
  readonly #pending = new Set<Request>();
  #requests = 0;

  constructor(page: Page) {
    this.#page = page;
    page.on('request', (request) => {
      // The script of a worker never reports its end, and a read that waits for news has none.
      if (request.resourceType() !== 'fetch' || request.postData()?.includes('"waitMs"')) return;
      this.#requests += 1;
      this.#pending.add(request);
    });
    page.on('requestfailed', (request) => this.#pending.delete(request));
    page.on('requestfinished', async (request) => {
      if (request.resourceType() !== 'fetch') return;
      try {
        const response = await request.response();
        this.#take(request.url(), await response.text(), response.ok());
      } catch {
        // The profile was closed meanwhile.
      }
      this.#pending.delete(request);
    });
    page.on('websocket', (socket) =>
      socket.on('framereceived', ({ payload }) =>
        this.#take(socket.url(), String(payload), !String(payload).startsWith('{"error"')),
      ),
    );
  }

  #take(url: string, body: string, isFine: boolean): void {
    (isFine ? this.received : this.errors).push(`${new URL(url).pathname} ${body}`);
  }

  /** Waits until the page has what it asked for, and has rendered it without asking for more. */
  async settled(): Promise<void> {
    await waitFor(`${this.#page.url()} to load`, async () => {
      const before = this.#pending.size === 0 ? this.#requests : null;
      const isLoaded = await this.#page.evaluate(async () => {
        // Effects run after the frame that follows a render.
        for (let frame = 0; frame < 3; frame++) await new Promise(requestAnimationFrame);
        const busy = '[role=status][aria-label=Loading], [aria-busy=true]';
        return document.querySelector('h1') !== null && document.querySelector(busy) === null;
      });
      return isLoaded && before === this.#requests;
    });
  }

  async open(address: string): Promise<void> {
    await this.#page.evaluate((hash) => location.assign(hash), address);
    await this.settled();
  }

  /** Opens each view and then those of its tabs that were not open yet. Yields their names. */
  async *through(views: readonly View[]): AsyncGenerator<string> {
    const seen = new Set<string>();
    for (const [name, address] of views) {
      await this.open(address);
      const tabs = await this.#page
        .locator('nav[aria-label=Sections] a:not([aria-current])')
        .evaluateAll((links) => links.map((link) => link.getAttribute('href')));
      yield name;
      for (const tab of tabs) {
        const title = `${name.split(' ')[0]}: ${/tab=(\w+)/.exec(tab)[1]}`;
        if (seen.has(title)) continue;
        seen.add(title);
        await this.open(tab);
        yield title;
      }
    }
  }
}
