/** Every way from a stack to a node or a neighbour, through swarmd's API and Docker's. The specs are only stored. */
import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import { LEVEL_0_3, LEVEL_0_4 } from '../../../../src/base/feature-level.ts';
import { serviceSpecToDocker } from '../../../../src/http/docker/convert/service-spec.ts';
import { type Caller, LOCAL_ADMIN } from '../../../../src/model/access/caller.ts';
import { grantKinds } from '../../../../src/model/access/grant.ts';
import type { ServiceSpec } from '../../../../src/model/spec.ts';
import { type ApiNode, type HttpAnswer, startApiNode } from '../../../support/api-node.ts';
import {
  aSpec,
  DEPLOYER,
  labelsOf,
  networkWaysOut,
  OPERATOR,
  serviceWaysOut,
  suggestedGrants,
  usualSettings,
} from '../../../support/fixtures/ways-out.ts';
import { COPY_LABEL } from '../../../../src/model/stack/file-copies.ts';

const HIDDEN = /(?:secret|config) not found: (?:blog_x|common)$|^network (?:blog_x|common) not found$/;

let node: ApiNode;

function send(caller: Caller, path: string, body: object): Promise<HttpAnswer> {
  node.caller = caller;
  return node.send('POST', path, JSON.stringify(body));
}

const call = (caller: Caller, method: string, params: object): Promise<HttpAnswer> =>
  send(caller, `/swarmd/v1/${method}`, params);

async function succeeds(request: Promise<HttpAnswer>): Promise<void> {
  const { status, body } = await request;
  assert.ok(status < 300, `${status} ${JSON.stringify(body)}`);
}

/** Returns the message. Docker's routes look references up first, and do not find what the caller may not see. */
async function isRefused(request: () => Promise<HttpAnswer>): Promise<string> {
  const stored = (): unknown[] =>
    (['service', 'network', 'stack', 'chunk'] as const).map((table) => node.log.store.all(table));
  const earlier = stored();
  const { status, body } = await request();
  assert.deepEqual(stored(), earlier);
  const { message, error } = body as { message?: string; error?: { message: string } };
  const text = message ?? error?.message ?? '';
  assert.ok(status === 403 || HIDDEN.test(text), `${status} ${text}`);
  return text;
}

/** Deletes what a case has stored. */
function reset(): void {
  const { store } = node.log;
  const rows = (['service', 'network', 'grant'] as const).flatMap((table) =>
    store
      .all(table)
      .filter(({ meta }) => meta.version > preparedAt)
      .map(({ id }) => ({ kind: 'delete', table, id, expect: null }) as const),
  );
  node.log.apply(rows);
}

let preparedAt = 0;

before(async () => {
  node = await startApiNode();
  const [cluster] = node.log.store.all('cluster');
  const [manager] = node.log.store.all('node');
  assert.ok(cluster !== undefined && manager !== undefined);
  const described = {
    ...manager,
    rpcAddress: '127.0.0.1:12377',
    description: { ...manager.description, featureLevel: LEVEL_0_3 },
  };
  node.log.apply([
    { kind: 'update', table: 'node', object: described, expect: manager.meta.version },
    { kind: 'raise-level', level: LEVEL_0_3 },
  ]);
  for (const stack of ['blog', 'shop', '']) {
    const annotations = { name: stack === '' ? 'common' : `${stack}_x`, labels: labelsOf(stack) };
    await succeeds(call(LOCAL_ADMIN, 'network.create', { spec: annotations }));
    for (const kind of ['secret', 'config'])
      await succeeds(call(LOCAL_ADMIN, `${kind}.create`, { spec: { ...annotations, data: 'eA==' } }));
  }
  await succeeds(call(LOCAL_ADMIN, 'network.create', { spec: { name: 'host', driver: 'host' } }));
  for (const [stack, name] of [
    ['blog', 'blog_db'],
    ['shop_eu', 'shop_eu_db'],
  ] as const)
    await succeeds(call(LOCAL_ADMIN, 'service.create', { spec: aSpec({ name, labels: labelsOf(stack) }) }));
  preparedAt = node.log.store.index;
});
after(() => node.close());

const version = (): number => node.log.store.byName('service', 'shop_web')?.meta.version ?? 0;

/** Docker's clients send the ids of secrets and configs. */
function toDocker(spec: ServiceSpec): object {
  const { container } = spec.task;
  const withIds = <T extends { name: string }>(kind: 'secret' | 'config', files: readonly T[]): T[] =>
    files.map((one) => ({ ...one, id: node.log.store.byName(kind, one.name)?.id }));
  const files = {
    secrets: withIds('secret', container.secrets),
    configs: withIds('config', container.configs),
  };
  return serviceSpecToDocker({ ...spec, task: { ...spec.task, container: { ...container, ...files } } });
}

