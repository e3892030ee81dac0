/**
 * Docker's own command pins images through swarmd, which has the node's engine ask the registry.
 *
 * @needs docker
 */
import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { execCommand } from '../e2e/lib/processes.ts';
import { startApiNode } from '../support/api-node.ts';

const DIGEST = `sha256:${'ab'.repeat(32)}`;

test('docker service create and docker stack deploy run the image that a tag currently points to', async (t) => {
  const engine = createServer(({ url = '' }, response) => {
    const isKnown = /\/distribution\/.*\/json$/.test(url);
    const Descriptor = { mediaType: 'application/json', digest: DIGEST, size: 1 };
    const Platforms = [{ architecture: 'amd64', os: 'linux' }];
    response.writeHead(isKnown || url === '/_ping' ? 200 : 404, {
      'Api-Version': '1.41',
      'Content-Type': 'application/json',
    });
    response.end(JSON.stringify(isKnown ? { Descriptor, Platforms } : {}));
  });
  await new Promise<void>((resolve) => engine.listen(0, '127.0.0.1', resolve));
  const api = await startApiNode({ engineHost: `tcp://127.0.0.1:${(engine.address() as AddressInfo).port}` });
  const directory = mkdtempSync(join(tmpdir(), 'swarmd-digests-'));
  t.after(async () => {
    await api.close();
    engine.closeAllConnections();
    engine.close();
    rmSync(directory, { recursive: true });
  });
  const docker = async (input: string, ...args: readonly string[]): Promise<void> => {
    const env = { DOCKER_HOST: `unix://${api.socketPath}`, DOCKER_CONFIG: directory };
    const { code, stderr } = await execCommand(['docker', ...args], { env, input });
    assert.equal(code, 0, stderr);
  };
  await docker('', 'service', 'create', '-d', '--name', 'web', 'app:1');
  await docker('{version: "3.8", services: {web: {image: "app:2"}}}', 'stack', 'deploy', '-c', '-', 'shop');
  const { body } = await api.send('GET', '/services');
  type Service = { Spec: { TaskTemplate: { ContainerSpec: { Image: string } } } };
  const images = (body as Service[]).map(({ Spec }) => Spec.TaskTemplate.ContainerSpec.Image);
  assert.deepEqual(images.toSorted(), [`app:1@${DIGEST}`, `app:2@${DIGEST}`]);
});
