/** Compose keys that tie services together, and the placement variables of classic Swarm. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { StackPlan } from '../../../src/stacks/compose/load-stack.ts';
import type { TaskSpec } from '../../../src/model/spec.ts';
import { parseServiceSpec } from '../../../src/model/validation/service.ts';
import { omitNewerSettings } from '../../../src/compat/stacks/older-clusters.ts';
import { load } from '../../support/fixtures/stack-files.ts';

/** Loads one service per line, starting at line 2. Every spec must be valid for the managers. */
function stack(services: Readonly<Record<string, string>>): StackPlan {
  const lines = Object.entries(services).map(([name, keys]) => `  ${name}: {image: ${name}, ${keys}}`);
  const plan = load(['services:', ...lines].join('\n'), { stack: 's' });
  for (const spec of plan.services) assert.deepEqual(parseServiceSpec(spec), { ok: true, value: spec });
  return plan;
}

function taskOf({ services }: Pick<StackPlan, 'services'>, key: string): TaskSpec {
  return services.find(({ name }) => name === `s_${key}`)?.task ?? assert.fail(`no service ${key}`);
}

const warningsOf = ({ warnings }: StackPlan): string => warnings.map(({ message }) => message).join('\n');

describe('shared namespaces and volumes', () => {
  it('become shares, and the provider gets what they need', () => {
    const plan = stack({
      app: 'network_mode: "service:vpn", ipc: "service:vpn", pid: "container:tun", volumes_from: ["data:ro", "vpn:rw"]',
      vpn: 'container_name: tun',
      data: '',
    });
    assert.deepEqual(taskOf(plan, 'app').shares, [
      { kind: 'network', service: 's_vpn' },
      { kind: 'ipc', service: 's_vpn' },
      { kind: 'pid', service: 's_vpn' },
      { kind: 'volumes', service: 's_data', readOnly: true },
      { kind: 'volumes', service: 's_vpn' },
    ]);
    assert.equal(taskOf(plan, 'vpn').container.ipc, 'shareable');
    assert.deepEqual(
      ['vpn', 'data'].map((key) => taskOf(plan, key).restart.condition),
      ['any', 'on-failure'],
    );
    assert.equal(warningsOf(plan), '');
  });

  it('the names of a chain of sharers lead to the owner of the network', () => {
    const plan = stack({
      tail: 'network_mode: "service:app", container_name: last',
      app: 'network_mode: "service:vpn", hostname: app, dns: 10.0.0.1',
      vpn: '',
      web: 'links: ["app:backend"]',
    });
    assert.deepEqual(taskOf(plan, 'vpn').networks, [
      { target: 's_default', aliases: ['app', 'backend', 'last', 's_app', 's_tail', 'tail', 'vpn'] },
    ]);
    assert.deepEqual(taskOf(plan, 'tail').networks, []);
    assert.deepEqual(
      plan.warnings.map(({ key }) => key),
      ['services.app.hostname', 'services.app.dns'],
    );
  });

  it("a global sharer has its provider's constraints", () => {
    const plan = stack({
      agent: 'deploy: {mode: global, placement: {constraints: [node.role==worker]}}',
      probe: 'pid: "service:agent", deploy: {mode: global}',
    });
    assert.deepEqual(taskOf(plan, 'probe').placement.constraints, ['node.role==worker']);
  });

  for (const [keys, error] of [
    [
      'network_mode: "service:vpm"',
      /:3: services\.app\.network_mode: the service "vpm" is not in this file\. Did you mean "vpn"/,
    ],
    ['volumes_from: ["container:x:ro"]', /:3: .* no service of this file has `container_name: x`/],
    ['volumes_from: ["vpn:rx"]', /:3: services\.app\.volumes_from\[0\]: invalid mode "rx"/],
    ['volumes_from: [vpn, "vpn:ro"]', /:3: .*"vpn" is listed twice/],
    ['pid: "service:app"', /:3: .*cycle: app -> app/],
    [
      'network_mode: "service:vpn", ports: ["80:80"]',
      /:3: services\.app\.ports: .*move `ports` to that service/,
    ],
    ['network_mode: "service:vpn", networks: [default]', /:3: services\.app\.networks: .*move `networks`/],
    ['ipc: "service:vpn"', /:3: .*"vpn" has `ipc: private`; make it `shareable`/],
    ['volumes_from: [vpn], deploy: {mode: global}', /:3: .*make both global, or neither/],
  ] as const) {
    it(`rejects ${keys}`, () => assert.throws(() => stack({ vpn: 'ipc: private', app: keys }), error));
  }

  for (const [key, others, warning] of [
    [
      'network_mode: "container:x"',
      'ports: ["80:80"]',
      /^ignored: no service of this file has `container_name: x`/,
    ],
    ['ipc: "container:x"', '', /^ignored: no service of this file has/],
    ['pid: "service:vpn"', 'deploy: {mode: global}', /^ignored: .*make both global, or neither/],
    ['network_mode: "service:vpn"', 'deploy: {mode: global}', /^ignored: .*make both global, or neither/],
  ] as const) {
    it(`ignores ${key} with a warning where a cluster cannot share, as 0.1.0 did`, () => {
      const plan = stack({ vpn: '', app: `${key}, ${others}` });
      assert.deepEqual(plan.services, stack({ vpn: '', app: others }).services);
      assert.match(warningsOf(plan), warning);
    });
  }

  it('rejects a cycle over several keys', () => {
    assert.throws(
      () => stack({ a: 'volumes_from: [b]', b: 'pid: "service:c"', c: 'network_mode: "service:a"' }),
      /compose\.yml:4: services\.c\.network_mode: .*cycle: a -> b -> c -> a/,
    );
  });

  it('rejects a provider that depends on its sharer', () => {
    assert.throws(
      () => stack({ vpn: 'depends_on: [app]', app: 'network_mode: "service:vpn"' }),
      /compose\.yml:2: services\.vpn\.depends_on: dependency cycle: /,
    );
  });

  it('an older cluster gets the specs that the file has without these keys', () => {
    const plan = stack({ app: 'network_mode: "service:vpn", pid: "service:vpn"', vpn: '' });
    const deployed = stack({ app: '', vpn: '' }).services;
    const { services, warnings } = omitNewerSettings(plan.services, 2, deployed);
    assert.deepEqual(services, deployed);
    assert.match(warnings.join('\n'), /s_app: network_mode: service is ignored/);
  });
});

