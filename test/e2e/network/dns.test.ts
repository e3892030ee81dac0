/**
 * Name resolution on two unfriendly hosts: they drop all input from containers, another program holds port 53, and the
 * first one's resolv.conf has `ndots` and a failing name server, and is replaced by renames.
 * @needs dns
 */
import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { callEngine } from '../../../examples/voting/lib/engine-api.ts';
import { waitFor } from '../../support/wait.ts';
import { Daemon } from '../lib/daemon.ts';
import { Engine } from '../lib/engine.ts';
import { type Host, makeTestBed, type TestBed } from '../lib/hosts.ts';
import { BUSYBOX_IMAGE, makeBusyboxImage } from '../lib/images.ts';
import type { TestProcess } from '../lib/processes.ts';

/** Name servers outside the cluster. The site's and the company's give all of example.test an address of their own. */
const [SITE, COMPANY, REFUSING] = ['10.77.0.254', '10.78.0.5', '10.78.0.6'];
const [FROM_SITE, FROM_COMPANY] = ['192.0.2.1', '192.0.2.2'];
const SLOW = { timeoutMs: 90_000 };
const FIREWALL = `table inet strict { chain input { type filter hook input priority 0; policy drop;
  iifname { "lo", "eth0" } accept; ct state established,related accept; }; }`;

const common = `image: "${BUSYBOX_IMAGE}", deploy: { placement: { constraints: [node.hostname == h1] } }`;
const COMPOSE = `
services:
  web: { image: "${BUSYBOX_IMAGE}", hostname: "web-{{.Node.Hostname}}", networks: [app], deploy: { mode: global } }
  plain: { ${common}, networks: [app], command: [sh, -c, "nslookup -type=a web. >/first; exec sleep 600"] }
  own: { ${common}, networks: [app], dns: [${COMPANY}], dns_opt: ["ndots:3"] }
  inner: { ${common}, networks: [closed] }
  front: { ${common}, networks: [app], ports: ["8081:81"] }
  back: { ${common}, networks: [app], ports: ["8082:81"], hostname: store }
networks: { app: { name: app, attachable: true }, closed: { internal: true } }
`;

let bed: TestBed;
let hosts: readonly [Host, Host];
let engines: readonly [Engine, Engine];
let manager: Daemon;
let siteServer: TestProcess;

function nameServer(host: Host, address: string, ...flags: string[]): TestProcess {
  const quiet = ['-d', '-q', '--conf-file=/dev/null', '--no-resolv', '--no-hosts'];
  const bind = address === '' ? [] : ['--bind-interfaces', `--listen-address=${address}`];
  return host.spawn(['dnsmasq', ...quiet, ...bind, ...flags], `dnsmasq${address}`);
}

/** Replaces the first host's resolv.conf as NetworkManager does. */
async function replaceResolvConf(text: string): Promise<void> {
  await hosts[0].run(['sh', '-c', 'cat >/etc/resolv.new && mv /etc/resolv.new /etc/resolv.conf'], {
    input: text,
  });
}

/** Gives the host an /etc of its own, in which files can be renamed. */
async function overlayEtc(host: Host): Promise<void> {
  const layers = join(host.directory, 'etc');
  mkdirSync(layers);
  const script = `mount -t tmpfs tmpfs "$0" && mkdir "$0/upper" "$0/work" &&
    mount -t overlay overlay -o "lowerdir=/etc,upperdir=$0/upper,workdir=$0/work" /etc &&
    mount --bind "$0/../etc-docker" /etc/docker`;
  await host.run(['sh', '-c', script, layers]);
}

