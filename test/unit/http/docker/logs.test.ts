import assert from 'node:assert/strict';
import { afterEach, it } from 'node:test';
import type { ServiceLogBatch } from '../../../../src/model/api.ts';
import { type ApiNode, startApiNode } from '../../../support/api-node.ts';
import { aService } from '../../../support/fixtures/builders.ts';

let node: ApiNode | null = null;
afterEach(() => node?.close());

const notice = (taskId: string, message: string): ServiceLogBatch => ({
  kind: 'notice',
  taskId,
  nodeId: 'n1',
  hostname: 'h1',
  message,
});

/** The frames of a stream, as stream number and text; each shorter than 128 bytes, for the body was read as UTF-8. */
function framesOf(body: string): (readonly [number, string])[] {
  const bytes = Buffer.from(body);
  const frames: (readonly [number, string])[] = [];
  for (let at = 0; at < bytes.length;) {
    const end = at + 8 + bytes.readUInt32BE(at + 4);
    frames.push([bytes[at] ?? 0, bytes.toString('utf8', at + 8, end)]);
    at = end;
  }
  return frames;
}

it('logs: a notice about unreadable logs names its task if the docker CLI needs that to continue', async () => {
  node = await startApiNode();
  node.log.apply([{ kind: 'create', table: 'service', object: aService('s1') }]);
  node.logBatches.push(notice('', 'node h1 cannot be read'), notice('t1', 'gone'));
  const read = async (query: string) =>
    framesOf((await node?.send('GET', `/services/s1/logs?stdout=1&${query}`))?.body as string);
  const details = 'com.docker.swarm.node.id=n1,com.docker.swarm.service.id=s1,com.docker.swarm.task.id=t1';
  assert.deepEqual(await read('details=1'), [
    [2, `${details} gone\n`],
    [3, 'warning: incomplete log stream: node h1 cannot be read'],
  ]);
  const [[, stamped] = [0, '']] = await read('details=1&timestamps=1');
  assert.match(stamped, new RegExp(`^\\d{4}-\\S+Z ${details} gone\\n$`));
  assert.deepEqual(await read(''), [
    [2, 'node h1 cannot be read\n'],
    [2, 'gone\n'],
  ]);
});

it('logs: the docker CLI can inspect a removed task once it was sent its kept lines, and sees no gap', async () => {
  node = await startApiNode();
  node.log.apply([{ kind: 'create', table: 'service', object: aService('s1') }]);
  const origin = {
    taskId: 'old',
    serviceId: 'former',
    serviceName: 's1',
    slot: 2,
    nodeId: 'n1',
    hostname: 'h1',
  };
  node.logBatches.push(
    {
      kind: 'lines',
      ...origin,
      isRemoved: true,
      position: '',
      records: [{ stream: 'stdout', atMs: 1, line: 'kept' }],
    },
    { kind: 'notice', taskId: '', nodeId: '', hostname: '', message: 'complete', gap: { completeFromMs: 1 } },
  );
  assert.equal((await node.send('GET', '/tasks/old')).status, 404);
  const { body } = await node.send('GET', '/services/s1/logs?stdout=1&details=1&since=1');
  assert.deepEqual(framesOf(body as string), [
    [1, 'com.docker.swarm.node.id=n1,com.docker.swarm.service.id=s1,com.docker.swarm.task.id=old kept\n'],
  ]);
  assert.partialDeepStrictEqual((await node.send('GET', '/tasks/old')).body, { ID: 'old', Slot: 2 });
});
