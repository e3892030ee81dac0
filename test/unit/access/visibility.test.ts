/** What viewers and scoped callers see and name, against the real methods over a state in memory. */
import assert from 'node:assert/strict';
import { afterEach, beforeEach, describe, it } from 'node:test';
import { connectApi } from '../../../src/http/client.ts';
import { LOCAL_ADMIN } from '../../../src/model/access/caller.ts';
import { MASK, maskServiceSpec, maskTaskSpec } from '../../../src/model/access/masks.ts';
import { isPermitted } from '../../../src/model/access/permissions.ts';
import type { NetworkId } from '../../../src/model/ids.ts';
import { STACK_LABEL } from '../../../src/model/objects.ts';
import type { ServiceSpec } from '../../../src/model/spec.ts';
import { sendSample } from '../../support/access/requests.ts';
import { isRead, samples } from '../../support/access/samples.ts';
import {
  aCaller,
  assertUnmarked,
  authorities,
  base64,
  type Call,
  type CallerName,
  callerNames,
  forbiddenMarks,
  markedService,
  markedStack,
  NEIGHBOUR,
  neighbourIds,
  OWN,
  plantMarks,
  VALUE_MARK,
} from '../../support/access/scene.ts';
import { type ApiNode, startApiNode } from '../../support/api-node.ts';
import { aNetwork, aServiceSpec, aTaskSpec } from '../../support/fixtures/builders.ts';

let node: ApiNode;

function as(name: CallerName): Call {
  return async (method, params) => {
    node.caller = name === 'admin' ? LOCAL_ADMIN : aCaller(name);
    const api = connectApi(node.socketPath);
    return await api.call(method, params, { signal: AbortSignal.timeout(30_000) }).finally(() => api.close());
  };
}
const [admin, deployer, viewer] = [as('admin'), as('deployer'), as('viewer')];
const META = { version: 0, createdAt: 0, updatedAt: 0 };

function aMember(stack: string, name: string, over: Partial<ServiceSpec> = {}): ServiceSpec {
  return aServiceSpec(`${stack}_${name}`, { labels: { [STACK_LABEL]: stack }, ...over });
}

const onNetwork = (name: string): Partial<ServiceSpec> => ({
  task: aTaskSpec({ networks: [{ target: name as NetworkId, aliases: [] }] }),
});

beforeEach(async () => {
  node = await startApiNode();
  // The state of the tests' clock is in the future, and `/events` ends at the real time.
  node.log.nowMs = Date.now() - 60_000;
  await plantMarks(admin);
  node.plan();
});
afterEach(() => node.close());

