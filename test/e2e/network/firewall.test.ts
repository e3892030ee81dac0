/**
 * Two hosts with an engine each, and what their administrator does to the firewall. The tests build on one another.
 * @needs firewalls
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { waitFor as waitBriefly } from '../../support/wait.ts';
import { Daemon } from '../lib/daemon.ts';
import { Engine } from '../lib/engine.ts';
import { type Host, makeTestBed, type TestBed } from '../lib/hosts.ts';
import { BUSYBOX_IMAGE, makeBusyboxImage } from '../lib/images.ts';

const waitFor: typeof waitBriefly = (what, condition) => waitBriefly(what, condition, { timeoutMs: 90_000 });

/** Every task serves ports 80 and 9000. */
const SERVE = 'mkdir /www; echo served > /www/index.html; httpd -p 80 -h /www; httpd -p 9000 -h /www';
const onHost = (name: string, rest: string): string =>
  `{image: "${BUSYBOX_IMAGE}", deploy: {placement: {constraints: [node.hostname==${name}]}}, ${rest}}`;
const COMPOSE = `
services:
  shop: ${onHost('h2', 'networks: [app], ports: ["8080:80"]')}
  blog: ${onHost('h1', 'networks: [app], ports: ["8081:80", {published: 8085, target: 80, x-proxy-protocol: v1}]')}
  admin: ${onHost('h2', 'networks: [back], ports: ["127.0.0.1:8082:80", "[::1]:8082:80", {published: 8083, target: 80, mode: host, host_ip: 127.0.0.1}, {published: 8084, target: 9000, mode: host}]')}
networks: {app: {}, back: {}}
`;

interface Node {
  readonly host: Host;
  readonly engine: Engine;
  readonly daemon: Daemon;
}

/** A task, with its addresses on the ingress network and on its own. */
interface Placed {
  readonly node: Node;
  readonly container: string;
  readonly pid: number;
  readonly ingress: string;
  readonly own: string;
}

let bed: TestBed;
let one: Node;
let two: Node;
let shop: Placed;
let blog: Placed;
let admin: Placed;

async function placed(node: Node, service: string): Promise<Placed> {
  const [task] = await one.daemon.waitForRunning(`s_${service}`, 1, 90_000);
  const bare = (address = ''): string => address.split('/')[0] ?? '';
  const { id } = JSON.parse(await one.daemon.run('network', 'inspect', 'ingress'))[0] as { id: string };
  const ingress = task?.networks.find(({ networkId }) => networkId === id);
  return {
    node,
    container: task?.status.container?.containerId ?? '',
    pid: task?.status.container?.pid ?? 0,
    ingress: bare(ingress?.address),
    own: bare(task?.networks.find((other) => other !== ingress)?.address),
  };
}

before(async () => {
  bed = await makeTestBed({ hosts: 2 });
  [one, two] = bed.hosts.map((host) => ({
    host,
    engine: new Engine(host, ['--live-restore']),
    daemon: new Daemon(host, 'node'),
  })) as [Node, Node];
  const flags = ({ host, engine }: Node): string[] => [
    '--advertise-addr',
    host.address,
    '--engine-host',
    `unix://${engine.socketPath}`,
  ];
  await Promise.all(
    [one, two].map(({ engine }) => engine.start().then(() => makeBusyboxImage(engine, SERVE))),
  );
  await one.daemon.start('init', ...flags(one));
  const token = (await one.daemon.run('join-token', '-q', 'worker')).trim();
  await two.daemon.start('join', ...flags(two), '--token', token, `${one.host.address}:2377`);
  const file = join(bed.directory, 'compose.yml');
  writeFileSync(file, COMPOSE);
  await one.daemon.run('stack', 'deploy', '-c', file, '--resolve-image', 'never', 's');
  [shop, blog, admin] = await Promise.all([placed(two, 'shop'), placed(one, 'blog'), placed(two, 'admin')]);
  bed.client.spawn(['busybox', 'httpd', '-f', '-p', '80', '-h', bed.client.directory], 'httpd');
  writeFileSync(join(bed.client.directory, 'index.html'), 'served\n');
  await everythingWorks();
});
after(() => bed.remove());