type Request = (caller: Caller, spec: ServiceSpec) => Promise<HttpAnswer>;
const serviceRequests: Readonly<Record<string, Request>> = {
  'service.create': (caller, spec) => call(caller, 'service.create', { spec }),
  'service.deploy': (caller, spec) =>
    call(caller, 'service.deploy', { services: [{ spec, specVersion: null }], remove: [] }),
  'service.forecast': (caller, spec) => call(caller, 'service.forecast', { spec }),
  'service.update': (caller, spec) =>
    call(caller, 'service.update', { ref: 'shop_web', version: version(), spec }),
  'docker create': (caller, spec) => send(caller, '/v1.47/services/create', toDocker(spec)),
  'docker update': (caller, spec) =>
    send(caller, `/v1.47/services/shop_web/update?version=${version()}`, toDocker(spec)),
};

/** Refused without its grants, and allowed with exactly those that the refusal suggests, or for an admin. */
async function tryWayOut(
  request: (caller: Caller) => Promise<HttpAnswer>,
  grants: readonly string[],
  isHost: boolean,
  prepare: () => Promise<void>,
): Promise<void> {
  const fresh = async (): Promise<void> => {
    reset();
    await prepare();
  };
  await fresh();
  const message = await isRefused(() => request(DEPLOYER));
  if (!HIDDEN.test(message)) assert.deepEqual(suggestedGrants(message), grants, message);
  if (isHost) await isRefused(() => request(OPERATOR));
  await succeeds(request(isHost ? LOCAL_ADMIN : OPERATOR));
  if (grants.length === 0) return;
  await fresh();
  await succeeds(call(LOCAL_ADMIN, 'grant.add', { stack: 'blog', allows: grants }));
  await isRefused(() => request(DEPLOYER));
  await succeeds(call(LOCAL_ADMIN, 'grant.add', { stack: 'sh*', allows: grants }));
  await succeeds(request(DEPLOYER));
}

describe('a service', () => {
  for (const { title, spec, grants, isHost, isNative } of serviceWaysOut) {
    test(title, async () => {
      for (const [name, request] of Object.entries(serviceRequests)) {
        const isUpdate = name.endsWith('update');
        if ((isNative && name.startsWith('docker')) || (isUpdate && spec.name !== 'shop_web')) continue;
        const prepare = (): Promise<void> =>
          isUpdate ? succeeds(call(DEPLOYER, 'service.create', { spec: aSpec() })) : Promise.resolve();
        await tryWayOut((caller) => request(caller, spec), grants, isHost, prepare).catch(
          (error: unknown) => {
            throw new Error(`through ${name}`, { cause: error });
          },
        );
      }
    });
  }

  for (const [title, spec] of Object.entries(usualSettings)) {
    test(`needs no grant for ${title}`, async () => {
      for (const name of ['service.create', 'docker create']) {
        reset();
        await succeeds((serviceRequests[name] as Request)(DEPLOYER, spec));
      }
    });
  }
});

describe('a network', () => {
  for (const { title, spec, docker, grants, isHost } of networkWaysOut) {
    test(title, async () => {
      const none = (): Promise<void> => Promise.resolve();
      const own = { name: 'shop_net', labels: labelsOf('shop'), ...spec };
      await tryWayOut((caller) => call(caller, 'network.create', { spec: own }), grants, isHost, none);
      const body = { Name: own.name, Labels: own.labels, Driver: 'overlay', Scope: 'swarm', ...docker };
      await tryWayOut((caller) => send(caller, '/v1.47/networks/create', body), grants, isHost, none);
    });
  }
});

test('the tables try every kind of grant', () => {
  const tried = [...serviceWaysOut, ...networkWaysOut].flatMap(({ grants }) =>
    grants.map((text) => text.split('=')[0]),
  );
  // A subscription needs this one, and no spec: ../frameworks/access.test.ts tries it.
  // Nodes act on `reach`, which no spec needs: reach-grants.test.ts tries it.
  // builds.test.ts tries those of builds.
  const others = ['framework-role', 'reach', 'build', 'base-image', 'follow'];
  assert.deepEqual(new Set([...tried, ...others]), new Set(Object.keys(grantKinds)));
});

test("a copy of a bind opens neither the host's files nor another stack's secret", async () => {
  reset();
  node.log.apply([{ kind: 'raise-level', level: LEVEL_0_4 }]);
  const labels = { ...labelsOf('shop'), [COPY_LABEL]: '/srv/key' };
  await succeeds(call(LOCAL_ADMIN, 'secret.create', { spec: { name: 'shop_key', labels, data: 'eA==' } }));
  const home = { nodeId: 'gone', hostname: '', engineId: '' };
  const copying = (name: string): ServiceSpec =>
    aSpec(
      {},
      { placement: { copies: [{ source: '/srv/key', target: '/x', home, parts: [{ id: '', name }] }] } },
    );
  for (const [spec, grant] of [
    [aSpec({}, {}, { secrets: [{ name: 'shop_key', file: { name: 'x' } }] }), 'bind=/srv/key:ro'],
    [copying('shop_key'), 'bind=/srv/key:ro'],
    [copying('blog_x'), 'secret=blog_x'],
  ] as const)
    assert.deepEqual(suggestedGrants(await isRefused(() => call(DEPLOYER, 'service.create', { spec }))), [
      grant,
    ]);
  const stored = node.log.store.byName('secret', 'shop_key')?.meta.version;
  await isRefused(() =>
    call(DEPLOYER, 'secret.update', { ref: 'shop_key', version: stored, labels: labelsOf('shop') }),
  );
});
