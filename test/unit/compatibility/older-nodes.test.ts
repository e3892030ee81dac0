/** What a cluster or a worker below feature level 6 is given. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DispatcherCore } from '../../../src/manager/cluster/dispatcher/core/sessions.ts';
import { preparePipeline } from '../../../src/manager/planning/scheduler/pipeline.ts';
import { clusterUsage } from '../../../src/manager/planning/scheduler/usage.ts';
import type { Action } from '../../../src/manager/state/actions.ts';
import { featureTable, proposalRefusal } from '../../../src/manager/state/feature-levels.ts';
import type { Store } from '../../../src/manager/state/store.ts';
import type { ConfigId } from '../../../src/model/ids.ts';
import { NEW_META } from '../../../src/model/meta.ts';
import type { Config } from '../../../src/model/objects.ts';
import type { ServiceSpec } from '../../../src/model/spec.ts';
import { HEARTBEAT } from '../../support/fixtures/dispatcher.ts';
import { applyAll, makeNode, makeService, makeStore, makeTask } from '../../support/fixtures/planner.ts';
import { load } from '../../support/fixtures/stack-files.ts';

const nodes = Object.entries({ new: 6, old: 5 }).map(([id, featureLevel]) =>
  makeNode(id, { description: { featureLevel, runtimes: ['docker', 'process'] } }),
);
const specsOf = (services: string, stack = 'shop') => load(`services: { ${services} }`, { stack }).services;
const serviceOf = (spec: ServiceSpec) => ({ ...makeService(spec.name), spec });

/** The nodes that take a task of the spec, and why the others do not. */
function placing(store: Store, { name, labels, task: spec }: ServiceSpec): string[] {
  const usage = store.derived(clusterUsage);
  const task = { ...makeTask('t', { service: name }), spec, serviceAnnotations: { name, labels } };
  const pipeline = preparePipeline(task, usage);
  return usage.nodes.map((info) => {
    const [filter] = pipeline.failedFilters(info);
    return filter === undefined ? info.node.id : `${pipeline.describe(filter, info)}`;
  });
}

const tooOldFor = (name: string) => ['new', `has a swarmd that is too old for ${name}`];
const refusalOf = (action: Action) => proposalRefusal(makeStore({}), [action], featureTable)?.message;

test("a task stays off older workers while its stack has a selector service on the task's network", () => {
  const all = specsOf('web: { image: a }, mail: { x-selector: { external_name: mail.test } }');
  const [mail, web] = ['shop_mail', 'shop_web'].map((name) => all.find((one) => one.name === name));
  assert.ok(mail && web);
  const store = makeStore({ nodes, services: [serviceOf(mail)] });
  assert.deepEqual(placing(store, web), tooOldFor('a selector service of its stack'));
  assert.deepEqual(placing(store, { ...web, labels: {} }), ['new', 'old']);
  assert.deepEqual(placing(store, { ...web, task: { ...web.task, networks: [] } }), ['new', 'old']);
  const { id, meta } = store.byName('service', mail.name) ?? assert.fail();
  applyAll(store, [{ kind: 'delete', table: 'service', id, expect: meta.version }]);
  assert.deepEqual(placing(store, web), ['new', 'old']);
});

test('a template with the ordinal needs the level, of the cluster and of the worker', () => {
  const [web = assert.fail()] = specsOf('web: { image: a }');
  const id = 'site' as ConfigId;
  const configs = [{ id, name: 'site', file: { name: 'site', uid: '0', gid: '0', mode: 0o444 } }];
  const spec = { ...web, task: { ...web.task, container: { ...web.task.container, configs } } };
  const outcome = (text: string) => {
    const payload = { name: 'site', labels: {}, data: btoa(text), templating: 'golang' } as const;
    const object: Config = { id, meta: NEW_META, spec: payload };
    const action: Action = { kind: 'create', table: 'config', object };
    const store = makeStore({ nodes });
    applyAll(store, [action]);
    return [refusalOf(action)?.split(',')[0], placing(store, spec)];
  };
  assert.deepEqual(outcome('{{.Task.Slot}}'), [undefined, ['new', 'old']]);
  assert.deepEqual(outcome('{{.Task.Ordinal}}'), [
    'the placeholder .Task.Ordinal needs feature level 6',
    tooOldFor('the placeholder .Task.Ordinal'),
  ]);
});

test('specs that 0.1.0 stored can be written below the level', () => {
  const specs = specsOf(`
    a: { image: a, environment: { FIELD: .Task.Ordinal } },
    b: { runtime: process, command: [run], x-artifacts: [{ source: /a.zip, unpack: true }] }`);
  for (const spec of specs)
    assert.equal(refusalOf({ kind: 'create', table: 'service', object: serviceOf(spec) }), undefined);
  assert.deepEqual(
    specs.map((spec) => placing(makeStore({ nodes }), spec)),
    [['new', 'old'], tooOldFor('unpacking zip, bzip2 or xz')],
  );
});

test('an older router gets no route of a service with an exact path or the host *', () => {
  const specs = specsOf(`
    a: { image: a, x-routes: ["http://a.test=80"] },
    b: { image: a, x-routes: ["http://b.test=80", "http://b.test/admin=80,exact,allow=10.0.0.0/8"] },
    c: { image: a, x-routes: ["http://*=80"] }`);
  const store = makeStore({ nodes, services: specs.map(serviceOf) });
  const core = new DispatcherCore(store, HEARTBEAT);
  const hosts = nodes.map((node) =>
    core
      .open(store, node, node.id, 0)
      .flatMap(({ put }) => put)
      .flatMap((item) => (item.kind === 'routedService' ? item.value.routes.map(({ host }) => host) : [])),
  );
  assert.deepEqual(hosts, [['a.test', 'b.test', 'b.test', '*'], ['a.test']]);
});