describe('reads', () => {
  it('return no mark that the caller may not see, through either API', async () => {
    const stored = node.log.store.get('node', node.nodeId) ?? assert.fail();
    const networkId = (await admin('network.inspect', { ref: `${NEIGHBOUR}_net` })).id;
    const object = {
      ...stored,
      attachments: [{ networkId, address: '10.0.9.1/24' }],
      containers: [{ networkId, address: '10.0.9.2/24', container: 'c', names: [NEIGHBOUR] }],
      description: {
        ...stored.description,
        volumes: { engineId: 'e', local: [`${NEIGHBOUR}_data`], other: [] },
        warnings: [`port 80/tcp of service ${NEIGHBOUR}_web is in use`],
      },
    };
    node.log.apply([{ kind: 'update', table: 'node', object, expect: stored.meta.version }]);
    const ids = await neighbourIds(admin);
    const [task] = await admin('task.list', { service: `${OWN}_web`, node: null, stack: null });
    const reads = samples({
      stack: OWN,
      nodeId: node.nodeId,
      taskId: task?.id ?? '',
      serviceId: task?.serviceId ?? '',
      sinceMs: 0,
    }).filter(isRead);
    const all = new Map<CallerName, string>();
    for (const name of callerNames) {
      node.caller = aCaller(name);
      for (const sample of reads.filter(({ operation }) => isPermitted(authorities[name], operation))) {
        const { text } = await sendSample({ socketPath: node.socketPath }, sample);
        assertUnmarked(text, forbiddenMarks(authorities[name], ids), `${sample.path} as ${name}`);
        all.set(name, (all.get(name) ?? '') + text);
      }
    }
    // The same reads do return the marks to those who may see them.
    for (const mark of [NEIGHBOUR, VALUE_MARK, base64(VALUE_MARK), ...ids])
      assert.ok(all.get('operator')?.includes(mark), mark);
    assert.ok(all.get('deployer')?.includes(`${VALUE_MARK}-${OWN}`));
    assert.ok(all.get('viewer')?.includes(NEIGHBOUR));
    assert.match(all.get('scoped-viewer') ?? '', /"Type":"service","Action":"create"/);
  });

  it('keep the names of the variables for a viewer', async () => {
    const { spec, previousSpec } = await viewer('service.inspect', { ref: `${OWN}_web` });
    for (const container of [
      spec.task.container,
      spec.task.sidecars?.[0]?.container,
      previousSpec?.task.container,
    ])
      assert.deepEqual(container?.env, [`PASSWORD=${MASK}`]);
  });

  it('mask the arguments and headers of hooks', () => {
    const { task } = markedService(OWN);
    const hooks = {
      postStart: { kind: 'exec', command: ['login', 'sesame'] },
      preStop: { kind: 'http', port: 80, headers: { Token: 'sesame' } },
    } as const;
    assert.deepEqual(maskTaskSpec({ ...task, container: { ...task.container, hooks } }).container.hooks, {
      postStart: { kind: 'exec', command: ['login', MASK] },
      preStop: { kind: 'http', port: 80, headers: { Token: MASK } },
    });
  });

  it('mask the credentials in the URL of an artifact, and leave a variable that is unset', () => {
    const artifacts = [{ source: 'https://me:pw@example.com/a.tgz?token=t' }, { source: '/opt/a' }];
    const { container } = maskTaskSpec(
      aTaskSpec({ container: { ...aTaskSpec().container, env: ['A', 'B=x\ny=z'], artifacts } }),
    );
    assert.deepEqual(container.env, ['A', `B=${MASK}`]);
    assert.deepEqual(container.artifacts, [
      { source: `https://${MASK}@example.com/a.tgz?${MASK}` },
      { source: '/opt/a' },
    ]);
  });

  it('show the networks that a stack uses or was granted, without their settings', async () => {
    const names = async (): Promise<string[]> =>
      (await deployer('network.list', { stack: null })).map(({ spec }) => spec.name).sort();
    await admin('network.create', {
      spec: { ...aNetwork('').spec, name: 'proxy', labels: { owner: 'ops' } },
    });
    assert.deepEqual(await names(), ['ingress', `${OWN}_net`]);
    node.log.apply([
      { kind: 'create', table: 'grant', object: { id: OWN, meta: META, allows: ['network=prox*'] } },
    ]);
    await admin('service.create', { spec: aMember(OWN, 'client', onNetwork(`${NEIGHBOUR}_net`)) });
    assert.deepEqual(await names(), ['ingress', 'proxy', `${OWN}_net`, `${NEIGHBOUR}_net`]);
    const { spec } = await deployer('network.inspect', { ref: `${NEIGHBOUR}_net` });
    assert.deepEqual([spec.labels, spec.driverOptions], [{}, {}]);
    await assert.rejects(deployer('network.remove', { ref: 'proxy' }), { code: 'PERMISSION_DENIED' });
  });

  it('show the images that the stacks in scope need, and those that nothing needs', async () => {
    for (const [digit, name] of [
      ['1', OWN],
      ['2', NEIGHBOUR],
      ['3', 'fresh'],
    ] as const) {
      const platform = { os: 'linux', architecture: 'x86_64' };
      const names = [`${name}-app:1`];
      const object = {
        id: `sha256:${digit.repeat(64)}`,
        meta: META,
        names,
        pushedAs: `${name}-app:1`,
        platform,
        sizeBytes: 1,
        holders: [],
      };
      node.log.apply([{ kind: 'create', table: 'image', object }]);
    }
    for (const [stack, image] of [
      [OWN, OWN],
      [NEIGHBOUR, OWN],
      [NEIGHBOUR, NEIGHBOUR],
    ] as const) {
      const task = aTaskSpec({ container: { ...aTaskSpec().container, image: `${image}-app:1` } });
      await admin('service.create', { spec: aMember(stack, image, { task }) });
    }
    const images = await deployer('image.list', {});
    assert.deepEqual(
      images.map(({ pushedAs, usedBy }) => [pushedAs, usedBy]),
      [
        ['shop-app:1', ['shop_shop']],
        ['fresh-app:1', []],
      ],
    );
    // Or its deployment would take a registry's image of that name.
    const asked = await deployer('image.list', { include: [`docker.io/library/${NEIGHBOUR}-app:1`, ''] });
    assert.deepEqual(asked.find(({ names }) => names.includes(`${NEIGHBOUR}-app:1`))?.usedBy, []);
    await assert.rejects(deployer('image.inspect', { ref: `${NEIGHBOUR}-app:1` }), {
      code: 'PERMISSION_DENIED',
    });
  });
});

