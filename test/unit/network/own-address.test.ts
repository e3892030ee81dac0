/** A task is known by the address on its first network, whichever others it has. */
import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import type { Task } from '../../../src/model/objects.ts';
import type { AssignedNetwork } from '../../../src/model/session/messages.ts';
import { foundIn, ownAddressRules, taskAddresses } from '../../../src/network/plan/own-address.ts';
import { RulePlanner } from '../../../src/network/plan/rule-planner.ts';
import { taskNetworking } from '../../../src/network/task-networking.ts';
import { containerCreateOptions } from '../../../src/worker/runtime/docker/container-options.ts';
import { HostsFiles, hostsText } from '../../../src/worker/runtime/docker/hosts-files.ts';
import { seesProcessesOf } from '../../../src/worker/runtime/docker/liveness.ts';
import { endpoint, network, routing } from '../../support/fixtures/routing.ts';
import { makeTask, plainSetup } from '../../support/fixtures/worker.ts';

const ingress = network('ingress', 4096, { ingress: true });
const back = network('back', 4097);
const front = network('front', 4098);
const networks = [ingress, back, front];
const byId = routing({ networks }).networks;
const facts = { overlay: true, gatewayDns: true, mtuOf: () => 1_450 };
const CONTAINER_ID = 'c0ffee012345'.padEnd(64, 'f');

function taskOn(on: readonly AssignedNetwork[], container: object = {}, spec: object = {}): Task {
  return makeTask({
    container,
    spec: { runtime: 'docker', ...spec },
    networks: on.map(({ id, subnet }) => ({
      networkId: id,
      address: subnet.replace('0/', '5/'),
      aliases: [],
    })),
  });
}

function planOf(task: Task) {
  const networking = { ...taskNetworking(task, networks, facts), isPaired: true as const };
  const plan = containerCreateOptions(task, { ...plainSetup, networking }, { nodeId: 'n', clusterId: 'c' });
  return { plan, networking };
}

/** The lines that follow those for loopback and multicast. */
function hostsOf(task: Task): string[] | undefined {
  const { plan, networking } = planOf(task);
  return hostsText(plan.body, networking, CONTAINER_ID)?.trimEnd().split('\n').slice(6);
}

test("the host name stays the container's id, and leads to the declared networks in their order", () => {
  assert.deepEqual(hostsOf(taskOn([back, ingress])), ['10.16.1.5\tc0ffee012345']);
  assert.deepEqual(hostsOf(taskOn([front, back, ingress])), [
    '10.16.2.5\tc0ffee012345',
    '10.16.1.5\tc0ffee012345',
  ]);
});

