/** Whatever discovery lists is served as Kubernetes' published definitions say, in each state of its life. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { load } from 'js-yaml';
import { absentKinds } from '../../../src/kubernetes/server/boundary.ts';
import { textAt } from '../../../src/manager/controllers/kubernetes/views/fields.ts';
import { type KubernetesDocument, listAt } from '../../../src/model/kubernetes/document.ts';
import { storedKinds } from '../../../src/model/kubernetes/kinds.ts';
import { ApiCluster } from '../../support/fixtures/kubernetes-api.ts';
import { viewerOf } from '../../support/fixtures/kubernetes-reader.ts';
import { violations, violationsOf } from '../../support/fixtures/kubernetes-schemas.ts';

const META = 'io.k8s.apimachinery.pkg.apis.meta.v1';
/** Other projects define these groups. Only the metadata of the first is checked, and the second needs nodes. */
const [GATEWAYS, METRICS] = ['gateway.networking.k8s.io/v1', 'metrics.k8s.io/v1beta1'];
/** They do not answer in JSON. */
const STREAMS = ['attach', 'exec', 'log', 'portforward'];

const fixture = readFileSync(new URL('../../support/fixtures/every-kind.yml', import.meta.url), 'utf8');
const samples = (load(fixture) as { kind: string }[]).map((one) => ({
  apiVersion: storedKinds.get(one.kind)?.apiVersion,
  metadata: { name: one.kind.toLowerCase() },
  ...one,
}));

interface Listed {
  /** Such as `/apis/apps/v1`. */
  readonly prefix: string;
  readonly name: string;
  readonly kind: string;
  readonly namespaced: boolean;
  readonly verbs: readonly string[];
}

const pathOf = ({ prefix, namespaced, name }: Listed, namespace = 'shop'): string =>
  `${prefix}${namespaced ? `/namespaces/${namespace}` : ''}/${name}`;

class Survey extends ApiCluster {
  readonly listed: Listed[] = [];
  /** Those of which an object was checked. */
  readonly seen = new Set<Listed>();
  readonly faults = new Set<string>();

  check(body: KubernetesDocument): void {
    const isOpen = body.apiVersion === GATEWAYS || body.kind.replace(/List$/, '') in absentKinds;
    const metadata = `${META}.${'items' in body ? 'List' : 'Object'}Meta`;
    for (const fault of isOpen ? violationsOf(metadata, body.metadata) : violations(body))
      this.faults.add(fault);
  }

  /** Sends a request that must succeed, and checks the response. */
  async ask(method: string, url: string, sent?: object): Promise<KubernetesDocument> {
    const body = await this.send(method, url, sent);
    if (body.status === 'Failure') this.faults.add(`${method} ${url}: ${textAt(body, 'message')}`);
    this.check(body);
    return body;
  }

  async discover(): Promise<void> {
    const prefixes = listAt(await this.ask('GET', '/api'), 'versions').map((one) => `/api/${textAt(one)}`);
    for (const group of listAt(await this.ask('GET', '/apis'), 'groups'))
      for (const version of listAt(await this.ask('GET', `/apis/${textAt(group, 'name')}`), 'versions'))
        prefixes.push(`/apis/${textAt(version, 'groupVersion')}`);
    for (const prefix of prefixes)
      for (const one of listAt(await this.ask('GET', prefix), 'resources'))
        if (!prefix.endsWith(METRICS)) this.listed.push({ ...(one as Listed), prefix });
  }

  collectionOf({ kind }: { readonly kind: string }): string {
    return pathOf(this.listed.find((one) => one.kind === kind) ?? assert.fail(`${kind} is not served`));
  }

