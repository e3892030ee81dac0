/** Long lists are serialized by hand and in chunks; the result must be the expected JSON. */
import assert from 'node:assert/strict';
import { buffer } from 'node:stream/consumers';
import { Readable } from 'node:stream';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { jsonList, jsonStream } from '../../../../src/http/docker/json-list.ts';
import { networkTexts, taskText } from '../../../../src/http/docker/convert/task-json.ts';
import { timestamp } from '../../../../src/http/docker/convert/values.ts';
import type { NetworkId, NodeId } from '../../../../src/model/ids.ts';
import { aNetwork, aTask } from '../../../support/fixtures/builders.ts';

const text = fc.string({
  unit: fc.constantFrom('a', '"', '\\', '\n', '\u0000', '\u2028', '\ud800', 'é', '🐳'),
});

describe('Docker API: long lists', () => {
  it('times are those of Date', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: -1e13, max: 1e14 }), (ms) => {
        assert.equal(timestamp(ms), new Date(ms).toISOString());
      }),
    );
    assert.equal(timestamp(1_800_000_000_000.7), new Date(1_800_000_000_000.7).toISOString());
    assert.throws(() => timestamp(Number.NaN), RangeError);
  });

  it('a task has all its fields, whatever its messages contain', async () => {
    await fc.assert(
      fc.property(text, text, (message, error) => {
        const task = aTask('t1', 's1', 'failed', {
          slot: 3,
          nodeId: 'n1' as NodeId,
          meta: { version: 7, createdAt: 0, updatedAt: 1 },
          status: {
            state: 'failed',
            at: 2,
            message,
            error,
            container: { containerId: 'c1', pid: 5, exitCode: 1 },
            ports: [{ protocol: 'tcp', targetPort: 80, hostPort: 32_000 }],
          },
          networks: [{ networkId: 'net1' as NetworkId, address: '10.0.1.2/24', aliases: [] }],
          endpointPorts: [
            { name: '', protocol: 'tcp', targetPort: 80, publishedPort: 0, publishMode: 'host' },
          ],
          genericResources: { gpu: 2 },
          jobIteration: 4,
        });
        const { Spec: spec, ...facts } = JSON.parse(taskText(task, networkTexts([aNetwork('net1')]))) as {
          Spec: { Runtime: string };
          NetworksAttachments: { Network: { ID: string; Spec: { Name: string } } }[];
        };
        assert.equal(spec.Runtime, 'container');
        const { NetworksAttachments: attachments, ...rest } = facts;
        assert.equal(attachments[0]?.Network.Spec.Name, 'net1');
        assert.deepEqual(rest, {
          ID: 't1',
          Version: { Index: 7 },
          CreatedAt: '1970-01-01T00:00:00.000Z',
          UpdatedAt: '1970-01-01T00:00:00.001Z',
          Labels: {},
          ServiceID: 's1',
          Slot: 3,
          NodeID: 'n1',
          Status: {
            Timestamp: '1970-01-01T00:00:00.002Z',
            State: 'failed',
            Message: message,
            ...(error === '' ? {} : { Err: error }),
            ContainerStatus: { ContainerID: 'c1', PID: 5, ExitCode: 1 },
            PortStatus: {
              Ports: [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: 32_000, PublishMode: 'host' }],
            },
          },
          DesiredState: 'running',
          GenericResources: [{ DiscreteResourceSpec: { Kind: 'gpu', Value: 2 } }],
          JobIteration: { Index: 4 },
        });
      }),
    );
  });

  it('are complete in one chunk or many, and are serialized lazily', async () => {
    assert.deepEqual(jsonList([]), Buffer.from('[]\n'));
    assert.deepEqual(jsonList(['{"a":1}', { b: '🐳' }]), Buffer.from('[{"a":1},{"b":"🐳"}]\n'));
    let made = 0;
    const items = Array.from({ length: 5_000 }, (_, id) => ({ id, text: 'é'.repeat(100) }));
    const list = jsonList(items.values().map((item) => (made++, item)));
    assert.ok(list instanceof Readable);
    list.read(0);
    await new Promise((resolve) => setImmediate(resolve));
    assert.ok(made < items.length / 2, `${made} were made for nobody`);
    assert.deepEqual(JSON.parse((await buffer(list)).toString()), items);
  });

  it('that arrive in batches reject if the first batch fails, and abort the stream if a later one does', async () => {
    async function* failingAt(at: number): AsyncGenerator<readonly object[]> {
      for (let i = 0; i < 5; i++) {
        if (i === at) throw new Error('no more');
        yield i === 1 ? [] : [{ i }, {}];
      }
    }
    const whole = await buffer(await jsonStream(failingAt(5)));
    assert.deepEqual(JSON.parse(whole.toString()), [{ i: 0 }, {}, { i: 2 }, {}, { i: 3 }, {}, { i: 4 }, {}]);
    await assert.rejects(jsonStream(failingAt(0)), /no more/);
    const broken = await jsonStream(failingAt(3));
    await assert.rejects(buffer(broken), /no more/);
  });
});
