/** Pods, from the compose file to placement, and their validation errors. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { planScheduling } from '../../../src/manager/planning/scheduler/scheduler.ts';
import { podContainers, stopTimeMs } from '../../../src/model/pod.ts';
import type { TaskSpec } from '../../../src/model/spec.ts';
import { splitPod } from '../../../src/worker/core/pod.ts';
import {
  applyAll,
  makeNode,
  makeService,
  makeStore,
  makeTask,
  planContext,
} from '../../support/fixtures/planner.ts';
import { load } from '../../support/fixtures/stack-files.ts';

const file = (...lines: string[]): string => ['services:\n  web:\n    image: app', ...lines].join('\n    ');
const taskOf = (...texts: string[]): TaskSpec => load(texts).services[0]?.task ?? assert.fail();

test('containers keep the order of the file, have limits of their own, and stop after the main one', () => {
  const task = taskOf(
    file(
      'x-init-containers: {z: {image: a}, a: {image: b}}',
      'x-sidecars: {log: {image: c, mem_limit: 16m, stop_grace_period: 30s}}',
    ),
  );
  assert.deepEqual(
    podContainers(task).map(({ name, container, limits }) => [name, container.image, limits]),
    [
      ['z', 'a', undefined],
      ['a', 'b', undefined],
      ['log', 'c', { memoryBytes: 16 * 2 ** 20 }],
    ],
  );
  assert.equal(stopTimeMs(task), 40_000);
});

test('the first early sidecar is created first, and has the ports and names that later containers share', () => {
  const spec = taskOf(
    file(
      'hostname: shop',
      'x-init-containers:',
      '  render: {image: a}',
      '  mesh: {image: b, sidecar: true, stop_grace_period: 1s}',
      '  sql: {image: b, sidecar: true, stop_grace_period: 2s, healthcheck: {test: x}}',
      '  migrate: {image: a}',
    ),
  );
  const endpointPorts = [
    { protocol: 'tcp', targetPort: 80, publishedPort: 80, publishMode: 'host' },
  ] as const;
  assert.deepEqual(
    splitPod(makeTask('t', { spec, endpointPorts })).map(({ task, pod }) => [
      pod?.name,
      task.spec.container.hostname,
      task.endpointPorts.length,
    ]),
    [
      ['mesh', 'shop', 1],
      ['', undefined, 0],
      ['render', 'shop', 0],
      ['sql', undefined, 0],
      ['migrate', undefined, 0],
    ],
  );
  assert.equal(stopTimeMs(spec), 23_000);
});

test('a later file changes a sidecar as it would a service', () => {
  const { sidecars } = taskOf(
    file('x-sidecars: {log: {image: c, command: [a], volumes: ["/old:/in"]}}'),
    file('x-sidecars: {log: {command: [b], volumes: ["/new:/in"]}}'),
  );
  const { image, args, mounts } = sidecars?.[0]?.container ?? assert.fail();
  assert.deepEqual([image, args, mounts.map(({ source }) => source)], ['c', ['b'], ['/new']]);
});

test('a bare path is what the main container has there, and no more', () => {
  const spec = taskOf(file('volumes: ["/srv:/a:ro"]', 'x-sidecars: {log: {image: c, volumes: [/a/]}}'));
  const [, sidecar] = splitPod(makeTask('t', { spec }));
  assert.deepEqual(sidecar?.task.spec.container.mounts, spec.container.mounts);
});

test('an error names its line and its container', () => {
  const many = Array.from({ length: 17 }, (_, i) => `c${i}: {image: a}`).join(', ');
  const cases: [string[], RegExp][] = [
    [['x-sidecars: {log: {}}'], /:4: services.web.x-sidecars.log has no `image`/],
    [['tmpfs: /t', 'x-sidecars: {a: {image: a, volumes: [/t]}}'], /tmpfs at \/t cannot be shared/],
    [['x-sidecars: [{image: a}]'], /x-sidecars must be a mapping/],
    [
      ['x-sidecars: {log: {image: a, ports: [80]}}'],
      /log.ports is not supported: it belongs to the whole task/,
    ],
    [
      ['x-sidecars:', '  log:', '    image: a', '    hostname: h'],
      /:7: services.web.x-sidecars.log.hostname: this belongs/,
    ],
    [['x-sidecars: {log: {image: a, comand: x}}'], /Did you mean "command"/],
    [['x-sidecars: {"a b": {image: a}}'], /'a b' cannot be a DNS name/],
    [['x-sidecars: {log: {image: a, mem_limit: 1}}'], /x-sidecars.log: /],
    [
      ['x-sidecars: {a: {image: a}}', 'x-init-containers: {a: {image: a}}'],
      /another container of the task is called 'a'/,
    ],
    [['x-init-containers: {a: {image: a, healthcheck: {test: x}}}'], /a.healthcheck: .* exit code/],
    [['x-sidecars: {a: {image: a, sidecar: true}}'], /x-sidecars.a: .* list it among the init containers/],
    [['x-init-containers: {a: {image: a, sidecar: maybe}}'], /a.sidecar must be/],
    [['runtime: process', 'command: x', 'x-sidecars: {a: {image: a}}'], /x-sidecars.a needs a `command`/],
    [['x-init-containers: {a: {image: a, may_exit: true}}'], /only for a sidecar/],
    [[`x-sidecars: {${many}}`], /16 init containers and sidecars at most/],
  ];
  for (const [lines, message] of cases)
    assert.throws(() => load(file(...lines)), { code: 'COMPOSE', message });
  assert.match(load(file('x-sidecar: {}')).warnings[0]?.message ?? '', /did you mean x-sidecars/);
});

const abilities = [
  ['x-sidecars: {log: {image: c}}', {}, { runsPods: true }],
  [
    'x-init-containers: {log: {image: c, sidecar: true}}',
    { runsPods: true },
    { runsPods: true, runsEarlySidecars: true },
  ],
] as const;

for (const [line, older, newer] of abilities)
  test(`a pod waits for a node whose swarmd knows ${line}`, () => {
    const spec = taskOf(file(line));
    const store = makeStore({
      nodes: [makeNode('a', { description: older })],
      services: [makeService('svc')],
      tasks: [makeTask('t', { spec })],
    });
    applyAll(store, planScheduling(store, planContext()).actions);
    assert.match(
      store.get('task', 't')?.status.error ?? '',
      /swarmd is too old for init containers and sidecars on 1 node/,
    );
    applyAll(store, [{ kind: 'create', table: 'node', object: makeNode('b', { description: newer }) }]);
    applyAll(store, planScheduling(store, planContext()).actions);
    assert.equal(store.get('task', 't')?.nodeId, 'b');
  });
