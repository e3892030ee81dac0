/** Pages in Chromium, each in the profile of another person. Times are taken inside the page. */
import { once } from 'node:events';
import { connect, createServer, type AddressInfo } from 'node:net';
import type { Browser } from 'playwright-core';
import { startChromium, Visitor } from '../../test/e2e/lib/browser.ts';
import { Host } from '../../test/e2e/lib/hosts.ts';
import { waitFor } from '../../test/support/wait.ts';
import { type Bed, DASHBOARD_PORT, forever, PROBE, serviceName } from './cluster.ts';

interface View {
  readonly address: string;
  /** A selector that matches once the page has its data. */
  readonly drawn: string;
}

const CHART = '.chart canvas';
export const OVERVIEW: View = { address: '#/', drawn: CHART };
export const PROBED_LIST: View = { address: `#/services?services.filter=${PROBE}`, drawn: 'tbody tr' };

/** Records when an element first matches each selector, and when each image of the probe shows: after the frame. */
const RECORDER = `{
  const seen = (globalThis.seen = {});
  const note = (key) => {
    if (key in seen) return;
    seen[key] = null;
    requestAnimationFrame(() => setTimeout(() => (seen[key] = Date.now())));
  };
  new MutationObserver(() => {
    if (document.querySelector('.findings') !== null) note('overview');
    if (document.querySelector('${CHART}') !== null) note('charts');
    const image = /^${PROBE}:(\\d+)/.exec(document.querySelector('tbody code')?.textContent ?? '');
    if (image !== null) note(image[1]);
  }).observe(document, { subtree: true, childList: true, characterData: true });
}`;

/** Playwright's own waits would add its large script to the work of the page. */
async function until({ page }: Visitor, condition: string): Promise<void> {
  await waitFor(condition, () => page.evaluate<boolean>(condition), { timeoutMs: 120_000, everyMs: 100 });
}

function seenBy({ page }: Visitor): Promise<Readonly<Record<string, number>>> {
  return page.evaluate('seen');
}

export interface FirstLoad {
  readonly overviewMs: number;
  readonly chartsMs: number;
  /** All that the manager sent, with TLS and headers. */
  readonly bytes: number;
}

export class Pages {
  readonly #browser: Browser;
  readonly #tokens: readonly string[];
  /** The calls and streams that the pages have begun, by method. */
  readonly calls = new Map<string, number>();

  private constructor(browser: Browser, tokens: readonly string[]) {
    this.#browser = browser;
    this.#tokens = tokens;
  }

  static async start({ cluster, api }: Bed, people: number): Promise<Pages> {
    const tokens: string[] = [];
    for (let n = 0; n < people; n++) {
      const terms = { name: `person${n}`, role: 'operator' } as const;
      tokens.push((await api.call('identity.create', terms, forever)).token);
    }
    const { directory } = cluster.place;
    const here = new Host({ name: 'client', address: '127.0.0.1', index: 0, directory }, []);
    return new Pages(await startChromium(here), tokens);
  }

  stop(): Promise<void> {
    return this.#browser.close();
  }

  /** Opens a view in a new profile, which is signed in and has an empty cache. */
  async open({ address, drawn }: View, person = 0, port = DASHBOARD_PORT): Promise<Visitor> {
    const origin = `https://127.0.0.1:${port}`;
    const visitor = await Visitor.open(this.#browser, origin, { viewport: { width: 1_440, height: 1_080 } });
    const { page } = visitor;
    await page.addInitScript(`localStorage.token = ${JSON.stringify(this.#tokens[person])}; ${RECORDER}`);
    const count = (url: string): void => {
      const [, method] = url.split('/swarmd/v1/');
      if (method !== undefined) this.calls.set(method, (this.calls.get(method) ?? 0) + 1);
    };
    page.on('request', (request) => count(request.url()));
    page.on('websocket', (socket) => count(socket.url()));
    await visitor.visit(address);
    await until(visitor, `document.querySelector('${drawn}') !== null`);
    return visitor;
  }

  /** One page for each person. The first is {@link PROBED_LIST}; the services are among those that change. */
  async openMix({ api }: Bed): Promise<Visitor[]> {
    const visitors: Visitor[] = [];
    for (const person of this.#tokens.keys()) {
      const { id } = await api.call('service.inspect', { ref: serviceName(person) }, forever);
      const views: readonly View[] = [
        person === 0 ? PROBED_LIST : { address: '#/services', drawn: 'tbody tr' },
        OVERVIEW,
        { address: '#/nodes', drawn: '.map-tile' },
        { address: `#/service/${id}`, drawn: 'tbody tr' },
        { address: '#/tasks', drawn: 'tbody tr' },
        OVERVIEW,
        { address: '#/services', drawn: 'tbody tr' },
        { address: '#/nodes', drawn: '.map-tile' },
        { address: `#/service/${id}?tab=charts`, drawn: CHART },
        OVERVIEW,
      ];
      visitors.push(await this.open(views[person % views.length] as View, person));
    }
    return visitors;
  }

  /** Loads the overview through a relay that counts the bytes. */
  async firstLoad(): Promise<FirstLoad> {
    let bytes = 0;
    await using relay = createServer({ noDelay: true }, (client) => {
      const manager = connect({ host: '127.0.0.1', port: DASHBOARD_PORT, noDelay: true });
      manager.on('data', (data) => (bytes += data.length));
      for (const socket of [client, manager])
        socket.on('error', () => {}).on('close', () => (socket === client ? manager : client).end());
      client.pipe(manager).pipe(client);
    }).listen(0, '127.0.0.1');
    await once(relay, 'listening');
    const visitor = await this.open(OVERVIEW, 0, (relay.address() as AddressInfo).port);
    await visitor.page.waitForLoadState('networkidle');
    const startMs: number = await visitor.page.evaluate('performance.timeOrigin');
    const { overview = NaN, charts = NaN } = await seenBy(visitor);
    await visitor.close();
    return { overviewMs: overview - startMs, chartsMs: charts - startMs, bytes };
  }
}

/** How long after its acknowledgement each image of the probe, or a later one, showed in {@link PROBED_LIST}. */
export async function delaysIn(
  visitor: Visitor,
  acknowledged: ReadonlyMap<number, number>,
): Promise<number[]> {
  const last = Math.max(...acknowledged.keys());
  await until(visitor, `seen[${last}] > 0`);
  const seen = Object.entries(await seenBy(visitor));
  return Array.from(acknowledged, ([number, atMs]) => {
    const times = seen.filter(([key]) => Number(key) >= number).map(([, seenMs]) => seenMs);
    return Math.min(...times) - atMs;
  });
}