before(async () => {
  bed = await makeTestBed({ hosts: 2 });
  hosts = bed.hosts as [Host, Host];
  engines = [new Engine(hosts[0]), new Engine(hosts[1])];
  siteServer = nameServer(bed.router, SITE, `--address=/example.test/${FROM_SITE}`, '--address=/#/');
  nameServer(bed.client, COMPANY, `--address=/example.test/${FROM_COMPANY}`, '--address=/#/');
  nameServer(bed.client, REFUSING);
  nameServer(hosts[1], '');
  await overlayEtc(hosts[0]);
  await replaceResolvConf(`nameserver ${REFUSING}\nnameserver ${SITE}\nsearch lan\noptions ndots:2\n`);
  await Promise.all(
    engines.map(async (engine, index) => {
      await hosts[index]?.run(['nft', '-f', '-'], { input: FIREWALL });
      await engine.start();
      await makeBusyboxImage(engine);
    }),
  );
  const flagsOf = (index: 0 | 1): string[] => [
    '--advertise-addr',
    hosts[index].address,
    '--engine-host',
    `unix://${engines[index].socketPath}`,
  ];
  manager = new Daemon(hosts[0], 'node');
  await manager.start('init', ...flagsOf(0));
  const token = (await manager.run('join-token', '-q', 'worker')).trim();
  await new Daemon(hosts[1], 'node').start(
    'join',
    ...flagsOf(1),
    '--token',
    token,
    `${hosts[0].address}:2377`,
  );
  const file = join(bed.directory, 'compose.yml');
  writeFileSync(file, COMPOSE);
  await manager.run('stack', 'deploy', '--detach', '--resolve-image', 'never', '-c', file, 's');
  const process = [
    '--name',
    'job',
    '--runtime',
    'process',
    '--network',
    'app',
    '--constraint',
    'node.hostname==h1',
  ];
  await manager.run('service', 'create', '-d', ...process, 'sleep', '600');
  const counts = { s_web: 2, s_plain: 1, s_own: 1, s_inner: 1, s_front: 1, s_back: 1, job: 1 };
  for (const [service, count] of Object.entries(counts))
    await manager.waitForRunning(service, count, SLOW.timeoutMs);
});
after(() => bed.remove());

interface Container {
  readonly Id: string;
  readonly Names: readonly string[];
}

async function containerOf(service: string, engine = engines[0]): Promise<Container> {
  const all = await engine.callJson<Container[]>({ method: 'GET', path: '/containers/json' });
  const found = all.find(({ Names }) => Names[0]?.startsWith(`/${service}.`));
  assert.ok(found !== undefined, `no container of ${service}`);
  return found;
}

async function inContainer(service: string, argv: readonly string[], engine = engines[0]): Promise<string> {
  return (await engine.execInContainer((await containerOf(service, engine)).Id, argv)).output;
}

/** The address that a lookup in the container finds; '' for none. */
async function lookUp(service: string, name: string, engine = engines[0]): Promise<string> {
  const output = await inContainer(service, ['nslookup', '-type=a', `${name}.`], engine);
  return /^Name:.*\nAddress: (.*)$/m.exec(output)?.[1] ?? '';
}

/** Runs dig in the network namespace of a container. */
async function dig(service: string, ...args: string[]): Promise<string> {
  const path = `/containers/${(await containerOf(service)).Id}/json`;
  const { State } = await engines[0].callJson<{ State: { Pid: number } }>({ method: 'GET', path });
  const server = args.some((one) => one.startsWith('@')) ? [] : ['@127.0.0.11'];
  return (
    await hosts[0].run(['nsenter', '-t', String(State.Pid), '-n', 'dig', '+short', ...server, ...args])
  ).trim();
}

test('service names resolve from the first lookup on, on every node, with any ndots', async () => {
  const virtualIp = await lookUp('s_plain', 'web');
  assert.match(virtualIp, /^10\./);
  await waitFor('the first lookup', async () =>
    (await inContainer('s_plain', ['cat', '/first'])).includes(virtualIp),
  );
  assert.equal(await lookUp('s_own', 'web'), virtualIp);
  assert.equal(await lookUp('s_web', 'web', engines[1]), virtualIp);
  assert.equal(await dig('s_plain', '+tcp', 'web.app'), virtualIp);
  assert.match(await inContainer('s_plain', ['cat', '/etc/resolv.conf']), /search lan\noptions ndots:2/);
  assert.match(await inContainer('s_own', ['cat', '/etc/resolv.conf']), /options ndots:3/);
});

