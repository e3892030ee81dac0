/** Settings on their way from a compose file to the scheduler, Docker's API and the task. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { NameTable } from '../../../src/dns/table.ts';
import { taskSpecFromDocker, taskSpecToDocker } from '../../../src/http/docker/convert/task-spec.ts';
import { filters } from '../../../src/manager/planning/scheduler/filters.ts';
import type { NodeInfo } from '../../../src/manager/planning/scheduler/node-info.ts';
import type { Action } from '../../../src/manager/state/actions.ts';
import { features } from '../../../src/manager/state/features.ts';
import type { NodeDescription } from '../../../src/model/objects.ts';
import type { ServiceSpec } from '../../../src/model/spec.ts';
import { taskTemplateData } from '../../../src/model/task-template.ts';
import { pinServices } from '../../../src/registry/pin-images.ts';
import { omitNewerSettings } from '../../../src/compat/stacks/older-clusters.ts';
import { expandTask } from '../../../src/worker/core/task-expansion.ts';
import { aNode, aService, aTask } from '../../support/fixtures/builders.ts';
import { endpoint, network, routing, service } from '../../support/fixtures/routing.ts';
import { load } from '../../support/fixtures/stack-files.ts';

const planOf = (keys: object, top: object = {}) =>
  load(JSON.stringify({ services: { web: { image: 'app:1', ...keys } }, ...top }));
const specOf = (keys: object): ServiceSpec => planOf(keys).services[0] as ServiceSpec;
const containerOf = (keys: object) => specOf(keys).task.container;
const warningsOf = (keys: object, top?: object) =>
  planOf(keys, top).warnings.map(({ key, message }) => `${key}: ${message}`);

const NEWER = [
  { privileged: true },
  { pull_policy: 'never' },
  { command: [] },
  { runtime: 'runc' },
  { environment: { A: '{{ year }}' } },
];

/** Why the scheduler rejects such a node; empty if it does not. */
function rejections({ task: spec }: ServiceSpec, description: Partial<NodeDescription>): string[] {
  const node = aNode('n');
  const info = { node: { ...node, description: { ...node.description, ...description } } } as NodeInfo;
  const task = aTask('t', 'web', 'pending', { spec });
  return filters
    .filter(
      (filter) =>
        ['settings', 'engine-runtime'].includes(filter.name) && filter.prepare(task)?.(info) === false,
    )
    .map((filter) => filter.explain(1, task));
}

describe('older versions', () => {
  const levelOf = (spec: ServiceSpec): number => {
    const action = { kind: 'create', table: 'service', object: aService('web', { spec }) } as Action;
    return Math.max(1, ...features.filter((feature) => feature.isUsedBy(action)).map(({ level }) => level));
  };

  test('each new setting needs level 3, of the cluster and of the node', () => {
    for (const spec of NEWER.map(specOf)) {
      assert.equal(levelOf(spec), 3);
      assert.match(rejections(spec, { featureLevel: 2 })[0] ?? '', /needs a newer swarmd on 1 node$/);
      assert.deepEqual(rejections(spec, { featureLevel: 3, engineRuntimes: ['runc'] }), []);
    }
    assert.equal(levelOf({ ...specOf({}), name: 'a.b' }), 3);
  });

  test('defaults, templates and a cleared entrypoint need nothing', () => {
    const spec = specOf({
      privileged: false,
      runtime: 'docker',
      entrypoint: [],
      environment: { A: '{{.Task.ID}}' },
    });
    assert.deepEqual([levelOf(spec), rejections(spec, { featureLevel: 1 })], [1, []]);
  });

  test('the keys that 0.1.0 ignored are omitted for an older cluster, each with a warning', () => {
    const { services, warnings } = omitNewerSettings([
      specOf({ privileged: true, pull_policy: 'daily', command: [] }),
    ]);
    assert.deepEqual(services, [specOf({})]);
    assert.equal(warnings.length, 3);
  });

  test("an update through Docker's API keeps them", () => {
    const { task } = specOf(Object.assign({ entrypoint: [] }, ...NEWER));
    const sent = taskSpecToDocker(task);
    const updated = taskSpecFromDocker(
      { ...sent, ContainerSpec: { ...sent.ContainerSpec, User: 'u' } },
      undefined,
      task,
    );
    assert.deepEqual(updated, { ...task, container: { ...task.container, user: 'u' } });
  });
});

