/** The history of a stack: adoption, drift, rollbacks and removal. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { STACK_LABEL } from '../../../../../src/model/objects.ts';
import { REVISIONS_MAX } from '../../../../../src/model/stack/limits.ts';
import { changed, StackCluster, target } from '../../../../support/fixtures/stack-cluster.ts';

const stack = 'shop';
const shop = (site: string, more = ''): string => `
services:
  web: {image: web, configs: [site], secrets: [pw]}
  ${more}
configs: {site: {content: ${site}}}
secrets: {pw: {environment: PW}}`;
const version = (name: string, more = '') => ({
  ...target(shop(name, more), { PW: `pw-${name}` }),
  prune: true,
});

/** Each service with its image and the content of its files. */
function running({ store }: StackCluster): string[] {
  return store
    .all('service')
    .filter(({ pendingDelete }) => !pendingDelete)
    .map(
      ({
        spec: {
          name,
          task: { container },
        },
      }) => {
        const files = [
          ...container.configs.map(({ id }) => store.get('config', id)),
          ...container.secrets.map(({ id }) => store.get('secret', id)),
        ];
        return [name, container.image, ...files.map((file) => atob(file?.spec.data ?? ''))].join(' ');
      },
    )
    .sort();
}

/** Creates the objects one by one, as `docker stack deploy` and 0.1.0 do. */
async function deployedByCalls(): Promise<StackCluster> {
  const cluster = new StackCluster();
  const { definition } = version('a');
  assert.ok(definition !== null);
  for (const spec of definition.networks) await cluster.call('network.create', { spec });
  for (const spec of definition.secrets) await cluster.call('secret.create', { spec });
  for (const spec of definition.configs) await cluster.call('config.create', { spec });
  for (const spec of definition.services)
    await cluster.call('service.create', { spec: { ...spec, dockerEcho: '{}' } });
  return cluster;
}

describe('adoption', () => {
  it('records what runs before the first deployment, which can then be rolled back', async () => {
    const cluster = await deployedByCalls();
    assert.equal((await cluster.call('stack.inspect', { stack })).revision, 0);
    await cluster.apply(version('b'));
    assert.deepEqual(await cluster.history(), ['1 adopted', '2 deploy']);
    await cluster.rollBack(1);
    assert.deepEqual(running(cluster), ['shop_web web a pw-a']);
  });

  it('makes one revision of an unchanged stack, and touches no service', async () => {
    const cluster = await deployedByCalls();
    const web = cluster.service('shop_web');
    for (const _ of [1, 2]) assert.deepEqual(changed(await cluster.apply(version('a'))), []);
    assert.deepEqual(await cluster.history(), ['1 adopted']);
    assert.equal(cluster.service('shop_web'), web);
  });

  it('continues the numbers of a package of 0.1.0, and keeps its configs', async () => {
    const cluster = await deployedByCalls();
    const labels = {
      [STACK_LABEL]: stack,
      'swarmd.package': 'p',
      'swarmd.package.version': '1.0',
      'swarmd.package.revision': '4',
    };
    const data = btoa(JSON.stringify({ format: 1, file: 'p.yml', text: 'x', values: { a: 'b' } }));
    await cluster.call('config.create', { spec: { name: 'shop.revision.4', labels, data } });
    await cluster.apply(version('b'));
    assert.deepEqual(await cluster.history(), ['4 adopted', '5 deploy']);
    const { definition } = await cluster.call('stack.revision', { stack, revision: 4 });
    assert.deepEqual(definition.package, {
      name: 'p',
      version: '1.0',
      file: 'p.yml',
      text: 'x',
      values: { a: 'b' },
    });
    assert.ok(cluster.store.byName('config', 'shop.revision.4') !== undefined);
    assert.deepEqual((await cluster.call('stack.inspect', { stack })).drifted, []);
  });

  it('records drift before a deployment overwrites it', async () => {
    const cluster = new StackCluster();
    await cluster.apply(version('a', 'db: {image: db}'));
    await cluster.update('shop_web', (spec) => ({ ...spec, task: { ...spec.task, forceUpdate: 1 } }));
    assert.deepEqual((await cluster.call('stack.inspect', { stack })).drifted, []);
    await cluster.update('shop_web', (spec) => ({
      ...spec,
      task: { ...spec.task, container: { ...spec.task.container, image: 'hotfix' } },
    }));
    await cluster.call('service.remove', { ref: 'shop_db' });
    assert.deepEqual((await cluster.call('stack.inspect', { stack })).drifted, ['shop_db', 'shop_web']);
    await cluster.apply(version('b'));
    assert.deepEqual(await cluster.history(), ['1 deploy', '2 adopted', '3 deploy']);
    await cluster.rollBack(2);
    assert.deepEqual(running(cluster), ['shop_web hotfix a pw-a']);
  });
});