describe('refs', () => {
  it("of a neighbour's objects are denied to every method that changes one", async () => {
    const {
      id,
      meta: { version },
      spec,
    } = await admin('service.inspect', { ref: `${NEIGHBOUR}_web` });
    const payload = { version, labels: {}, data: base64('a guess') };
    const target = { stack: OWN, revision: null, prune: false };
    const [mine, theirs] = [markedStack(OWN, 2), markedStack(NEIGHBOUR, 2)];
    const index = node.log.store.index;
    const calls = [
      ...[id, id.slice(0, 8), spec.name].flatMap((ref) => [
        () => deployer('service.update', { ref, version, spec: aMember(OWN, 'web') }),
        () => deployer('service.rollback', { ref, version }),
        () => deployer('service.run', { ref, replace: false }),
        () => deployer('service.remove', { ref }),
        () => deployer('service.deploy', { services: [], remove: [ref] }),
        () => deployer('task.stats', { service: ref }),
      ]),
      () => deployer('service.deploy', { services: [{ spec, specVersion: 7 }], remove: [] }),
      () => deployer('task.inspect', { ref: `${spec.name}.1` }),
      () => deployer('network.remove', { ref: `${NEIGHBOUR}_net` }),
      () => deployer('secret.update', { ref: `${NEIGHBOUR}_key`, ...payload }),
      () => deployer('secret.remove', { ref: `${NEIGHBOUR}_key` }),
      () => deployer('config.update', { ref: `${NEIGHBOUR}_settings`, ...payload }),
      () => deployer('config.remove', { ref: `${NEIGHBOUR}_settings` }),
      () => deployer('stack.remove', { stack: NEIGHBOUR }),
      () =>
        deployer('stack.plan', {
          ...target,
          definition: {
            ...mine,
            formerPayloads: [{ kind: 'secret', name: `${NEIGHBOUR}_key`, data: payload.data, origin: 'f:1' }],
          },
        }),
      () => deployer('stack.plan', { ...target, definition: { ...mine, services: theirs.services } }),
      () => deployer('stack.plan', { ...target, definition: { ...mine, secrets: theirs.secrets } }),
      () =>
        deployer('source.follow', {
          stack: OWN,
          spec: { credentials: `${NEIGHBOUR}_key` } as never,
          dryRun: true,
        }),
    ];
    for (const call of calls)
      await assert.rejects(call(), { code: 'PERMISSION_DENIED', message: /may not reach/ }, String(call));
    assert.equal(node.log.store.index, index);
  });

  it('are resolved among the visible objects, so a neighbour is no second match and no suggestion', async () => {
    const { id } = await admin('service.inspect', { ref: `${OWN}_web` });
    await admin('service.create', { spec: aServiceSpec(id.slice(0, 6)) });
    assert.equal((await deployer('service.inspect', { ref: id.slice(0, 6) })).id, id);
    await assert.rejects(deployer('service.inspect', { ref: 'the-bank_wed' }), {
      message: 'service the-bank_wed not found',
    });
    await assert.rejects(deployer('service.inspect', { ref: 'shop_wed' }), /did you mean shop_web/);
    await admin('service.create', { spec: aMember('xhop2', 'web') });
    await assert.rejects(
      deployer('stack.inspect', { stack: 'shop2' }),
      (error: Error) => !error.message.includes('xhop2'),
    );
  });
});

