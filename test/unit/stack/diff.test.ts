import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { planPrerequisites, planServices, servicesToPrune } from '../../../src/stacks/plan/diff.ts';
import { resolveSpec, type IdsByName } from '../../../src/stacks/plan/resolve.ts';
import { idsOf } from '../../../src/cli/connection/lookup.ts';
import { FakeApi } from '../../support/fakes/api.ts';
import { load as loadPlan } from '../../support/fixtures/stack-files.ts';
import { toDefinition } from '../../../src/stacks/compose/definition.ts';
import type { StackDefinition } from '../../../src/model/stack/definition.ts';

const load = (...input: Parameters<typeof loadPlan>): StackDefinition => toDefinition(loadPlan(...input));

const TEXT =
  'services: {web: {image: nginx}, db: {image: redis, configs: [c]}}\nconfigs: {c: {content: one}}';

/** A cluster on which `text` is deployed. */
function deployed(text: string): FakeApi {
  const api = new FakeApi();
  const plan = load(text);
  for (const spec of plan.networks)
    api.networks.push({ id: api.id(), meta: api.meta(), spec, subnet: '10.0.1.0/24', vni: 1 });
  for (const spec of plan.configs) api.configs.push({ id: api.id(), meta: api.meta(), spec });
  for (const spec of plan.services) {
    const resolved = resolveSpec(spec, ids(api));
    assert.ok(resolved.ok);
    api.addService(resolved.value);
  }
  return api;
}

function ids(api: FakeApi): IdsByName {
  return idsOf(api.networks, api.secrets, api.configs);
}

function kinds(api: FakeApi, text: string): Record<string, string> {
  const { changes } = planServices(load(text), api.services, ids(api));
  return Object.fromEntries(changes.map((change) => [change.spec.name, change.kind]));
}

describe('planning a deploy', () => {
  it('creates missing objects', () => {
    const api = new FakeApi();
    const needed = planPrerequisites(load(TEXT), api);
    assert.deepEqual(
      needed.networks.map((spec) => spec.name),
      ['stack_default'],
    );
    assert.deepEqual(
      needed.configs.map((spec) => spec.name),
      ['stack_c'],
    );
    assert.deepEqual(needed.problems, []);
  });

  it('keeps services that match the file, regardless of key order', () => {
    const api = deployed(TEXT);
    const turned =
      'configs: {c: {content: one}}\nservices: {db: {configs: [c], image: redis}, web: {image: nginx}}';
    assert.deepEqual(kinds(api, turned), { stack_db: 'unchanged', stack_web: 'unchanged' });
    assert.deepEqual(planPrerequisites(load(turned), api).networks, []);
  });

  it('updates what differs, and only that', () => {
    assert.deepEqual(kinds(deployed(TEXT), TEXT.replace('nginx', 'nginx:2')), {
      stack_db: 'unchanged',
      stack_web: 'update',
    });
  });

  it('keeps the force counter', () => {
    const api = deployed(TEXT);
    const web = api.service('stack_web');
    api.put({ ...web, spec: { ...web.spec, task: { ...web.spec.task, forceUpdate: 3 } } });
    assert.equal(kinds(api, TEXT)['stack_web'], 'unchanged');
  });

  it('does not count the stored settings of a Docker client as a change', () => {
    const api = deployed(TEXT);
    const web = api.service('stack_web');
    api.put({ ...web, spec: { ...web.spec, dockerEcho: '{"UpdateConfig":{}}' } });
    assert.equal(kinds(api, TEXT)['stack_web'], 'unchanged');
  });

  it('prunes services of the stack that the file no longer has', () => {
    const api = deployed(TEXT);
    const gone = servicesToPrune(load('services: {web: {image: nginx}}'), api.services);
    assert.deepEqual(
      gone.map((service) => service.spec.name),
      ['stack_db'],
    );
    assert.deepEqual(
      servicesToPrune(load('services: {web: {image: nginx}}', { stack: 'other' }), api.services),
      [],
    );
  });

  it('does not prune a service that is only disabled by its profiles', () => {
    const plan = load('services: {web: {image: nginx, profiles: [a]}, db: {image: db, profiles: [b]}}');
    assert.deepEqual(servicesToPrune(plan, deployed(TEXT).services), []);
  });

  it('refuses a foreign network or service, and missing external objects', () => {
    const api = deployed(TEXT);
    const plain = (name: string): void => {
      const spec = { ...(api.networks[0] as (typeof api.networks)[number]).spec, name, labels: {} };
      api.networks.push({ id: api.id(), meta: api.meta(), spec, subnet: '', vni: 0 });
    };
    plain('stack_front');
    const front = 'services: {web: {image: nginx, networks: [front]}}\nnetworks: {front: {}}';
    assert.match(planPrerequisites(load(front), api).problems[0] ?? '', /declare it `external: true`/);
    const external = 'services: {web: {image: nginx, networks: [x]}}\nnetworks: {x: {external: true}}';
    assert.match(planPrerequisites(load(external), api).problems[0] ?? '', /swarmd network create x/);
  });

  it('refuses a spec whose names have no ids', () => {
    const result = resolveSpec(load(TEXT).services[0] as never, {
      networks: new Map(),
      secrets: new Map(),
      configs: new Map(),
    });
    assert.equal(result.ok, false);
  });
});