test("a pod with one address gets a file too, which starts with Kubernetes' comment", () => {
  const textOf = (on: readonly AssignedNetwork[], traits: object): string | null => {
    const task = taskOn(on, { hostname: 'web' });
    return hostsText(
      planOf(task).plan.body,
      { ...taskNetworking(task, networks, facts), ...traits },
      CONTAINER_ID,
    );
  };
  const pod = { isPod: true };
  assert.match(textOf([back], pod) ?? '', /^# Kubernetes-managed hosts file\.\n.*10\.16\.1\.5\tweb\n$/s);
  assert.deepEqual([textOf([back], {}), textOf([], pod)], [null, null]);
});

test("the file has the service's entries, and each address of the host name once", () => {
  const container = { hostname: 'db', domainname: 'shop.test', hosts: ['2001:db8::1 far'] };
  assert.deepEqual(hostsOf(taskOn([back, ingress], container)), [
    '10.16.1.5\tdb.shop.test db',
    '2001:db8::1\tfar',
  ]);
});

test("the engine's file stays if it alone knows an address, or the service mounts its own", () => {
  assert.equal(hostsOf(taskOn([back, ingress], { hosts: ['host-gateway node'] })), undefined);
  const mounts = [{ type: 'bind', source: '/etc/hosts', target: '/etc/hosts' }];
  assert.equal(hostsOf(taskOn([back, ingress], { mounts })), undefined);
});

const host = 'unix:///run/docker.sock';
const engine = { host, remapsUsers: false, usesSelinux: false, defaultRuntime: 'runc' };

test('the file lasts as long as its task, and is left out where it cannot work', async (t) => {
  if (!seesProcessesOf(host)) return t.skip('runs in a PID namespace');
  const dataDir = mkdtempSync(join(tmpdir(), 'swarmd-hosts-'));
  t.after(() => rmSync(dataDir, { recursive: true }));
  const task = taskOn([back, ingress]);
  const { plan, networking } = planOf(task);
  const mountedBy = async (files: HostsFiles) => await files.mount(task.id, plan, networking);
  const files = new HostsFiles(engine, dataDir);
  const mounted = await mountedBy(files);
  await mounted.fill?.(CONTAINER_ID);
  const { Source = '' } = mounted.plan.body.HostConfig?.Mounts?.at(-1) ?? {};
  assert.match(readFileSync(Source, 'utf8'), /\n10\.16\.1\.5\tc0ffee012345\n$/);
  await files.keepOnly(async () => [task.id]);
  assert.deepEqual(readdirSync(join(dataDir, 'hosts-files')), [task.id]);
  await files.keepOnly(async () => []);
  assert.deepEqual(readdirSync(join(dataDir, 'hosts-files')), []);

  assert.equal(files.disableAfter(new Error('no such image')), false);
  assert.equal(files.disableAfter(new Error(`bind source path does not exist: ${Source}`)), true);
  writeFileSync(join(dataDir, 'file'), '');
  for (const without of [
    files,
    new HostsFiles(engine, join(dataDir, 'file')),
    new HostsFiles({ ...engine, remapsUsers: true }, dataDir),
    new HostsFiles({ ...engine, defaultRuntime: 'runsc' }, dataDir),
  ])
    assert.deepEqual(await mountedBy(without), { plan });
});

test('a task needs rules only with several addresses, and a runtime whose sockets the kernel sees', () => {
  const expected = { own: '10.16.1.5', ingress: '10.16.0.5', further: ['10.16.2.5'], ports: [] };
  assert.deepEqual(taskAddresses(taskOn([back, front, ingress]), byId), expected);
  for (const only of [back, ingress]) assert.equal(taskAddresses(taskOn([only]), byId), null);
  assert.equal(taskAddresses(taskOn([back, ingress], {}, { engineRuntime: 'runsc' }), byId), null);
});

test("an address that the engine chose is read from the namespace, if that is the task's", () => {
  const trie = (...local: string[]): string =>
    local.map((address) => `  |-- ${address}\n     /32 host LOCAL\n`).join('');
  const addresses = { own: '', ingress: '10.16.0.5', further: [], ports: [] };
  assert.equal(foundIn(addresses, trie('127.0.0.1', '10.16.0.5', '172.18.0.2'))?.own, '172.18.0.2');
  assert.equal(foundIn(addresses, trie('127.0.0.1', '172.18.0.2')), null);
  assert.equal(foundIn(addresses, trie('10.16.0.5', '172.18.0.2', '172.19.0.2')), null);
});

test('a further network is passed on only at the ports that are open to everyone', () => {
  const port = { protocol: 'tcp', publishedPort: 0, publishMode: 'ingress' } as const;
  const ports = [
    { ...port, targetPort: 80 },
    { ...port, targetPort: 9000, hostIps: ['127.0.0.1'] },
  ];
  const rules = ownAddressRules({ own: '10.16.1.5', ingress: '', further: ['10.16.2.5'], ports });
  assert.deepEqual(rules.match(/\S.* dnat to .*/g), [
    'tcp dport { 80 } ip daddr != 10.16.1.5 dnat to 10.16.1.5',
  ]);
});

test("a task's ingress address is open to the tasks of its node that are on its first network", () => {
  const features = { bridgeNetfilter: true, policyRouting: true, conntrackTimeouts: true };
  const endpoints = [[back], [back, front], [front], [back]].map((own, index) => ({
    ...endpoint('web', index, {
      on: [...own, ingress].map((one) => [one, one.subnet.replace('0/24', `1${index}`)] as const),
    }),
    nodeId: (index === 3 ? 'node-b' : 'node-a') as Task['nodeId'] & string,
  }));
  const settings = { nodeId: 'node-a', address: '192.0.2.1', features };
  const [table] = new RulePlanner().plan(routing({ networks, endpoints }), settings).tables;
  const callers = [...(table?.sets.get('neighbours')?.elements ?? [])].map(([address, verdict]) => [
    address,
    [...(table?.sets.get(verdict.replace('jump ', ''))?.elements.keys() ?? [])],
  ]);
  assert.deepEqual(Object.fromEntries(callers), {
    '10.16.0.10': ['10.16.0.10', '10.16.0.11'],
    '10.16.0.11': ['10.16.0.10', '10.16.0.11'],
    '10.16.0.12': ['10.16.0.11', '10.16.0.12'],
  });
});
