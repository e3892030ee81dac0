/**
 * Fuzzes both APIs with requests generated from their descriptions: each gets a response, and none is an internal
 * error.
 *
 * `FUZZ_REQUESTS=10000 node test/run.ts compliance described-requests` sets the count for each; `FUZZ_SEED` sets the
 * seed.
 */
import assert from 'node:assert/strict';
import { afterEach, describe, it } from 'node:test';
import { openApi } from '../../src/http/openapi.ts';
import { type ApiNode, type HttpAnswer, startApiNode } from '../support/api-node.ts';
import {
  type Description,
  DescribedRequests,
  type Vocabulary,
} from '../support/docker/described-requests.ts';
import { readData } from '../support/shared-data.ts';
import { readSwagger } from '../support/docker/swagger.ts';

const REQUESTS = Number(process.env['FUZZ_REQUESTS'] ?? 400);
const SEED = Number(process.env['FUZZ_SEED'] ?? 1);
/** Far longer than any response takes: a request that exceeds it hangs. */
const HANGS_MS = 60_000;

let node: ApiNode;
afterEach(() => node.close());

/** Docker itself answers these with 500. */
const meant500 =
  /out of sequence|expected one operator|^Invalid \S+ filter|unrecognized rollback|unsupported registryAuthFrom/;

function isDefectOfDocker({ status, body }: HttpAnswer): boolean {
  const message = (body as { readonly message?: string } | null)?.message ?? '';
  return status >= 500 && status !== 501 && status !== 503 && !meant500.test(message);
}

/** The cluster's routes, except endless streams and those that make the node leave. */
function isClusters(method: string, path: string): boolean {
  return (
    /^\/(?:swarm|nodes|services|tasks|secrets|configs|networks|info|version|_ping)(?:\/|$)/.test(path) &&
    !/^\/(?:swarm\/leave|networks\/(?:prune|\{id\}\/))/.test(path) &&
    method !== 'HEAD'
  );
}

const tables = ['service', 'task', 'network', 'secret', 'config', 'node'] as const;

/** Ensures that an object of each kind exists. @returns the names that requests may use. */
async function prepare(): Promise<(path: string) => Vocabulary> {
  const web = { Name: 'web', TaskTemplate: { ContainerSpec: { Image: 'web:1' } } };
  await node.send('POST', '/services/create', JSON.stringify(web));
  await node.send('POST', '/networks/create', JSON.stringify({ Name: 'web', Driver: 'overlay' }));
  for (const kind of ['secret', 'config'])
    await node.send('POST', `/${kind}s/create`, JSON.stringify({ Name: 'web', Data: 'eA==' }));
  const filters = ['{"name":["web"]}', '{"id":{"a":true}}', '{"label":["a=b"]}'];
  return (path) => {
    const table = tables.find((one) => path.includes(`/${one}`));
    const objects = table === undefined ? [] : [...node.log.store.all(table)].slice(-5);
    const names = path.startsWith('/swarm/') ? ['default'] : ['web', 'a'];
    const { version } = node.log.store.all('cluster')[Symbol.iterator]().next().value?.meta ?? { version: 0 };
    return {
      words: [...names, 'vm', ...objects.map(({ id }) => id)],
      likely: {
        ...{ ref: [], filters, stdout: [true], Name: names, name: names, once: [null] },
        version: objects.length === 0 ? [version] : objects.map(({ meta }) => meta.version),
        ...{ Data: ['eA=='], data: ['eA=='], Image: ['web:1'], image: ['web:1'] },
        ...{ TaskTemplate: [], ContainerSpec: [], Runtime: ['container'] },
        ...{ spec: [], task: [], container: [], runtime: ['docker'] },
        ...{ Role: ['worker', 'manager'], Availability: ['active', 'drain'] },
      },
    };
  };
}

/** Sends them one after the other. */
async function sendAll(
  description: Description,
  isWanted: (method: string, path: string) => boolean,
  isDefect: (answer: HttpAnswer) => boolean,
): Promise<void> {
  node = await startApiNode();
  const requests = new DescribedRequests(description, SEED, isWanted);
  const statuses = new Map<number, number>();
  for (let at = 0; at < REQUESTS; at++) {
    // The requests delete much of it over time.
    if (at % 50 === 0) requests.vocabularyOf = await prepare();
    const { method, path, body } = requests.next();
    const what = `request ${at} of seed ${SEED}: ${method} ${path} ${body ?? ''}`;
    const { promise: hangs, reject } = Promise.withResolvers<never>();
    const timer = setTimeout(() => reject(new Error(`no answer to ${what}`)), HANGS_MS);
    const answer = await Promise.race([node.send(method, path, body), hangs]).finally(() =>
      clearTimeout(timer),
    );
    assert.ok(!isDefect(answer), `${answer.status} ${JSON.stringify(answer.body)} to ${what}`);
    statuses.set(answer.status, (statuses.get(answer.status) ?? 0) + 1);
  }
  // Requests that all fail validation would prove nothing.
  const done = [...statuses].reduce((sum, [status, count]) => (status < 300 ? sum + count : sum), 0);
  assert.ok(done > REQUESTS / 20, JSON.stringify([...statuses]));
}

describe('random well-formed requests', () => {
  it("to swarmd's own API", async () => {
    const never = new Set(
      ['node.leave', 'cluster.watch', 'framework.subscribe', 'service.logs', 'task.channel'].map(
        (name) => `/swarmd/v1/${name}`,
      ),
    );
    await sendAll(
      openApi('1') as unknown as Description,
      (_method, path) => !never.has(path),
      ({ status }) => status >= 500 && status !== 503,
    );
  });

  for (const file of ['v1.41-moby-v20.10.24.yaml', 'v1.50-moby-v28.2.2.yaml']) {
    const yaml = readData(`swagger/${file}`);
    it(`to Docker's, by ${file}`, { skip: yaml === null }, async () => {
      await sendAll(readSwagger(yaml ?? '') as Description, isClusters, isDefectOfDocker);
    });
  }
});