test('only nodes whose engine has the runtime are chosen', () => {
  const node = { featureLevel: 3, engineRuntimes: ['runc'] };
  assert.deepEqual(rejections(specOf({ runtime: 'nvidia' }), node), [
    'engine has no runtime nvidia on 1 node',
  ]);
  assert.deepEqual(rejections(specOf({ runtime: 'io.containerd.kata.v2' }), node), []);
  assert.throws(() => specOf({ runtime: 'proces' }), /services\.web\.runtime: .*did you mean process/);
});

test('the pull policy decides whether the image is pinned', async () => {
  const read = async (keys: object): Promise<unknown[]> => {
    const query = (image: string) => Promise.resolve({ image: `${image}@digest`, platforms: [] });
    const [pinned] = await pinServices('always', [specOf(keys)], { existing: [], pushed: [] }, query);
    return [pinned?.task.container.pullPolicy, pinned?.task.container.image];
  };
  assert.deepEqual(await read({ pull_policy: 'always' }), ['always', 'app:1@digest']);
  assert.deepEqual(await read({ pull_policy: 'if_not_present' }), ['missing', 'app:1']);
  assert.deepEqual(await read({ pull_policy: 'refresh', pull_refresh_after: '2d' }), ['every_2d', 'app:1']);
  for (const policy of ['never', 'missing', 'daily', 'weekly', 'every_1w2d'])
    assert.deepEqual(await read({ pull_policy: policy }), [policy, 'app:1']);
  assert.match(warningsOf({ pull_policy: 'often' }).join(), /"often" is ignored: use always/);
});

test("an empty entrypoint and an empty command list clear the image's", () => {
  assert.deepEqual(
    [[], '', null].map((entrypoint) => containerOf({ entrypoint }).command),
    [[], [], undefined],
  );
  assert.deepEqual(
    [[], '', null].map((command) => containerOf({ command }).clearArgs),
    [true, undefined, undefined],
  );
});

describe('braces in a variable', () => {
  const valueOf = (value: string): string | undefined => {
    const task = aTask('t', 'web', 'pending', { spec: specOf({ environment: { A: value } }).task, slot: 2 });
    return expandTask(task, taskTemplateData(task, aNode('n').description)).spec.container.env[0]?.slice(2);
  };

  test('text for another program reaches the task as it is', () => {
    for (const text of [
      '{{ year }}/{{ title }}',
      '{{range .}}{{.Message}}{{println}}{{end}}',
      'Host(`{{ normalize .Name }}.example`)',
      '{{ .Report.Updated }} {{ user.Task }}',
      '{"a":{"b":1},"c":{{',
      '{{ replace "\\d" }}',
    ])
      assert.equal(valueOf(text), text);
  });

  test('templates are expanded, and mistyped ones are refused', () => {
    assert.deepEqual(['n{{.Task.Slot}}', '{{"{{"}} x }}'].map(valueOf), ['n2', '{{ x }}']);
    for (const text of [
      '{{.Task.Slott}}',
      '{{.task.slot}}',
      '{{.Tsak.Slot}}',
      '{{.Task.Slot',
      '{{ year }}{{.Node.ID}}',
    ])
      assert.throws(() => valueOf(text), /services\.web\.environment/, text);
  });
});