test('a task of another node is found by its host name, container name and id, and by its address', async () => {
  const { Id, Names } = await containerOf('s_web', engines[1]);
  const name = Names[0]?.slice(1) ?? '';
  const address = await waitFor('the host name', async () => (await lookUp('s_plain', 'web-h2')) || false);
  assert.equal(address, (await inContainer('s_web', ['hostname', '-i'], engines[1])).trim());
  for (const other of [name, `${name}.app`, Id.slice(0, 12)])
    assert.equal(await lookUp('s_plain', other), address);
  assert.equal(await dig('s_plain', '-x', address), `${name}.app.`);
});

test('tasks of one node that both publish ports find each other by host name on their own network', async () => {
  const address = await waitFor('the task', async () => (await lookUp('s_front', 'tasks.back')) || false);
  assert.equal(await lookUp('s_front', 'store'), address);
});

test("other names go to the host's servers, or to the service's own", async () => {
  assert.equal(await lookUp('s_plain', 'tasks.example.test'), FROM_SITE);
  assert.equal(await dig('s_plain', '+tcp', 'www.example.test'), FROM_SITE);
  assert.equal(await lookUp('s_own', 'www.example.test'), FROM_COMPANY);
});

test('no query leaves an internal network, and other machines get no response', async () => {
  assert.match(await lookUp('s_inner', 'inner'), /^10\./);
  assert.equal(await lookUp('s_inner', 'secret.example.test'), '');
  assert.equal(await lookUp('s_plain', 'public.example.test'), FROM_SITE);
  await waitFor('the log of the later query', () => siteServer.output().includes('public.example.test'));
  assert.doesNotMatch(siteServer.output(), /secret/);
  const gateway = /default via (\S+)/.exec(await inContainer('s_plain', ['ip', 'route']))?.[1] ?? '';
  await bed.router.run(['ip', 'route', 'add', gateway, 'via', hosts[0].address]);
  const { code } = await bed.client.exec(['dig', '+time=1', '+tries=1', `@${gateway}`, 'web']);
  assert.equal(code, 9, 'dig reports no response');
});

/** Docker's client, talking to swarmd on the first host. */
async function docker(...args: string[]): Promise<string> {
  const argv = ['docker', '-H', `unix://${manager.socketPath}`, ...args];
  return (await hosts[0].run(argv, SLOW)).trim();
}

test('a container that is connected later resolves services and keeps its other names', async () => {
  await docker('network', 'create', 'local');
  const start = ['--stop-signal', 'KILL', '--network', 'local', BUSYBOX_IMAGE];
  await docker('run', '-d', '--name', 'neighbor', ...start);
  await docker('create', '--name', 'late.1', ...start);
  await docker('network', 'connect', 'app', 'late.1');
  const virtualIp = await lookUp('s_plain', 'web');
  const assertOtherNames = async (): Promise<void> => {
    assert.match(await lookUp('late', 'neighbor'), /^172\./);
    assert.equal(await lookUp('late', 'www.example.test'), FROM_SITE);
  };
  for (const verb of ['start', 'restart']) {
    await docker(verb, 'late.1');
    assert.equal(await lookUp('late', 'web'), virtualIp);
    assert.match(await lookUp('late', 'web-h2'), /^10\./);
    await assertOtherNames();
  }
  const [, gateway] = /^nameserver (.*)/m.exec(await inContainer('late', ['cat', '/etc/resolv.conf'])) ?? [];
  assert.match(await dig('late', '+tcp', 'neighbor', `@${gateway}`), /^172\./);
  await manager.kill();
  assert.equal(await lookUp('late', 'web'), virtualIp);
  await assertOtherNames();
  await manager.start('daemon');
  await manager.waitForRunning('s_plain', 1, SLOW.timeoutMs);
  await docker('restart', 'late.1');
  await waitFor('the restarted daemon', async () => (await lookUp('late', 'web')) === virtualIp, SLOW);
  await docker('network', 'disconnect', 'app', 'late.1');
  assert.equal(await lookUp('late', 'web'), '');
  await assertOtherNames();
  assert.match(await inContainer('late', ['cat', '/etc/resolv.conf']), /^nameserver 127\.0\.0\.11$/m);
});