/** Whether a connection from a host or task to `target`, as `host:port`, is accepted within a second. */
async function connects(from: Host | Placed, target: string): Promise<boolean> {
  const [, host = '', port = ''] = /^\[?(.*?)\]?:(\d+)$/.exec(target) ?? [];
  const argv = ['nc', '-w', '1', host, port, '-e', 'true'];
  const { code } =
    'container' in from
      ? await from.node.engine.execInContainer(from.container, argv)
      : await from.exec(['busybox', ...argv]);
  return code === 0;
}

type Path = readonly [from: Host | Placed, target: string];

async function open(...paths: Path[]): Promise<void> {
  await Promise.all(
    paths.map(([from, target]) => waitFor(`a connection to ${target}`, () => connects(from, target))),
  );
}

async function closed(...paths: Path[]): Promise<void> {
  const reached = await Promise.all(
    paths.map(async ([from, target]) => ((await connects(from, target)) ? [target] : [])),
  );
  assert.deepEqual(reached.flat(), []);
}

/** Published ports from outside, from a task and on loopback, a service by name, and outbound traffic. */
async function everythingWorks(): Promise<void> {
  for (const address of ['10.77.0.1:8080', '10.77.0.2:8080', '10.77.0.2:8081', '10.77.0.2:8084']) {
    await waitFor(address, async () => (await bed.client.fetch(`http://${address}/`)).body === 'served\n');
  }
  await open(
    [blog, '10.77.0.1:8080'],
    [one.host, '127.0.0.1:8082'],
    [blog, 'shop:9000'],
    [blog, '10.78.0.5:80'],
    [shop, '10.78.0.5:80'],
  );
}

/** Private ports over the ingress network, on the same node and from another, and a network that is not shared. */
function privatePaths(): Path[] {
  return [
    [blog, `${shop.ingress}:9000`],
    [admin, `${shop.ingress}:9000`],
    [shop, `${admin.ingress}:80`],
    [shop, `${admin.own}:9000`],
  ];
}

function sh({ host }: Node, script: string): Promise<string> {
  return host.run(['sh', '-ec', script], { timeoutMs: 120_000 });
}

/** Gives the host its own copy of each directory. */
async function privateCopies(node: Node, ...directories: string[]): Promise<void> {
  for (const directory of directories) {
    const copy = join(node.host.directory, directory.replaceAll('/', '-'));
    await sh(node, `mkdir -p ${directory}; cp -a ${directory} ${copy}; mount --bind ${copy} ${directory}`);
  }
}

/** Runs `script` in the network namespace of a task, with `$device` set to its device that has `address`. */
function onDevice({ node, pid }: Placed, address: string, script: string): Promise<string> {
  const device = `device=$(ip -o addr show to ${address} | cut -d' ' -f2)`;
  return node.host.run(['nsenter', '-t', String(pid), '-n', 'sh', '-ec', `${device}; ${script}`]);
}

test('over the ingress network only published ports pass', async () => {
  await open([blog, `${shop.ingress}:80`], [admin, `${shop.ingress}:80`]);
  await bed.router.run(['ip', 'route', 'add', shop.ingress, 'via', two.host.address]);
  await closed(...privatePaths(), [bed.router, `${shop.ingress}:9000`]);
});

test('link-local IPv6 passes over a shared network, and not over the ingress network', async () => {
  const enable = (host: number): string =>
    `sysctl -qw net.ipv6.conf.$device.disable_ipv6=0; ip addr add fe80::${host}/64 dev $device nodad; printf $device`;
  const pathOver = async (network: 'ingress' | 'own'): Promise<Path> => {
    await onDevice(shop, shop[network], enable(1));
    return [blog, `[fe80::1%${await onDevice(blog, blog[network], enable(2))}]:9000`];
  };
  await open(await pathOver('own'));
  await closed(await pathOver('ingress'));
});