describe('names', () => {
  const namesOf = (services: Record<string, object>) => {
    const withImages = Object.entries(services).map(([key, keys]) => [key, { image: 'x', ...keys }]);
    const plan = load(
      JSON.stringify({ services: Object.fromEntries(withImages), networks: { a: {}, 'b.c': {} } }),
    );
    const aliases = plan.services.flatMap(({ task }) =>
      task.networks.map((one) => `${one.target}: ${one.aliases.join(' ')}`),
    );
    return { aliases, warnings: plan.warnings.map(({ message }) => message) };
  };

  test('container_name is an alias on all networks, and a link on the shared ones', () => {
    const db = { container_name: 'shop_database', networks: ['a', 'b.c'] };
    assert.deepEqual(namesOf({ db, 'search.indexer': { links: ['db:store', 'db'], networks: ['a'] } }), {
      aliases: ['stack_a: shop_database store db', 'stack_b.c: shop_database db', 'stack_a: search.indexer'],
      warnings: [],
    });
  });

  test('a name that the service has anyway changes nothing', () => {
    for (const name of ['web', 'stack_web']) assert.deepEqual(specOf({ container_name: name }), specOf({}));
  });

  test('a name that cannot lead to its service is omitted with a warning', () => {
    const { aliases, warnings } = namesOf({
      a: { links: ['c:db'] },
      b: { links: ['d:db', 'e:far'] },
      c: { container_name: 'c_' },
      d: { container_name: 'a' },
      e: { networks: ['a'] },
    });
    assert.deepEqual(
      aliases.map((line) => line.split(': ')[1]),
      ['a', 'b', 'c', 'd', 'e'],
    );
    assert.deepEqual(
      warnings.map((text) => text.split(';')[0]),
      [
        '"db" will not lead to c: on the same network it is also a name of d',
        '"db" will not lead to d: on the same network it is also a name of c',
        '"far" will not lead to e: the service shares no network with e',
        `"c_" will not lead to c: 'c_' cannot be a DNS name`,
        '"a" will not lead to d: on the same network it is also a name of a',
      ],
    );
  });

  test('a name with dots resolves, and comes before the task that it could mean', () => {
    const net = network('app.net', 4097);
    const names = ['web', 'web.1', 'search.indexer'];
    const table = new NameTable();
    table.update(
      routing({
        networks: [net],
        services: names.map((name) => service(name)),
        endpoints: names.flatMap((name, at) =>
          [1, 2].map((slot) => endpoint(name, slot, { on: [[net, `10.0.${at}.${slot}`]] })),
        ),
      }),
      false,
    );
    const addressesOf = (name: string) =>
      table
        .scope(net.id)
        ?.targets(name)
        .flatMap(({ addresses }) => addresses)
        .join(' ');
    const expected = {
      'search.indexer': '10.0.2.1 10.0.2.2',
      'tasks.search.indexer': '10.0.2.1 10.0.2.2',
      'search.indexer.2.app.net': '10.0.2.2',
      'web.1': '10.0.1.1 10.0.1.2',
      'web.1.2': '10.0.1.2',
      'web.2': '10.0.0.2',
    };
    assert.deepEqual(
      Object.fromEntries(Object.keys(expected).map((name) => [name, addressesOf(name)])),
      expected,
    );
  });
});

test('the small forms of Compose are accepted', () => {
  assert.deepEqual(containerOf({ healthcheck: { test: [] } }).healthCheck, { test: [] });
  const published = (port: unknown) =>
    specOf({ ports: [port] }).endpoint.ports.map((one) => one.publishedPort);
  assert.deepEqual(
    [published('0:80'), published({ target: 80, published: '8000-8002' })],
    [[0], [8000, 8001, 8002]],
  );
  const volumes = ['./a:/d', './b:/d/'];
  assert.deepEqual(
    containerOf({ volumes }).mounts.map(({ source }) => source),
    ['/cwd/b'],
  );
  assert.deepEqual(warningsOf({ volumes }), [
    'services.web.volumes[0]: ignored: services.web.volumes[1] has the same target; remove one of them',
  ]);
});

test('a mount option without effect is a warning', () => {
  const labelled = { type: 'volume', source: 'data', target: '/d', bind: { selinux: 'z' } };
  const keys = {
    volumes: [labelled, '/a:/a:Z,cached', 'data:/e:rshared'],
    tmpfs: '/t:ro,noexec,uid=1,size=2k',
  };
  assert.deepEqual(
    warningsOf(keys, { volumes: { data: {} } }).map((text) => text.split(';')[0]),
    [
      'services.web.volumes[0].bind.selinux: ignored: the mount is a volume',
      'services.web.volumes[1]: the volume option "Z" is ignored',
      'services.web.volumes[2]: the volume option "rshared" is ignored',
      'services.web.tmpfs: the tmpfs option "uid=1" is ignored',
    ],
  );
  assert.deepEqual(containerOf({ tmpfs: keys.tmpfs }).mounts, [
    { type: 'tmpfs', target: '/t', readOnly: true, tmpfs: { sizeBytes: 2048 } },
  ]);
});

test('the plan lists the relative binds, those of included files too', () => {
  const files = { '/cwd/sub/db.yml': 'services: {db: {image: x, volumes: ["./pg:/d", "/abs:/e"]}}' };
  const { relativeBinds } = load(
    'include: [sub/db.yml]\nservices: {web: {image: x, volumes: ["~/a:/a", "/cwd/b:/b", {type: bind, source: c, target: /c}]}}',
    { files },
  );
  assert.deepEqual(relativeBinds.map((one) => `${one.service} ${one.source} ${one.isCreated}`).sort(), [
    'stack_db /cwd/sub/pg true',
    'stack_web /cwd/c false',
    'stack_web /home/user/a true',
  ]);
});

test('the error for an image name says it once', () => {
  assert.throws(() => specOf({ image: 'Web' }), /invalid image reference "Web": the name must be lowercase$/);
});
