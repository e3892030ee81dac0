/** What a client sets through Docker's API, it reads back, also where it equals a default. */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { withEcho } from '../../../../src/http/docker/convert/echo.ts';
import type { SwarmCalls } from '../../../../src/http/docker/request.ts';
import { serviceSpecToDocker } from '../../../../src/http/docker/convert/service-spec.ts';
import type { InfoView } from '../../../../src/model/api.ts';
import type { Service } from '../../../../src/model/objects.ts';
import { type ApiNode, startApiNode } from '../../../support/api-node.ts';
import { aServiceSpec } from '../../../support/fixtures/builders.ts';

interface Read {
  readonly Version: { readonly Index: number };
  readonly Spec: Readonly<Record<string, unknown>>;
}

let api: ApiNode;
before(async () => {
  api = await startApiNode();
});
after(() => api.close());

async function post(path: string, body: object): Promise<void> {
  const answer = await api.send('POST', path, JSON.stringify(body));
  assert.ok(answer.status < 300, JSON.stringify(answer.body));
  api.plan();
}

const get = async (path: string): Promise<Read> => (await api.send('GET', path)).body as Read;

async function update(path: string, spec: object): Promise<void> {
  await post(`${path}/update?version=${(await get(path)).Version.Index}`, spec);
}

function stored(name: string): Service {
  const service = api.log.store.byName('service', name);
  assert.ok(service !== undefined);
  return service;
}

const defaults = {
  UpdateConfig: { Parallelism: 1, Delay: 0, FailureAction: 'pause', Order: 'stop-first' },
  RollbackConfig: { Parallelism: 1 },
  TaskTemplate: {
    ContainerSpec: {
      Image: 'app',
      TTY: false,
      User: '',
      Env: [],
      Mounts: [
        { Type: 'tmpfs', Target: '/t' },
        { Type: 'volume', Target: '/v', ReadOnly: false, VolumeOptions: { NoCopy: false } },
      ],
    },
    RestartPolicy: { Condition: 'any', Window: 0 },
    Resources: { Limits: { NanoCPUs: 0 } },
    Placement: { MaxReplicas: 0 },
  },
};
const plain = {
  TaskTemplate: {
    ContainerSpec: {
      Image: 'app',
      Mounts: [
        { Type: 'tmpfs', Target: '/t' },
        { Type: 'volume', Target: '/v' },
      ],
    },
  },
};

test('a service returns the defaults that were set, in lists too, and no others', async () => {
  await post('/services/create', { Name: 'set', ...defaults });
  await post('/services/create', { Name: 'unset', ...plain });
  assert.partialDeepStrictEqual((await get('/services/set')).Spec, defaults);
  assert.partialDeepStrictEqual(await get('/services'), [{ Spec: defaults }]);
  assert.doesNotMatch(
    JSON.stringify((await get('/services/unset')).Spec),
    /UpdateConfig|RollbackConfig|Window|TTY/,
  );
  assert.deepEqual(stored('set').spec.task, stored('unset').spec.task);
});

test('setting defaults on a service that was stored without them keeps its tasks and its spec version', async () => {
  await post('/services/create', { Name: 'older', ...plain });
  const { id, specVersion } = stored('older');
  const tasks = (): unknown =>
    [...api.log.store.tasksOfService(id)].map((task) => [task.id, task.desiredState]);
  const former = tasks();
  await update('/services/older', { Name: 'older', ...defaults });
  assert.partialDeepStrictEqual((await get('/services/older')).Spec, defaults);
  await update('/services/older', (await get('/services/older')).Spec);
  assert.deepEqual([tasks(), stored('older').specVersion], [former, specVersion]);
});

test("an echo never hides what was changed through swarmd's own API, and a damaged one is ignored", () => {
  const spec = aServiceSpec('web');
  const task = { ...spec.task, restart: { ...spec.task.restart, windowMs: 2 } };
  const dockerEcho = JSON.stringify({ TaskTemplate: { RestartPolicy: { Window: 0 } } });
  assert.equal(serviceSpecToDocker({ ...spec, task, dockerEcho }).TaskTemplate?.RestartPolicy?.Window, 2e6);
  for (const damaged of ['{', '7', 'null'])
    assert.deepEqual(serviceSpecToDocker({ ...spec, dockerEcho: damaged }), serviceSpecToDocker(spec));
});