test('a port published on loopback is reachable only there', async () => {
  await open([one.host, '[::1]:8082'], [two.host, '127.0.0.1:8082'], [two.host, '127.0.0.1:8083']);
  // A neighbour that routes the loopback address to the node.
  await bed.router.run([
    'sh',
    '-ec',
    'sysctl -qw net.ipv4.conf.br0.route_localnet=1; ip addr del 127.0.0.1/8 dev lo; ip route add 127.0.0.1 via 10.77.0.2',
  ]);
  await closed(
    ...['10.77.0.1:8082', '10.77.0.2:8082', '10.77.0.2:8083'].map((target): Path => [bed.client, target]),
    [one.host, '10.77.0.1:8082'],
    [blog, '10.77.0.1:8082'],
    [bed.router, '127.0.0.1:8082'],
    [bed.router, '127.0.0.1:8083'],
  );
});

test('frames to a hardware address that the engine chose go to one node', async () => {
  const mac = '9a:00:00:00:00:01';
  await onDevice(shop, shop.own, `ip link set $device address ${mac}`);
  await open([shop, `${blog.own}:9000`]);
  assert.match(await sh(one, 'bridge fdb show'), new RegExp(`${mac} dev vx\\d+ dst 10.77.0.2 `));
});

test('DOCKER-USER comes first, for the proxy too, and again after the engine restarts', async () => {
  const blocked: Path[] = [
    [bed.client, '10.77.0.1:8080'],
    [bed.client, '10.77.0.1:8081'],
    [bed.client, '10.77.0.1:8085'],
  ];
  await open(...blocked);
  await sh(one, 'iptables -I DOCKER-USER -i eth0 -s 10.78.0.5 -j DROP');
  await closed(...blocked);
  await one.engine.stop();
  await one.engine.start();
  await open([blog, '10.77.0.1:8080'], [bed.router, '10.77.0.1:8080']);
  await closed(...blocked);
  await sh(one, 'iptables -D DOCKER-USER 1');
});

test("after a flush everything works again, the engine's own rules too, and nothing more is open", async () => {
  const engineRules = async (): Promise<string> =>
    await sh(two, 'iptables -t nat -S | grep -v " -d 127.0.0.1/"');
  const saved = await engineRules();
  await Promise.all([one, two].map((node) => sh(node, 'nft flush ruleset; iptables -P FORWARD DROP')));
  await everythingWorks();
  assert.equal(await engineRules(), saved);
  await closed(...privatePaths());
});

test("published ports pass the engine's nftables backend, on a network that it protects", async () => {
  const bridge = (await sh(one, `ip -o route get ${blog.ingress} | grep -o 'sw[0-9]*'`)).trim();
  const chain = `filter-forward-in__${bridge}`;
  const input = `table ip docker-bridges {
    chain ${chain} { ct state established,related accept; iifname ${bridge} accept; counter drop; }
    chain filter-FORWARD { type filter hook forward priority 0; oifname ${bridge} jump ${chain}; }
  }`;
  await one.host.run(['nft', '-f', '-'], { input });
  await open([bed.client, '10.77.0.1:8080'], [bed.client, '10.77.0.1:8081']);
});

test('everything works under ufw and firewalld with the documented ports open, also after a reload', async () => {
  await privateCopies(one, '/etc/ufw');
  await privateCopies(two, '/etc/firewalld');
  await sh(
    two,
    'mkdir -p /run/dbus /run/firewalld; for d in /run/dbus /run/firewalld /var/log; do mount -t tmpfs tmpfs $d; done',
  );
  await sh(two, `echo '<zone><port port="4790" protocol="udp"/></zone>' > /etc/firewalld/zones/public.xml`);
  two.host.spawn(['dbus-daemon', '--system', '--nofork', '--nopidfile'], 'dbus');
  await waitFor('the bus', () => sh(two, 'ls /run/dbus/system_bus_socket'));
  two.host.spawn(['firewalld', '--nofork', '--nopid'], 'firewalld');
  await sh(one, 'ufw allow 2377/tcp; ufw allow 4790/udp; ufw --force enable');
  await waitFor('firewalld', () => sh(two, 'firewall-cmd --state'));
  await everythingWorks();
  await Promise.all([sh(one, 'ufw reload'), sh(two, 'firewall-cmd --reload')]);
  await everythingWorks();
  await closed(...privatePaths(), [bed.client, '10.77.0.2:2377']);
});
