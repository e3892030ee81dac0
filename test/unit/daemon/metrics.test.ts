/** Serving metrics: the listen address, the scrape cache, and finding the process that owns a port. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type Server } from 'node:net';
import { afterEach, describe, it } from 'node:test';
import { ManualClock } from '../../support/fakes/manual-clock.ts';
import type { SwarmdError } from '../../../src/base/errors.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { MetricsListener } from '../../../src/daemon/listeners/metrics-listener.ts';
import { listeningSockets } from '../../../src/system/port-owner.ts';
import { SCRAPE_TTL_MS, ScrapeCache } from '../../../src/http/metrics/scrape-cache.ts';
import { freePort } from '../../support/free-port.ts';
import { readMetrics } from '../../support/metrics-text.ts';
import { waitFor } from '../../support/wait.ts';

describe('the metrics address', () => {
  const clock = new ManualClock();
  const ends: (() => unknown)[] = [];
  afterEach(async () => {
    for (const end of ends.splice(0).reverse()) await end();
  });

  async function occupied(port: number): Promise<Server> {
    const server = createServer().listen(port, '127.0.0.1');
    await once(server, 'listening');
    return server;
  }

  function listener(host: string, port: number, isKnown: boolean): MetricsListener {
    const read = (): Promise<Buffer> => Promise.resolve(Buffer.from('text'));
    const made = new MetricsListener({ address: { host, port, isKnown }, read, clock, log: silentLogger });
    ends.push(() => made.stop());
    return made;
  }

  it('a new one that is in use fails, naming its owner', async () => {
    const port = await freePort();
    const other = await occupied(port);
    ends.push(() => other.close());
    await assert.rejects(listener('127.0.0.1', port, false).start(), (error: SwarmdError) => {
      assert.equal(error.code, 'PORT_IN_USE');
      assert.ok(error.message.includes(`(process ${process.pid}) listens there`), error.message);
      return true;
    });
  });

  it('an address of another machine fails', async () => {
    const start = listener('192.0.2.7', await freePort(), false).start();
    await assert.rejects(start, { code: 'INVALID_ARGUMENT', message: /does not belong to this machine/ });
  });

  it('one that worked before does not prevent a start, and is served once it is free', async () => {
    const port = await freePort();
    const other = await occupied(port);
    await listener('127.0.0.1', port, true).start();
    other.close();
    await once(other, 'close');
    const answer = await waitFor('the metrics', async () => {
      clock.advance(10_000);
      return await fetch(`http://127.0.0.1:${port}/metrics`);
    });
    assert.equal(await answer.text(), 'text');
  });

  it('listeners are distinguished from connections in /proc/net/tcp', () => {
    const table = `  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0100007F:246B 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 111 1
   1: 0100007F:246B 0100007F:AAAA 01 00000000:00000000 00:00000000 00000000     0        0 222 1
   2: 00000000000000000000000000000000:246B 00000000000000000000000000000000:0000 0A 00000000:00000000 00:00000000 00000000 0 0 333 1
   3: 0100007F:246C 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 444 1`;
    assert.deepEqual(listeningSockets(table, 9323), ['socket:[111]', 'socket:[333]']);
  });
});

describe('the scrape cache', () => {
  it('shares one result among concurrent scrapes', async () => {
    const clock = new ManualClock();
    let made = 0;
    const waiting = Promise.withResolvers<void>();
    const scrapes = new ScrapeCache(clock, async () => {
      made++;
      await waiting.promise;
      return { swarm_node_manager: 0 };
    });
    const first = scrapes.read();
    // However long the first scrape takes, no second one starts.
    clock.advance(10 * SCRAPE_TTL_MS);
    const second = scrapes.read();
    waiting.resolve();
    assert.equal(await first, await second);
    assert.equal(await scrapes.read(), await first);
    assert.equal(made, 1);
    clock.advance(SCRAPE_TTL_MS);
    const values = readMetrics((await scrapes.read()).toString());
    assert.equal(made, 2);
    assert.equal(values.get('swarm_node_manager'), 0);
    assert.ok((values.get('process_resident_memory_bytes') ?? 0) > 1e6);
    assert.ok((values.get('process_open_fds') ?? 0) > 3);
  });

  it('retries after a failed scrape', async () => {
    const clock = new ManualClock();
    let fails = true;
    const scrapes = new ScrapeCache(clock, async () => {
      if (fails) throw new Error('no');
      return {};
    });
    await assert.rejects(scrapes.read(), /no/);
    fails = false;
    clock.advance(SCRAPE_TTL_MS);
    assert.ok((await scrapes.read()).length > 0);
  });
});
