/** Clients that do not know a setting must not remove it. The stack sets every field of a service. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { checkService } from '../../../src/http/docker/convert/service-checks.ts';
import { serviceSpecFromDocker, serviceSpecToDocker } from '../../../src/http/docker/convert/service-spec.ts';
import type { ServiceSpec } from '../../../src/model/spec.ts';
import { ManagedCli } from '../../support/fixtures/managed-cli.ts';
import { load } from '../../support/fixtures/stack-files.ts';

const SAME_NAMES = `
services:
  web:
    image: app:1
    secrets:
      - { source: one, target: KEY, x-directory: /one }
      - { source: two, target: KEY, x-directory: /two }
      - { source: one, x-variable: KEY }
      - { source: two, target: KEY }
secrets: { one: { content: a }, two: { content: b } }
`;
const everyKey = readFileSync(new URL('../../support/fixtures/every-key.yml', import.meta.url), 'utf8');

/** Every value, with its path. */
function pathsOf(value: unknown, path = ''): string[] {
  if (typeof value !== 'object' || value === null) return [`${path}=${String(value)}`];
  return Object.entries(value).flatMap(([key, member]) => pathsOf(member, `${path}.${key}`));
}

/** Changes every part of the spec, since a part that is sent back as it was read is kept whole. */
function updatedByDocker(stored: ServiceSpec): ServiceSpec {
  const sent = JSON.parse(JSON.stringify(serviceSpecToDocker(stored, true)));
  const { TaskTemplate: task, EndpointSpec: endpoint } = sent;
  task.ContainerSpec.Env = [...(task.ContainerSpec.Env ?? []), 'ADDED=1'];
  task.RestartPolicy.Window = 60e9;
  task.Placement.Constraints = [...(task.Placement.Constraints ?? []), 'node.id!=none'];
  endpoint.Ports = [...(endpoint.Ports ?? []), { TargetPort: 9, PublishMode: 'host' }];
  return serviceSpecFromDocker(sent, stored);
}

for (const [title, text] of Object.entries({ 'every key': everyKey, 'files of one name': SAME_NAMES })) {
  for (const stored of load(text).services) {
    test(`an update through Docker's API keeps the settings of ${stored.name} (${title})`, () => {
      const updated = updatedByDocker(stored);
      const kept = new Set(pathsOf(updated));
      const lost = pathsOf(stored).filter(
        (path) => !kept.has(path) && !/windowMs=|isolation=default/.test(path),
      );
      assert.deepEqual(lost, []);
      checkService(updated, false);
    });
  }
}

test("a node update through Docker's API keeps the taints and a forced drain, until that ends", async (t) => {
  const cli = await ManagedCli.start(t);
  const { nodeId, log } = cli.node;
  const node = () => log.store.get('node', nodeId) ?? assert.fail();
  await cli.run('node', 'update', '--taint-add', 'gpu', '--availability', 'drain', '--force', nodeId);
  const update = async (Availability: string): Promise<unknown> => {
    const body = JSON.stringify({ Role: 'manager', Availability, Labels: { a: 'b' } });
    const path = `/v1.44/nodes/${nodeId}/update?version=${node().meta.version}`;
    assert.equal((await cli.node.send('POST', path, body)).status, 200);
    return [node().spec.taints?.length, node().spec.forceDrain];
  };
  assert.deepEqual(await update('drain'), [1, true]);
  assert.deepEqual(await update('active'), [1, undefined]);
  assert.deepEqual(await update('drain'), [1, undefined]);
});

test('a spec without a network policy keeps the stored one', async (t) => {
  const cli = await ManagedCli.start(t);
  await cli.run('network', 'create', 'n');
  await cli.run(
    ...'service create -d --no-resolve-image --name db --network n --allow-from web app'.split(' '),
  );
  cli.node.plan();
  const service = () => cli.node.log.store.byName('service', 'db') ?? assert.fail();
  const { networkPolicy = assert.fail(), ...spec } = service().spec;
  const params = { ref: 'db', version: service().meta.version, spec: { ...spec, labels: { a: 'b' } } };
  await cli.cliEnv().connect('').call('service.update', params, { signal: t.signal });
  assert.deepEqual(service().spec.networkPolicy, networkPolicy);
  const body = JSON.stringify({
    Name: 'db',
    TaskTemplate: { ContainerSpec: { Image: 'app:2' }, Networks: [{ Target: 'n' }] },
  });
  await cli.node.send('POST', `/v1.44/services/db/update?version=${service().meta.version}`, body);
  assert.deepEqual(
    [service().spec.task.container.image, service().spec.networkPolicy],
    ['app:2', networkPolicy],
  );
});
