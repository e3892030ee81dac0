/** Responses conform to Docker's API descriptions wherever Docker's own responses do. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { type ApiNode, startApiNode } from '../support/api-node.ts';
import { readData } from '../support/shared-data.ts';
import { Swagger } from '../support/docker/swagger.ts';

const descriptions = [
  { file: 'v1.41-moby-v20.10.24.yaml', baseline: 'baseline-d20-v1.41.txt', version: '/v1.41' },
  { file: 'v1.50-moby-v28.2.2.yaml', baseline: 'baseline-d28-v1.50.txt', version: '/v1.50' },
];

/** A cluster with one object of each kind. */
async function populate(node: ApiNode): Promise<Record<string, string>> {
  const make = async (kind: string, body: object): Promise<string> => {
    const answer = await node.send('POST', `/${kind}/create`, JSON.stringify(body));
    assert.equal(answer.status, 201, JSON.stringify(answer.body));
    const { ID, Id } = answer.body as { ID?: string; Id?: string };
    return ID ?? Id ?? '';
  };
  const networks = await make('networks', { Name: 'n1', Driver: 'overlay', Labels: { a: 'b' } });
  const secrets = await make('secrets', { Name: 's1', Data: 'eA==', Labels: { a: 'b' } });
  const configs = await make('configs', { Name: 'c1', Data: 'eA==' });
  const template = { ContainerSpec: { Image: 'web:1', Env: ['A=b'] }, Networks: [{ Target: 'n1' }] };
  const ports = { Ports: [{ TargetPort: 80, PublishedPort: 8080 }] };
  const services = await make('services', { Name: 'web', TaskTemplate: template, EndpointSpec: ports });
  const job = { ContainerSpec: { Image: 'job:1' } };
  await make('services', { Name: 'job', TaskTemplate: job, Mode: { ReplicatedJob: {} } });
  node.plan();
  const [task] = node.log.store.all('task');
  return { networks, secrets, configs, services, nodes: node.nodeId, tasks: task?.id ?? '' };
}

describe('Docker API: responses against the API description', () => {
  for (const { file, baseline, version } of descriptions) {
    const [yaml, known] = [readData(`swagger/${file}`), readData(`swagger/${baseline}`)];
    const skip = yaml === null || known === null;
    it(`${file}: responses deviate only where Docker's own do`, { skip }, async () => {
      assert.ok(!skip);
      const swagger = new Swagger(yaml);
      const node = await startApiNode();
      const found: string[] = [];
      const look = async (path: string, described: string, status = 200): Promise<void> => {
        const answer = await node.send('GET', version + path);
        assert.equal(answer.status, status, `${path}: ${JSON.stringify(answer.body)}`);
        found.push(...swagger.violations('GET', described, status, answer.body));
      };
      try {
        const ids = await populate(node);
        for (const path of ['/swarm', '/info', '/version']) await look(path, path);
        for (const [kind, id] of Object.entries(ids)) {
          await look(`/${kind}`, `/${kind}`);
          await look(`/${kind}/${id}`, `/${kind}/{id}`);
          await look(`/${kind}/nosuch`, `/${kind}/{id}`, 404);
        }
      } finally {
        await node.close();
      }
      const meant = new Set(known.split('\n').map((line) => line.replace(/^\d+\t/, '')));
      assert.deepEqual(
        found.filter((line) => !meant.has(line)),
        [],
      );
    });
  }
});
