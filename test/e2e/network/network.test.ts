/**
 * The data plane on three hosts with an engine each: overlay, names, virtual addresses, published ports, and what must
 * not disturb them. The third host has no tasks.
 *
 * @needs hosts
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { callEngine, callEngineJson } from '../../../examples/voting/lib/engine-api.ts';
import { defaultTaskSpec } from '../../../src/model/defaults.ts';
import type { EndpointRecord } from '../../../src/model/session/messages.ts';
import type { TaskNetworking } from '../../../src/worker/types.ts';
import { projectRoot } from '../../../tools/imports/check.ts';
import { endpoint, network, service } from '../../support/fixtures/routing.ts';
import { waitFor as waitBriefly } from '../../support/wait.ts';
import { Engine } from '../lib/engine.ts';
import { type Host, makeTestBed, type TestBed } from '../lib/hosts.ts';
import { BUSYBOX_IMAGE, makeBusyboxImage } from '../lib/images.ts';

/** Engines, agents and kernels of three hosts share a few processors. */
const waitFor: typeof waitBriefly = (what, condition, options) =>
  waitBriefly(what, condition, { timeoutMs: 90_000, ...options });

const PUBLISHED = 8080;
const DATAGRAMS = join(projectRoot, 'test/support/datagrams.ts');
const VIRTUAL_IP = '10.16.1.250';
const VIRTUAL_IP6 = 'fd16:1::fa';
const BIG_BYTES = 8 * 1024 * 1024;

interface AgentStatus {
  readonly capabilities: { readonly mode: string; readonly missing: readonly string[] };
  readonly virtualIps: boolean;
  readonly networks: readonly {
    readonly networkId: string;
    readonly state: string;
    readonly error: string;
  }[];
  readonly dns: readonly { readonly networkId: string | null; readonly state: string }[];
  readonly ingress: readonly { readonly port: number; readonly state: string; readonly backends: number }[];
}

/** A host with its engine and the data plane under test. */
interface Node {
  readonly host: Host;
  readonly engine: Engine;
  readonly agent: string;
  /** Last octet of its gateway on every network. */
  readonly gateway: number;
}

let bed: TestBed;
const nodes: Node[] = [];

function nodeAt(index: number): Node {
  return nodes[index] as Node;
}

function networksOf(node: Node, names: readonly string[]): ReturnType<typeof network>[] {
  return names.map((name) => {
    const vni = name === 'ingress' ? 4096 : 4097;
    const prefix = `10.16.${vni - 4096}`;
    return network(name, vni, {
      ingress: name === 'ingress',
      gateway: `${prefix}.${node.gateway}/24`,
      ...(name === 'app' ? { subnet6: 'fd16:1::/64', gateway6: `fd16:1::${node.gateway}/64` } : {}),
      peerList: nodes
        .filter((other) => other !== node)
        .map((other) => [other.host.address, `${prefix}.${other.gateway}`] as const),
    });
  });
}

async function update(
  endpoints: readonly EndpointRecord[],
  names: readonly string[] = ['app', 'ingress'],
): Promise<void> {
  const { ports, ...web } = service('shop_web', { stack: 'shop', tcp: [[PUBLISHED, 80]] });
  const udp = { protocol: 'udp', publishedPort: PUBLISHED, targetPort: 53, publishMode: 'ingress' };
  for (const node of nodes) {
    const networks = networksOf(node, names);
    const virtualIps = networks
      .filter(({ ingress }) => !ingress)
      .map(({ id }) => ({ networkId: id, address: `${VIRTUAL_IP}/24`, address6: `${VIRTUAL_IP6}/64` }));
    const services = [{ ...web, ports: [...ports, udp], virtualIps }];
    const json = { networks, services, endpoints };
    await callEngine(node.agent, { method: 'POST', path: '/update', json });
    await callEngine(node.agent, { method: 'POST', path: '/followed', timeoutMs: 90_000 });
  }
}

async function status(node: Node): Promise<AgentStatus> {
  return await callEngineJson<AgentStatus>(node.agent, { method: 'GET', path: '/status' });
}

/** The endpoint record of task `slot` on `node`. */
function webTask(node: Node, slot: number): EndpointRecord {
  const [app, ingress] = networksOf(node, ['app', 'ingress']);
  const record = endpoint('shop_web', slot, {
    nodeId: node.host.name,
    nodeAddress: node.host.address,
    on: [
      [app as ReturnType<typeof network>, `10.16.1.${10 + slot}`, ['web']],
      [ingress as ReturnType<typeof network>, `10.16.0.${10 + slot}`],
    ],
  });
  const networks = record.networks.map((one) =>
    one.networkId === app?.id ? { ...one, address6: `fd16:1::${10 + slot}/64` } : one,
  );
  return { ...record, networks };
}

