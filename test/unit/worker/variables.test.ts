/** A container's environment: variables from secrets and configs, `$(NAME)`, discovery variables and placeholders. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { describesContainers, withoutConcealed } from '../../../src/http/docker/routes/concealed-values.ts';
import { defaultContainerSpec, defaultServiceSpec } from '../../../src/model/defaults.ts';
import type { NetworkId, SecretId, ServiceId } from '../../../src/model/ids.ts';
import { STACK_LABEL } from '../../../src/model/objects.ts';
import { newerTaskSetting } from '../../../src/model/placement/worker-requirements.ts';
import type { AssignedNetwork, ServiceRecord } from '../../../src/model/session/messages.ts';
import type { ContainerSpec, PortConfig } from '../../../src/model/spec.ts';
import { hasPlainBraces, templateProblem } from '../../../src/model/task-template.ts';
import { validateServiceSpec } from '../../../src/model/validation/service.ts';
import { indexValues, MASK, withoutValues } from '../../../src/model/access/value-search.ts';
import { CONCEALED_LABEL } from '../../../src/model/variables/concealed.ts';
import { discoveredServices, type ServiceVariables } from '../../../src/worker/core/variables/discovery.ts';
import { DISCOVERY_BYTES_MAX, resolveVariables } from '../../../src/worker/core/variables/environment.ts';
import { makeTask } from '../../support/fixtures/worker.ts';

function resolve(parts: Partial<ContainerSpec>, secret?: string | Buffer, services: ServiceVariables[] = []) {
  const file = { name: 'PASS', uid: '0', gid: '0', mode: 0o444 };
  const secrets = secret === undefined ? [] : [{ id: 's' as SecretId, name: 'db', file, variable: true }];
  const files = { secrets: new Map([['s', Buffer.from(secret ?? '')]]), configs: new Map() };
  return resolveVariables(
    { ...defaultContainerSpec, expandVariables: true, secrets, ...parts },
    files,
    services,
  );
}

test('$(NAME) is replaced once, and everything else stays', () => {
  const cases = {
    '$(A)-$(A)': '1-1',
    '$$(A)': '$(A)',
    '$$$(A)': '$1',
    '$(MISSING)': '$(MISSING)',
    '$(REF)': '$(A)',
    '$A ${A} $': '$A ${A} $',
    '$(A $$': '$(A $',
    '$()': '$()',
    '$(x$(A))': '$(x$(A))',
    '$(a.b-c)': 'odd',
  };
  const { container } = resolve({ env: ['A=1', 'REF=$$(A)', 'a.b-c=odd'], args: Object.keys(cases) });
  assert.deepEqual(container.args, Object.values(cases));
});

test('a variable sees only earlier ones, and the command sees all', () => {
  const { container } = resolve({ env: ['A=$(B)', 'B=b', 'B=$(B)$(B)'], command: ['$(A)', '$(B)'] });
  assert.deepEqual(
    [container.env, container.command],
    [
      ['A=$(B)', 'B=bb'],
      ['$(B)', 'bb'],
    ],
  );
  assert.deepEqual(resolve({ expandVariables: false, env: ['A=$(PASS)$$'] }, 'x').container.env, [
    'PASS=x',
    'A=$(PASS)$$',
  ]);
});

test('copies of a secret are concealed like the secret, which is no file and is not expanded', () => {
  const env = ['URL=db://$(PASS)', 'COPY=$(URL)', 'PLAIN=1'];
  const { container, concealed } = resolve({ env, command: ['run'], args: ['$(PLAIN)', '$(COPY)'] }, 'a$$b');
  assert.deepEqual(concealed, { env: ['PASS', 'URL', 'COPY'], command: [], args: [1] });
  assert.deepEqual([container.args, container.secrets], [['1', 'db://a$$b'], []]);
});

test('content that no variable can have, and growth without bound, are errors that name no value', () => {
  assert.throws(
    () => resolve({}, 'a\0b'),
    /secret db cannot be the variable PASS: it contains a NUL byte; use it as a file$/,
  );
  assert.throws(() => resolve({}, Buffer.from([0xff])), /not UTF-8/);
  assert.throws(() => resolve({}, 'x'.repeat(131_067)), /smaller than 128 KiB/);
  assert.equal(resolve({}, 'x'.repeat(131_066)).container.env.length, 1);
  assert.throws(
    () => resolve({ env: ['A=x', ...Array<string>(60).fill('A=$(A)$(A)')] }),
    /the variable A is too large/,
  );
  assert.throws(
    () => resolve({ args: Array<string>(20).fill('$(PASS)') }, 'x'.repeat(100_000)),
    /larger than 1 MiB/,
  );
});

const networkId = 'net' as NetworkId;

function selector(name: string, aliases: string[], address = '10.0.0.9/24'): ServiceRecord {
  const ports = [
    { name: 'redis-tls', protocol: 'tcp', port: 6379 },
    { protocol: 'udp', port: 53 },
  ] as const;
  return {
    id: name as ServiceId,
    name,
    stack: name.split('_')[0] ?? '',
    mode: 'vip',
    ports: [],
    virtualIps: address === '' ? [] : [{ networkId, address }],
    selector: { networks: [{ networkId, aliases }], ports },
  };
}

function discover(services: ServiceRecord[], search: string[] = []): readonly ServiceVariables[] {
  const task = makeTask({
    serviceAnnotations: { name: 'shop_web', labels: { [STACK_LABEL]: 'shop' } },
    networks: [{ networkId, address: '10.0.0.3/24', aliases: [] }],
    spec: { discoveryVariables: true },
    container: { dns: { nameservers: [], options: [], search } },
  });
  return discoveredServices(task, {
    task: new Map([[task.id, task]]),
    service: new Map(services.map((one) => [one.id, one])),
    network: new Map([[networkId, { ingress: false } as AssignedNetwork]]),
  });
}

test('a selector service gets the variables that Kubernetes sets', () => {
  assert.deepEqual(Object.fromEntries(discover([selector('shop_my-db', [])])[0] ?? []), {
    MY_DB_SERVICE_HOST: '10.0.0.9',
    MY_DB_SERVICE_PORT: '6379',
    MY_DB_SERVICE_PORT_REDIS_TLS: '6379',
    MY_DB_PORT: 'tcp://10.0.0.9:6379',
    MY_DB_PORT_6379_TCP: 'tcp://10.0.0.9:6379',
    MY_DB_PORT_6379_TCP_PROTO: 'tcp',
    MY_DB_PORT_6379_TCP_PORT: '6379',
    MY_DB_PORT_6379_TCP_ADDR: '10.0.0.9',
    MY_DB_PORT_53_UDP: 'udp://10.0.0.9:53',
    MY_DB_PORT_53_UDP_PROTO: 'udp',
    MY_DB_PORT_53_UDP_PORT: '53',
    MY_DB_PORT_53_UDP_ADDR: '10.0.0.9',
  });
});

test("only the task's namespace counts, and only its stack, whose missing virtual IPs are awaited", () => {
  const services = [
    selector('another_db', ['db.a.svc.cluster.local'], '10.0.0.1/24'),
    selector('another_late', [], ''),
    selector('another_queue', ['queue']),
    selector('shop_db-svc', ['db.a.svc.cluster.local'], '10.0.0.2/24'),
    selector('shop_cache-svc', ['cache.b.svc.cluster.local', 'cache']),
    { ...selector('shop_headless', [], ''), mode: 'dnsrr' as const },
  ];
  const found = discover(services, ['a.svc.cluster.local', 'svc.cluster.local']);
  assert.deepEqual(
    found.map((one) => [...one][0]),
    [['DB_SERVICE_HOST', '10.0.0.2']],
  );
  assert.throws(() => discover([selector('shop_db', [], '')]), { details: { waits: true } });
});

test("thousands of services stay within the limit, and the task's own variables win", () => {
  const services = discover(Array.from({ length: 5_000 }, (_, index) => selector(`shop_s${index}`, [])));
  const { container } = resolve({ env: ['S0_PORT=80'], args: ['$(S999_SERVICE_HOST)'] }, undefined, [
    ...services,
  ]);
  assert.ok(container.env.join(' ').length <= DISCOVERY_BYTES_MAX);
  assert.deepEqual(
    container.env.filter((entry) => /^S(0_PORT|0_SERVICE_PORT|999_PORT)=/.test(entry)),
    ['S0_SERVICE_PORT=6379', 'S0_PORT=80'],
  );
  assert.deepEqual(container.args, ['10.0.0.9']);
});

test('placeholders of the start are for variables only, name a port of the service, and need a new worker', () => {
  const port: PortConfig = { protocol: 'tcp', targetPort: 80, publishedPort: 0, publishMode: 'host' };
  const specOf = (value: string) => makeTask({ container: { command: ['run'], env: [`A=${value}`] } }).spec;
  const check = (value: string, ports: PortConfig[]): string => {
    const endpoint = { mode: 'vip', ports } as const;
    const result = validateServiceSpec({ ...defaultServiceSpec, name: 'web', task: specOf(value), endpoint });
    return result.ok ? '' : result.reason;
  };
  assert.equal(check('{{.Task.Hostname}} {{.Task.Address}} {{.Node.Address}}:{{port 80}}', [port]), '');
  assert.match(check('{{port 80 "udp"}}', [port]), /publishes no port 80\/udp in host mode/);
  assert.match(
    check('', [{ ...port, publishMode: 'ingress', dynamic: true }]),
    /only a port published in host mode/,
  );
  assert.match(templateProblem('{{.Task.Address}}') ?? '', /unknown placeholder/);
  assert.ok(hasPlainBraces('{{ port }}'));
  assert.equal(newerTaskSetting(specOf('{{if eq .Task.Slot "2"}}{{port 80}}{{end}}'))?.level, 6);
  assert.equal(newerTaskSetting(specOf('{{with .Node}}{{.Hostname}}{{end}}')), undefined);
  assert.equal(newerTaskSetting(specOf(''), [{ ...port, dynamic: true }])?.level, 6);
});

test("the engine's descriptions of a container lose the values and nothing else", () => {
  const Labels = { [CONCEALED_LABEL]: JSON.stringify({ env: ['PASS'], command: [], args: [1] }) };
  const described = (pass: string, word: string): string =>
    JSON.stringify({
      Id: 'c',
      Path: 'run',
      Args: ['-p', word],
      State: { Health: { Log: [{ Output: `denied: ${pass}` }] } },
      Config: { Labels, Env: [`PASS=${pass}`, 'A=1'], Entrypoint: ['run'], Cmd: ['-p', word] },
    }).replace(/\}$/, ',"Limit":9223372036854775807}\n');
  assert.equal(withoutConcealed(described('sesame', 'u:sesame')), described(MASK, MASK));
  assert.doesNotMatch(
    withoutConcealed(JSON.stringify([{ Id: 'c', Labels, Command: 'run -p u:sesame' }])),
    /sesame/,
  );
  assert.ok(['/containers/json', '/containers/a/json', '/system/df'].every(describesContainers));
  assert.equal(
    withoutValues('exec: "a\\"bcd": line two', [indexValues(['a"bcd', 'one\nline two'])]),
    `exec: "${MASK}": ${MASK}`,
  );
});