describe('a rollback', () => {
  it('returns pruned services with their credentials, and removed secrets, configs and networks', async () => {
    const cluster = new StackCluster();
    const auth = btoa('{"username":"u","password":"p"}');
    const first = target(`${shop('a', 'db: {image: db, networks: [back]}')}\nnetworks: {back: {}}`, {
      PW: 'pw-a',
    });
    await cluster.apply(first, { registryAuth: { shop_db: auth } });
    for (const name of ['b', 'c', 'd']) {
      await cluster.apply(version(name));
      await cluster.run(1);
    }
    await cluster.call('network.remove', { ref: 'shop_back' });
    await cluster.call('secret.remove', { ref: 'shop_pw.v2' });
    assert.equal(cluster.store.byName('config', 'shop_site'), undefined);
    await cluster.rollBack(1);
    assert.deepEqual(running(cluster), ['shop_db db', 'shop_web web a pw-a']);
    assert.deepEqual(cluster.store.get('credential', cluster.service('shop_db').id)?.auths, {
      'docker.io': auth,
    });
    await cluster.rollBack(2);
    assert.deepEqual(running(cluster), ['shop_web web b pw-b']);
    const read = await Promise.all([
      cluster.call('stack.revision', { stack, revision: 1 }),
      cluster.call('stack.history', { stack }),
      cluster.call('stack.list', {}),
    ]);
    assert.doesNotMatch(JSON.stringify(read), new RegExp(`${btoa('pw-a')}|${auth}`));
  });

  it('replaces a service that was recreated in another mode', async () => {
    const cluster = new StackCluster();
    await cluster.apply(version('a', 'db: {image: db}'));
    await cluster.apply(version('a'));
    await cluster.apply(version('a', 'db: {image: db, deploy: {mode: global}}'));
    assert.deepEqual(changed(await cluster.rollBack(1)), ['remove shop_db', 'create shop_db']);
    assert.equal(cluster.service('shop_db').spec.mode.kind, 'replicated');
  });

  it('changes nothing if an external secret or the revision is gone', async () => {
    const cluster = new StackCluster();
    await cluster.call('secret.create', { spec: { name: 'tls', labels: {}, data: 'eA==' } });
    await cluster.apply(
      target('services: {web: {image: a, secrets: [tls]}}\nsecrets: {tls: {external: true}}'),
    );
    await cluster.apply(target('services: {web: {image: b}}'));
    await cluster.call('secret.remove', { ref: 'tls' });
    const before = cluster.store.digest();
    await assert.rejects(cluster.rollBack(1), {
      code: 'FAILED_PRECONDITION',
      message: /compose\.yml:2: secrets\.tls: secret not found: tls/,
    });
    await assert.rejects(cluster.rollBack(9), { code: 'NOT_FOUND', message: /these are kept: 1, 2/ });
    assert.equal(cluster.store.digest(), before);
  });

  it('restores any kept revision after any history, and nothing else is stored', async () => {
    const step = fc.oneof(
      fc.tuple(fc.constantFrom('a', 'b', 'c', 'd', 'e'), fc.constantFrom('', 'db: {image: db}')),
      fc.nat(),
    );
    const property = fc.property(
      fc.array(step, { minLength: 1, maxLength: 30, size: 'max' }),
      async (steps) => {
        const cluster = new StackCluster();
        const { store } = cluster;
        const states = new Map<number, string[]>();
        for (const one of steps) {
          const kept = store
            .all('revision')
            .map(({ number }) => number)
            .sort((a, b) => a - b);
          if (typeof one !== 'number')
            states.set((await cluster.apply(version(...one))).revision, running(cluster));
          else if (kept.length > 0) {
            const revision = kept[one % kept.length] ?? 0;
            const result = await cluster.apply({ stack, definition: null, revision, prune: true });
            assert.deepEqual(running(cluster), states.get(revision));
            states.set(result.revision, running(cluster));
          }
        }
        assert.equal(store.count('revision'), Math.min(states.size, REVISIONS_MAX));
        const ids = new Set(
          store
            .all('revision')
            .flatMap((one) => [...one.services, ...one.networks, ...one.secrets, ...one.configs]),
        );
        const isLive = (id: string): boolean =>
          (store.get('secret', id) ?? store.get('config', id)) !== undefined;
        assert.deepEqual(
          store
            .all('part')
            .map(({ id }) => id)
            .sort(),
          [...ids].filter((id) => !isLive(id)).sort(),
        );
      },
    );
    await fc.assert(property, { numRuns: 25 });
  });
});