describe('errors and warnings', () => {
  it('name no neighbour', async () => {
    const endpoint = {
      mode: 'vip',
      ports: [{ protocol: 'tcp', targetPort: 80, publishedPort: 8080, publishMode: 'ingress' }],
    } as const;
    await admin('service.create', {
      spec: aMember(NEIGHBOUR, 'front', { endpoint, ...onNetwork(`${OWN}_net`) }),
    });
    await admin('service.create', { spec: aServiceSpec('plain', onNetwork(`${OWN}_net`)) });
    await assert.rejects(deployer('service.create', { spec: aMember(OWN, 'front', { endpoint }) }), {
      message: /^port '8080' is already in use by service '\[hidden\]' \(\[hidden\]\)/,
    });
    await assert.rejects(deployer('network.remove', { ref: `${OWN}_net` }), {
      message: /in use by service \[hidden\], shop_web, \[hidden\];/,
      details: { services: ['[hidden]', 'shop_web', '[hidden]'] },
    });
    const { warnings } = await deployer('stack.remove', { stack: OWN });
    assert.deepEqual(warnings, [
      'network shop_net is in use by service [hidden], service [hidden], and was kept',
    ]);
  });
});

describe('a masked spec', () => {
  it('is refused, whoever writes it back', async () => {
    const { id, meta, spec } = await viewer('service.inspect', { ref: `${OWN}_web` });
    const refusal = { code: 'INVALID_ARGUMENT', message: /task\.container\.env\.0 has <hidden by swarmd>/ };
    await assert.rejects(admin('service.update', { ref: id, version: meta.version, spec }), refusal);
    const definition = { ...markedStack(OWN), services: [maskServiceSpec(markedService(OWN))] };
    await assert.rejects(
      admin('stack.plan', { stack: OWN, definition, revision: null, prune: false }),
      refusal,
    );
  });
});

describe('an idempotency key', () => {
  const once = 'the-same-key-for-all';

  it("repeats a caller's own result, and never another's", async () => {
    const theirs = await admin('service.create', { spec: aMember(NEIGHBOUR, 'new'), once });
    const create = () => deployer('service.create', { spec: aMember(OWN, 'new'), once });
    const mine = await create();
    assert.deepEqual([mine.spec.name, theirs.spec.name], [`${OWN}_new`, `${NEIGHBOUR}_new`]);
    assert.equal((await create()).id, mine.id);
  });

  it('does not return an object that has left the scope', async () => {
    const create = () => deployer('service.create', { spec: aMember(OWN, 'new'), once });
    const { id, meta, spec } = await create();
    await admin('service.update', { ref: id, version: meta.version, spec: { ...spec, labels: {} } });
    await assert.rejects(create(), { code: 'PERMISSION_DENIED' });
  });

  it('repeats a removal', async () => {
    const remove = () => deployer('service.remove', { ref: `${OWN}_web`, once });
    assert.deepEqual([await remove(), await remove()], [null, null]);
  });
});