describe("classic Swarm's placement variables", () => {
  const placed = (...entries: string[]): StackPlan =>
    stack({
      web: `environment: ${JSON.stringify(['A=1', ...entries])}`,
      db: 'labels: {tier: back}, container_name: store',
      cache: 'labels: {tier: back}',
    });

  it('constraints become constraints, and leave the environment', () => {
    const plan = placed(
      'constraint:node==node-1',
      'constraint:node!=a',
      'constraint:node!=b',
      'constraint:region!=us.*',
      'constraint:node==/(?i)node[12]/',
      'constraint:storage==~ssd',
    );
    const { container, placement } = taskOf(plan, 'web');
    assert.deepEqual(container.env, ['A=1']);
    assert.deepEqual(placement.constraints, [
      'node.hostname==node-1',
      'node.hostname!=a',
      'node.hostname!=b',
      'engine.labels.region!~^us\\..*$',
      'node.hostname=~(?i)node[12]',
    ]);
    assert.deepEqual(placement.preferredConstraints, ['engine.labels.storage==ssd']);
    assert.equal(warningsOf(plan), '');
  });

  it('are also read from a mapping', () => {
    const plan = stack({ web: 'environment: {"constraint:node": "=a"}' });
    assert.deepEqual(taskOf(plan, 'web').placement.constraints, ['node.hostname==a']);
  });

  for (const [entry, terms, warning] of [
    ['affinity:container==store', ['affinity s_db required'], /^$/],
    ['affinity:container==~s_db_1', ['affinity s_db'], /^$/],
    ['affinity:container!=*web*', ['anti-affinity s_web required'], /^$/],
    ['affinity:com.docker.compose.service!=web', ['anti-affinity s_web required'], /^$/],
    ['affinity:tier!=back', ['anti-affinity s_db required', 'anti-affinity s_cache required'], /^$/],
    [
      'affinity:tier==back',
      ['affinity s_db', 'affinity s_cache'],
      /only a preference, because it matches several/,
    ],
    ['affinity:container==old_db_1', ['affinity old_db required'], /refers to the service old_db/],
    ['affinity:container==x*', [], /is ignored: it matches no service/],
    ['affinity:image==~db', ['affinity s_db'], /^$/],
    ['affinity:image==db', ['affinity s_db'], /only a preference.*do not report their images/],
    ['affinity:image==redis', [], /is ignored: nodes do not report their images/],
    ['constraint:kernelversion==4*', [], /is ignored: nodes do not report kernelversion/],
    ['constraint:node=a', [], /is ignored: write KEY==VALUE/],
  ] as const) {
    it(entry, () => {
      const plan = placed(entry);
      const { affinities = [], constraints } = taskOf(plan, 'web').placement;
      const found = affinities.map(
        ({ kind, service, required }) => `${kind} ${service}${required ? ' required' : ''}`,
      );
      assert.deepEqual([...found, ...constraints], terms);
      assert.match(warningsOf(plan), warning);
    });
  }

  it('a global service has no preferences', () => {
    const plan = stack({ web: 'environment: ["constraint:node==~a"], deploy: {mode: global}' });
    assert.match(warningsOf(plan), /is ignored: a global service/);
  });

  it('an invalid pattern is an error with its line', () => {
    assert.throws(
      () => placed('constraint:node==/(/'),
      /compose\.yml:2: services\.web\.environment: .*invalid pattern/,
    );
  });
});