it('revisions share unchanged specs, and hold no copy of a payload in use', async () => {
  const cluster = new StackCluster();
  for (const tag of [1, 2, 3]) await cluster.apply(version('a', `db: {image: "db:${tag}"}`));
  const names = cluster.store.all('part').map(({ spec }) => spec.name);
  assert.deepEqual(names.sort(), ['shop_db', 'shop_db', 'shop_db', 'shop_default', 'shop_web']);
});

describe('removal', () => {
  it('takes one entry, and keeps what another stack uses', async () => {
    const cluster = new StackCluster();
    await cluster.apply(version('a', 'db: {image: db}'));
    await cluster.apply(
      target(
        'services: {x: {image: x, configs: [c]}}\nconfigs: {c: {external: true, name: shop_site}}',
        {},
        'other',
      ),
    );
    await cluster.run(1);
    const start = cluster.store.index;
    const result = await cluster.call('stack.remove', { stack });
    assert.equal(cluster.store.index, start + 1);
    assert.deepEqual(
      changed(result).sort(),
      ['db', 'default', 'pw', 'web'].map((name) => `remove shop_${name}`),
    );
    assert.deepEqual(result.warnings, ['config shop_site is in use by service other_x, and was kept']);
    assert.deepEqual(
      cluster.store
        .all('part')
        .map(({ spec }) => spec.name)
        .sort(),
      ['other_default', 'other_x'],
    );
    await assert.rejects(cluster.call('stack.remove', { stack: 'othr' }), {
      code: 'NOT_FOUND',
      message: /Did you mean "other"/,
    });
  });

  it('object by object ends the stack, and the leader forgets its secrets', async () => {
    const cluster = new StackCluster();
    await cluster.elect();
    await cluster.apply(version('a'));
    await cluster.run(1);
    await cluster.call('service.remove', { ref: 'shop_web' });
    await cluster.call('secret.remove', { ref: 'shop_pw' });
    await cluster.call('config.remove', { ref: 'shop_site' });
    await cluster.call('network.remove', { ref: 'shop_default' });
    assert.deepEqual(await cluster.call('stack.list', {}), []);
    await cluster.run(1);
    assert.deepEqual(
      (['stack', 'revision', 'part'] as const).map((table) => cluster.store.count(table)),
      [0, 0, 0],
    );
  });
});

it('a deployment renews the registry credentials of a service that it keeps, and adds no revision', async () => {
  const cluster = new StackCluster();
  const same = target('services: {web: {image: web}}');
  const auth = btoa('{"username":"u","password":"new"}');
  await cluster.apply(same, { registryAuth: { shop_web: btoa('{"username":"u","password":"old"}') } });
  const service = cluster.service('shop_web');
  const renew = () => cluster.apply(same, { registryAuth: { shop_web: auth }, once: 'key-of-this-renewal' });
  assert.deepEqual([(await renew()).revision, (await renew()).revision], [1, 1]);
  assert.deepEqual(cluster.store.get('credential', service.id)?.auths, { 'docker.io': auth });
  assert.deepEqual([cluster.service('shop_web'), await cluster.history()], [service, ['1 deploy']]);
});