/** Makes the container of a task as a worker would, and returns its id. */
async function runTask(node: Node, record: EndpointRecord): Promise<string> {
  const task = {
    id: record.taskId,
    serviceAnnotations: { name: 'shop_web', labels: {} },
    spec: defaultTaskSpec,
    status: { state: 'preparing' },
    networks: record.networks,
  };
  const plan = await callEngineJson<TaskNetworking>(node.agent, {
    method: 'POST',
    path: '/prepare',
    json: task,
  });
  const [first, ...others] = plan.attachments;
  assert.ok(first !== undefined);
  // `/cgi-bin/who` and the datagram server say who answers and whom it sees.
  const serve = `mkdir -p /www/cgi-bin; echo ${record.taskId} > /www/index.html;
    printf '#!/bin/sh\\necho; echo ${record.taskId} $REMOTE_ADDR\\n' > /www/cgi-bin/who; chmod +x /www/cgi-bin/who;
    head -c ${BIG_BYTES} /dev/zero > /www/big; exec httpd -f -p 80 -h /www`;
  const at = ({ address, address6 }: TaskNetworking['attachments'][number]): unknown => ({
    IPAMConfig: { IPv4Address: address, ...(address6 === undefined ? {} : { IPv6Address: address6 }) },
  });
  const { Id: id } = await node.engine.callJson<{ Id: string }>({
    method: 'POST',
    path: `/containers/create?name=${record.taskId}`,
    json: {
      Image: BUSYBOX_IMAGE,
      Cmd: ['/bin/sh', '-c', serve],
      HostConfig: { NetworkMode: first.engineNetwork, Dns: plan.dnsServers, Init: true },
      NetworkingConfig: { EndpointsConfig: { [first.engineNetwork]: at(first) } },
    },
  });
  for (const other of others) {
    const json = { Container: id, EndpointConfig: at(other) };
    await node.engine.call({ method: 'POST', path: `/networks/${other.engineNetwork}/connect`, json });
  }
  await node.engine.call({ method: 'POST', path: `/containers/${id}/start` });
  const { State: state } = await node.engine.callJson<{ State: { Pid: number } }>({
    method: 'GET',
    path: `/containers/${id}/json`,
  });
  const inside = ['nsenter', '-t', String(state.Pid), '-n'];
  node.host.spawn([...inside, process.execPath, DATAGRAMS, 'serve', '53', record.taskId], record.taskId);
  return id;
}

async function inTask(node: Node, task: EndpointRecord, ...argv: string[]): Promise<string> {
  const { code, output } = await node.engine.execInContainer(task.taskId, argv);
  assert.equal(code, 0, `${argv.join(' ')}: ${output}`);
  return output;
}

/** What the task answers over `url` from inside another one. */
async function get(node: Node, task: EndpointRecord, url: string): Promise<string> {
  return (await inTask(node, task, 'timeout', '5', 'wget', '-q', '-O', '-', url)).trim();
}

/** What the datagram service behind the published port answers. */
async function askUdp(from: Host, address: string): Promise<string> {
  return await from.run([process.execPath, DATAGRAMS, 'ask', address, String(PUBLISHED)]);
}

/** Who answered and whom it saw. */
function who(body: string): string {
  return body.trim().replace(/\[::ffff:(.*)\]/, '$1');
}

/** Both tasks reach each other by address and name. */
async function assertReach(one: EndpointRecord, two: EndpointRecord): Promise<void> {
  const [a, b] = [nodeAt(0), nodeAt(1)];
  await waitFor('the tasks to reach each other', async () => {
    assert.equal(await get(a, one, 'http://10.16.1.12/'), two.taskId);
    return true;
  });
  assert.equal(await get(b, two, 'http://10.16.1.11/'), one.taskId);
  assert.equal(await get(a, one, 'http://web.2/'), two.taskId);
  assert.equal(await get(b, two, 'http://shop_web.1/'), one.taskId);
}

before(async () => {
  bed = await makeTestBed({ hosts: 3 });
  await Promise.all(
    bed.hosts.map(async (host, index) => {
      const engine = new Engine(host, ['--live-restore']);
      await engine.start();
      await makeBusyboxImage(engine);
      const agent = join(host.directory, 'agent.sock');
      const program = join(projectRoot, 'test/support/network-agent.ts');
      host.spawn([process.execPath, program, agent, engine.socketPath, host.name, host.address], 'agent');
      nodes[index] = { host, engine, agent, gateway: index + 2 };
    }),
  );
  for (const node of nodes) await waitFor('the agent', () => status(node));
});

after(() => bed.remove());

