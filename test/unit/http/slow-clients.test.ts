/** Clients that stop reading, or end their side early: they cost a bounded amount, and nobody else waits for them. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { createConnection } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterEach, describe, it } from 'node:test';
import type { ClusterEvent, ServiceLogBatch } from '../../../src/model/api.ts';
import { type ApiNode, startApiNode } from '../../support/api-node.ts';
import { aService, aTask } from '../../support/fixtures/builders.ts';
import { waitFor } from '../../support/wait.ts';

let node: ApiNode;
afterEach(() => node.close());

/** An answer of which nothing is read yet. */
async function open(path: string): Promise<IncomingMessage> {
  const [answer] = (await once(get({ socketPath: node.socketPath, path, agent: false }), 'response')) as [
    IncomingMessage,
  ];
  assert.equal(answer.statusCode, 200);
  return answer;
}

/** An event of half a megabyte. */
function anEvent(name: string): ClusterEvent {
  const attributes = { text: 'x'.repeat(500_000) };
  return { kind: 'config', action: 'create', id: name, name, attributes, atMs: 0 };
}

describe('slow clients', () => {
  it('a long list waits for its reader, others do not, and it comes whole', async () => {
    node = await startApiNode();
    const tasks = Array.from({ length: 5_000 }, (_, i) => aTask(`t${i}`, 's', 'running'));
    node.log.apply([{ kind: 'create', table: 'service', object: aService('s') }]);
    // More at once are more than the log takes.
    for (let from = 0; from < tasks.length; from += 500) {
      const some = tasks.slice(from, from + 500);
      const made = node.log.apply(some.map((object) => ({ kind: 'create', table: 'task', object })));
      assert.equal(made.kind, 'applied');
    }
    const stalled = await open('/tasks');
    assert.equal((await node.send('GET', '/services')).status, 200);
    // What changes meanwhile is not in a list that was begun before.
    await node.send('DELETE', '/services/s');
    assert.equal((JSON.parse(await text(stalled)) as unknown[]).length, tasks.length);
  });

  it('output is read no further than a slow reader takes it', async () => {
    node = await startApiNode();
    node.log.apply([{ kind: 'create', table: 'service', object: aService('s') }]);
    let taken = 0;
    const line = 'x'.repeat(10_000);
    const batch: ServiceLogBatch = {
      kind: 'lines',
      ...{ taskId: 't', serviceId: 's', serviceName: 's', slot: 1 },
      ...{ nodeId: 'n', hostname: 'vm', position: '' },
      get records() {
        taken += 1;
        return [{ stream: 'stdout' as const, atMs: 0, line }];
      },
    };
    const batches = 2_000;
    for (let i = 0; i < batches; i++) node.logBatches.push(batch);
    const stalled = await open('/services/s/logs?stdout=1&follow=1');
    for (let i = 0; i < 20; i++) assert.equal((await node.send('GET', '/services')).status, 200);
    assert.ok(taken < batches / 2, `${taken} of ${batches} were read for nobody`);
    assert.ok((await text(stalled)).length >= batches * line.length);
    assert.equal(taken, batches);
  });

  it('event subscribers that do not read are disconnected; the others get everything', async () => {
    node = await startApiNode();
    const stalled = await open('/events');
    const reading = await open('/events');
    let heard = '';
    reading.on('data', (chunk: Buffer) => (heard += chunk.toString()));
    const broken = once(stalled.socket, 'close');
    // The readers get each event completely before the next is published.
    for (let i = 0; i < 16; i++) {
      node.events.publish([anEvent(`c${i}`)]);
      await waitFor('the event', () => heard.includes(`"name":"c${i}"`) && heard.endsWith('\n'), {
        everyMs: 1,
      });
      heard = '';
    }
    stalled.on('error', () => {});
    stalled.resume();
    await broken;
    assert.equal(stalled.complete, false);
    reading.destroy();
  });

  it('a client that ends its side of a stream has the stream ended', async () => {
    node = await startApiNode();
    const client = createConnection(node.socketPath);
    client.write('GET /events HTTP/1.1\r\nHost: d\r\n\r\n');
    await once(client, 'data');
    client.end();
    client.resume();
    await once(client, 'close');
    assert.equal((await node.send('GET', '/services')).status, 200);
  });
});