test('a forged echo adds no setting that a client would send back, and nothing that it cannot decode', async () => {
  const spec = aServiceSpec('web');
  const containers = [
    { Mounts: [{ Type: 'bind', Source: '/marker', Target: '/mnt' }] },
    { CapabilityAdd: ['ALL'] },
    // Go matches names in any case, and takes the last.
    { image: '' },
    { TTY: '' },
  ];
  const echoes = [
    ...containers.map((ContainerSpec) => JSON.stringify({ TaskTemplate: { ContainerSpec } })),
    `${'{"a":'.repeat(50_000)}0${'}'.repeat(50_000)}`,
  ];
  for (const dockerEcho of echoes)
    assert.deepEqual(serviceSpecToDocker({ ...spec, dockerEcho }), serviceSpecToDocker(spec));

  const network = { name: 'forged', dockerEcho: '{"IPAMOptions":7}' };
  await post('/swarmd/v1/network.create', { spec: network });
  assert.partialDeepStrictEqual(await get('/networks/forged'), { IPAM: { Options: null } });

  const { Version, Spec } = await get('/nodes/vm');
  const node = { role: 'manager', availability: 'active', dockerEcho: '{"Role":"","role":"worker"}' };
  await post('/swarmd/v1/node.update', { ref: 'vm', version: Version.Index, spec: node });
  assert.deepEqual((await get('/nodes/vm')).Spec, Spec);
});

test('no echo is written while a manager of 0.1.0 may lead', async () => {
  const info = { role: 'manager', featureLevel: { supported: 2, cluster: 1 } } as InfoView;
  const swarm: SwarmCalls = { info: async () => info, call: () => assert.fail('not called') };
  const spec = aServiceSpec('web');
  assert.deepEqual(await withEcho(spec, { UpdateConfig: {} }, swarm, new AbortController().signal), spec);
});

test('a network returns its encryption option as it was written', async () => {
  for (const [encrypted, isOn] of [
    ['', true],
    ['true', true],
    ['false', false],
  ] as const) {
    const Name = `net${encrypted}`;
    await post('/networks/create', { Name, Driver: 'overlay', Options: { encrypted } });
    assert.partialDeepStrictEqual(await get(`/networks/${Name}`), { Options: { encrypted } });
    assert.equal(api.log.store.byName('network', Name)?.spec.encrypted, isOn);
  }
});

test('a network returns its address management', async () => {
  const Config = [
    { Subnet: '10.9.0.0/24', Gateway: '10.9.0.5' },
    { Subnet: 'fd00:5::/64', Gateway: 'fd00:5::1' },
  ];
  const network = {
    Name: 'dual',
    Driver: 'overlay',
    EnableIPv6: true,
    IPAM: { Options: { a: 'b' }, Config },
  };
  await post('/networks/create', network);
  assert.partialDeepStrictEqual(await get('/networks/dual'), network);
});

test('a node returns its name', async () => {
  const spec = { Name: 'first', Labels: {}, Role: 'manager', Availability: 'active' };
  await update('/nodes/vm', spec);
  assert.deepEqual((await get('/nodes/vm')).Spec, spec);
});

test('the swarm returns ForceRotate, and the same value again rotates nothing', async () => {
  const roots = (): string => {
    const [cluster] = api.log.store.all('cluster');
    return JSON.stringify([cluster?.rootCertificatePem, cluster?.rootRotation]);
  };
  const spec = { CAConfig: { ForceRotate: 1 } };
  const first = roots();
  await update('/swarm', spec);
  const second = roots();
  assert.notEqual(second, first);
  assert.partialDeepStrictEqual((await get('/swarm')).Spec, spec);
  await update('/swarm', spec);
  assert.equal(roots(), second);
});