test('three hosts: overlay, names, virtual IPs, published ports', async (t) => {
  const [a, b, c] = [nodeAt(0), nodeAt(1), nodeAt(2)];
  const [one, two] = [webTask(a, 1), webTask(b, 2)];
  const both = [one, two];

  await t.test('all are in overlay mode and build their networks', async () => {
    await update([]);
    for (const node of nodes) {
      const ready = await waitFor('networks and name servers', async () => {
        const now = await status(node);
        assert.deepEqual(
          [now.capabilities.mode, now.capabilities.missing, now.virtualIps],
          ['overlay', [], true],
        );
        assert.deepEqual(
          now.networks.map(({ state }) => state),
          ['ready', 'ready'],
        );
        assert.deepEqual(
          now.dns.map(({ state }) => state),
          ['listening', 'listening', 'listening'],
        );
        return now;
      });
      assert.ok(ready.ingress.some(({ port, state }) => port === PUBLISHED && state === 'listening'));
    }
  });

  await t.test('tasks reach each other across hosts, also where forwarding is dropped', async () => {
    await runTask(a, one);
    await runTask(b, two);
    await update(both);
    await assertReach(one, two);
    for (const policy of ['1', '0', '1']) {
      for (const { host } of nodes) {
        await host.run(['iptables', '-P', 'FORWARD', 'DROP']);
        await host.run(['sysctl', '-qw', `net.bridge.bridge-nf-call-iptables=${policy}`]);
      }
      await assertReach(one, two);
    }
  });

  await t.test('names: service, alias, tasks., unknown', async () => {
    const tasks = ['10.16.1.11', '10.16.1.12'];
    for (const [name, addresses] of [
      ['web', [VIRTUAL_IP]],
      ['shop_web', [VIRTUAL_IP]],
      ['tasks.web', tasks],
    ] as const) {
      const output = await inTask(a, one, 'nslookup', name);
      for (const address of addresses) assert.match(output, new RegExp(address.replaceAll('.', '\\.')));
    }
    const { code } = await a.engine.execInContainer(one.taskId, ['nslookup', 'tasks.nobody']);
    assert.notEqual(code, 0);
  });

  await t.test('large packets pass, and large answers arrive whole', async () => {
    // 1,450 bytes in all: the largest packet of the overlay.
    await inTask(a, one, 'ping', '-c', '1', '-W', '2', '-s', '1422', '10.16.1.12');
    const size = await inTask(a, one, 'sh', '-c', 'timeout 20 wget -q -O - http://10.16.1.12/big | wc -c');
    assert.equal(size.trim(), String(BIG_BYTES));
  });

  await t.test(
    'a virtual address leads to every task, also to the caller itself; they see who calls',
    async () => {
      const seen = new Set<string>();
      for (let i = 0; i < 4; i++) seen.add(who(await get(a, one, `http://${VIRTUAL_IP}/cgi-bin/who`)));
      assert.deepEqual(
        [...seen].filter((line) => line.startsWith(two.taskId)),
        [`${two.taskId} 10.16.1.11`],
      );
      assert.ok(
        [...seen].some((line) => line.startsWith(one.taskId)),
        [...seen].join(),
      );
      const six = new Set<string>();
      for (let i = 0; i < 4; i++) six.add(who(await get(a, one, `http://[${VIRTUAL_IP6}]/cgi-bin/who`)));
      assert.ok(six.has(`${two.taskId} [fd16:1::11]`), [...six].join());
      const byHost = await b.host.fetch(`http://${VIRTUAL_IP}/`);
      assert.equal(byHost.status, 200);
    },
  );

  await t.test('a published port shows the client’s own address on every node, tcp and udp', async () => {
    for (const { host } of nodes) {
      const at = `${host.address}:${PUBLISHED}`;
      const answers = new Set<string>();
      for (let i = 0; i < 4; i++) {
        answers.add(who((await bed.client.fetch(`http://${at}/cgi-bin/who`)).body));
      }
      answers.add(await askUdp(bed.client, host.address));
      // A task of the node itself is preferred.
      const tasks = host === a.host ? [one] : host === b.host ? [two] : both;
      assert.deepEqual(
        [...answers].toSorted(),
        tasks.map(({ taskId }) => `${taskId} ${bed.client.address}`),
        at,
      );
      const args = ['-sS', '-m', '20', `http://${at}/big`, '-o', '/dev/null', '-w', '%{size_download}'];
      assert.equal(await bed.client.run(['curl', ...args]), String(BIG_BYTES));
    }
  });

  await t.test('nodes and tasks are clients too', async () => {
    for (const { host } of nodes) {
      for (const other of nodes) {
        const { status: code } = await host.fetch(`http://${other.host.address}:${PUBLISHED}/`);
        assert.equal(code, 200, `${host.name} calls ${other.host.name}`);
      }
      await get(a, one, `http://${host.address}:${PUBLISHED}/`);
    }
    const { status: code } = await c.host.fetch(`http://127.0.0.1:${PUBLISHED}/`);
    assert.equal(code, 200, 'on loopback, too');
  });

  await t.test('what a host keeps to its loopback address no task reaches', async () => {
    const own = a.host.spawn(['busybox', 'httpd', '-f', '-p', '127.0.0.1:9999', '-h', '/'], 'own');
    await waitFor('it to listen', () => a.host.fetch('http://127.0.0.1:9999/'));
    const { State: state } = await a.engine.callJson<{ State: { Pid: number } }>({
      method: 'GET',
      path: `/containers/${one.taskId}/json`,
    });
    const inside = (line: string): Promise<string> =>
      a.host.run(['nsenter', '-t', String(state.Pid), '-n', 'sh', '-c', line]);
    // As a task could that may do all with its own network.
    await inside(`sysctl -qw net.ipv4.conf.all.route_localnet=1; ip addr del 127.0.0.1/8 dev lo;
      ip route add 127.0.0.1 via 10.16.0.${a.gateway} src 10.16.0.11`);
    await assert.rejects(inside('curl -s -m 2 http://127.0.0.1:9999/'), /exit code 28/);
    await inside('ip route del 127.0.0.1; ip addr add 127.0.0.1/8 dev lo');
    await own.stop(5_000);
  });

  await t.test('a task that is no endpoint any more has no name and gets no connections', async () => {
    await update([one]);
    const output = await inTask(b, two, 'nslookup', 'tasks.web');
    assert.doesNotMatch(output, /10\.16\.1\.12/);
    for (let i = 0; i < 3; i++) {
      const { body } = await bed.client.fetch(`http://${b.host.address}:${PUBLISHED}/`);
      assert.equal(body.trim(), one.taskId);
    }
    await update(both);
  });

  await t.test('a killed engine and a hand that undoes things are mended', async () => {
    await b.engine.kill();
    await assertPublished();
    await b.engine.start();
    await b.host.run(['iptables', '-F', 'SWARMD-FORWARD']);
    await b.host.run(['ip', 'link', 'del', 'vx4097']);
    await a.host.run(['bridge', 'fdb', 'flush', 'dev', 'vx4097']);
    await a.host.run(['nft', 'delete', 'table', 'ip', 'swarmd']);
    // The proxy is there without the rules, and after them.
    await assertPublished();
    await c.host.run(['ip', 'rule', 'flush', 'protocol', '93']);
    await waitFor('the overlay to be mended', async () => {
      const rules = await b.host.run(['iptables', '-S', 'FORWARD']);
      const accepts = await b.host.run(['iptables', '-S', 'SWARMD-FORWARD']);
      return /-j DOCKER-USER\n-A FORWARD -j SWARMD-FORWARD\n/.test(rules) && accepts.includes('-j ACCEPT');
    });
    await assertReach(one, two);
    await waitFor('the rules to be back', async () => {
      await a.host.run(['nft', 'list', 'table', 'ip', 'swarmd']);
      return (await c.host.run(['ip', 'rule'])).includes('proto 93');
    });
  });

  await t.test('a network that is no longer wanted stays while a container uses it', async () => {
    await update([], ['ingress']);
    const names = async (): Promise<string> => await a.host.run(['ip', '-br', 'link']);
    await waitFor('the removal to be refused', async () => {
      const { networks } = await status(a);
      return networks.some(({ state, error }) => state === 'leaving' && /used by a container/.test(error));
    });
    assert.match(await names(), /sw4097/);
    assert.equal(await get(a, one, 'http://10.16.1.12/'), two.taskId);
    for (const node of nodes) await node.engine.removeContainers();
    await waitFor('the network to go', async () => !/sw4097|vx4097/.test(await names()));
    assert.match(await names(), /sw4096/);
  });

  await t.test('remove-all leaves nothing behind', async () => {
    for (const node of nodes) {
      const left = await callEngineJson<string[]>(node.agent, { method: 'POST', path: '/remove-all' });
      assert.deepEqual(left, []);
      assert.doesNotMatch(await node.host.run(['ip', '-br', 'link']), /sw40|vx40/);
      assert.doesNotMatch(await node.host.run(['iptables', '-S']), /SWARMD/);
      assert.doesNotMatch(await node.host.run(['nft', 'list', 'tables']), /swarmd/);
      assert.doesNotMatch(await node.host.run(['ip', 'rule']), /proto 93/);
      assert.equal(await node.host.run(['ip', 'route', 'show', 'table', 'all', 'proto', '93']), '');
    }
  });

  async function assertPublished(): Promise<void> {
    const { status: code } = await bed.client.fetch(`http://${a.host.address}:${PUBLISHED}/`);
    assert.equal(code, 200);
  }
});