  async readAll(): Promise<void> {
    for (const resource of this.listed.filter(({ verbs }) => verbs.includes('list'))) {
      const all = `${resource.prefix}/${resource.name}`;
      const items = listAt(await this.ask('GET', all), 'items') as KubernetesDocument[];
      for (const item of items.slice(0, 1)) await this.#read(resource, item);
      if (items.length === 0 || !resource.verbs.includes('watch')) continue;
      await this.ask('GET', `${all}?limit=1`);
      const event = await this.send('GET', `${all}?watch=1`);
      assert.deepEqual(violationsOf(`${META}.WatchEvent`, event), []);
      this.check(event.object as KubernetesDocument);
      if (resource.kind !== 'Secret')
        for (const masked of await this.list(resource.kind, {}, viewerOf(null))) this.check(masked);
    }
  }

  async #read(resource: Listed, { metadata }: KubernetesDocument): Promise<void> {
    for (const one of this.listed) {
      const [plural, subresource = ''] = one.name.split('/');
      if (one.prefix !== resource.prefix || plural !== resource.name) continue;
      this.seen.add(one);
      if (STREAMS.includes(subresource)) continue;
      const url = `${pathOf(resource, metadata.namespace)}/${metadata.name}/${subresource}`;
      if (one.verbs.includes('get')) assert.equal((await this.ask('GET', url)).kind, one.kind);
      else this.check(await this.send('POST', `${url}?dryRun=All`, { metadata: { name: metadata.name } }));
    }
  }
}

test('every response has the required fields, the types and the choices of its definition', async () => {
  const cluster = new Survey();
  await cluster.discover();
  assert.deepEqual(
    violationsOf('io.k8s.apimachinery.pkg.version.Info', await cluster.send('GET', '/version')),
    [],
  );
  const each = async (method: string, body?: object): Promise<void> => {
    for (const one of samples.toReversed())
      await cluster.ask(method, `${cluster.collectionOf(one)}/${one.metadata.name}`, body);
  };
  const create = async (some: typeof samples): Promise<void> => {
    for (const one of some) {
      await cluster.ask('POST', `${cluster.collectionOf(one)}?dryRun=All`, one);
      await cluster.put(one);
    }
  };
  const update = { spec: { template: { spec: { containers: [{ name: 'main', image: 'crash' }] } } } };
  for (const step of [
    () => create(samples.slice(0, -1)),
    () => create(samples.slice(-1)),
    () => each('PATCH', { metadata: { annotations: { a: 'b' } } }),
    // The CronJob is due.
    async () => void (cluster.log.nowMs += 60_000),
    () => cluster.ask('PATCH', '/apis/apps/v1/namespaces/shop/deployments/deployment', update),
    async () => cluster.changeNodes((node) => ({ ...node, status: { ...node.status, state: 'down' } })),
    () => each('DELETE'),
  ]) {
    await step();
    await cluster.readAll();
    await cluster.keep();
    await cluster.run(1);
    await cluster.readAll();
  }
  for (const one of cluster.listed.filter(({ name }) => !name.includes('/'))) {
    // Most of these fail, each in its own way.
    for (const method of ['GET', 'PUT', 'DELETE'])
      cluster.check(await cluster.send(method, `${pathOf(one)}/missing`, {}));
    for (const method of ['POST', 'DELETE']) cluster.check(await cluster.send(method, pathOf(one), {}));
    if (one.verbs.join() !== 'create') continue;
    await cluster.ask('POST', pathOf(one), {
      spec: { resourceAttributes: { verb: 'get', resource: 'pods' } },
    });
    cluster.seen.add(one);
  }
  assert.deepEqual([...cluster.faults], []);
  const unseen = cluster.listed.filter((one) => !cluster.seen.has(one) && !(one.kind in absentKinds));
  assert.deepEqual(unseen, [], `every-kind.yml needs: ${unseen.map(({ kind }) => kind).join(', ')}`);
});

test('the check finds a missing field, a wrong type, a wrong choice and an unknown field', () => {
  const pod = { kind: 'Pod', spec: { hostname: 1 }, status: { phase: 'Gone', podIp: '' } };
  assert.equal(violations(pod).length, 4);
});