test('a container that is created with several networks, as by Compose, resolves the names of all', async () => {
  for (const mode of ['local', 'app']) {
    const json = {
      Image: BUSYBOX_IMAGE,
      HostConfig: { NetworkMode: mode },
      NetworkingConfig: { EndpointsConfig: { local: {}, app: { Aliases: [`from-${mode}`] } } },
    };
    await callEngine(manager.socketPath, {
      method: 'POST',
      path: `/containers/create?name=${mode}.1`,
      json,
      ...SLOW,
    });
    await docker('start', `${mode}.1`);
    assert.equal(await lookUp(mode, 'web'), await lookUp('s_plain', 'web'));
    assert.match(await lookUp(mode, 'neighbor'), /^172\./);
    await waitFor('its alias', async () => (await lookUp('s_plain', `from-${mode}`)) !== '');
  }
});

test('swarmd network connect serves a running container of the default bridge, and registers its name', async () => {
  await docker('run', '-d', '--name', 'tool.1', BUSYBOX_IMAGE);
  await manager.run('network', 'connect', 'app', 'tool.1');
  assert.equal(await lookUp('tool', 'web'), await lookUp('s_plain', 'web'));
  assert.equal(await lookUp('tool', 'www.example.test'), FROM_SITE);
  await waitFor(
    'its name on the other node',
    async () => (await lookUp('s_web', 'tool.1', engines[1])) !== '',
  );
  await manager.run('network', 'disconnect', 'app', 'tool.1');
  assert.equal(await lookUp('tool', 'www.example.test'), FROM_SITE);
});

test("docker run honors its own ndots or the host's, and resolves services", async () => {
  for (const [ndots, flags] of [
    [2, []],
    [4, ['--dns-opt', 'ndots:4']],
  ] as const) {
    const name = `ndots${ndots}`;
    await docker('run', '-d', '--name', `${name}.1`, '--network', 'app', ...flags, BUSYBOX_IMAGE);
    assert.match(
      await inContainer(name, ['cat', '/etc/resolv.conf']),
      new RegExp(`^options.* ndots:${ndots}$`, 'm'),
    );
    assert.equal(await lookUp(name, 'web'), await lookUp('s_plain', 'web'));
    assert.equal(await lookUp(name, 'www.example.test'), FROM_SITE);
  }
});

test("running containers and processes follow a replaced resolv.conf, and keep the cluster's names", async () => {
  await replaceResolvConf(`nameserver ${COMPANY}\n`);
  await waitFor('the new server', async () => (await lookUp('s_plain', 'www.example.test')) === FROM_COMPANY);
  const found = await manager.run(
    'exec',
    'job',
    'sh',
    '-c',
    'getent ahostsv4 web; getent ahostsv4 www.example.test',
  );
  assert.ok(found.includes(await lookUp('s_plain', 'web')) && found.includes(FROM_COMPANY), found);
});

test('a published port 53 does not capture the queries of tasks', async () => {
  const publish = [
    '-p',
    'mode=host,published=53,target=53,protocol=udp',
    '--constraint',
    'node.hostname==h1',
  ];
  await manager.run(
    'service',
    'create',
    '-d',
    '--no-resolve-image',
    '--name',
    'ns',
    ...publish,
    BUSYBOX_IMAGE,
  );
  await manager.waitForRunning('ns', 1, SLOW.timeoutMs);
  assert.match(await lookUp('s_plain', 'web'), /^10\./);
});
