/**
 * After any sequence of routing states, the kernel is the same with the netlink executor, with the iproute executor,
 * and on a node that received only the last state. `node test/compliance/kernel-sequences.test.ts RUNS [SEED]` runs
 * more cases.
 * @needs hosts
 */
import assert from 'node:assert/strict';
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import * as fc from 'fast-check';
import { callEngine } from '../../examples/voting/lib/engine-api.ts';
import { projectRoot } from '../../tools/imports/check.ts';
import { type KernelState, kernelStateOf } from '../support/kernel/state.ts';
import type { RoutingLists } from '../support/network-agent.ts';
import { routingStates } from '../support/fixtures/routing-states.ts';
import { waitFor } from '../support/wait.ts';

const [RUNS = '2', SEED = '1'] = process.argv.slice(2);
const ADDRESS = '192.0.2.1';
const program = join(projectRoot, 'test/support/network-agent.ts');

/** Changes by other programs for which the kernel sends a notification. */
const NOTIFIED_DRIFTS = [
  'nft flush ruleset',
  'nft delete table ip swarmd',
  'nft flush table bridge swarmd',
  'nft flush chain ip swarmd prerouting',
  'iptables -F',
  'ip link del vx4096',
  'ip link del sw4096',
  'ip link del sw4097',
  'ip link set sw4097 down',
  'ip route flush proto 93',
  'ip route flush table all proto 93',
  'ip -6 route flush table all proto 93',
  'ip rule flush protocol 93',
  'ip neigh flush nud permanent',
  'bridge fdb flush dev vx4096',
] as const;
const DRIFTS = [
  // Keeps the number of elements, so only the digest can detect it.
  'nft flush map ip swarmd ways; add element ip swarmd ways { 02:00:00:00:00:02 : 0x5d000002 }',
  'iptables -D FORWARD -j SWARMD-FORWARD',
  'ip link set vx4097 nomaster',
  'ip link set sw4096 address 02:00:00:00:00:01',
  'ip neigh replace 10.16.0.2 lladdr 02:00:00:00:00:02 dev sw4096 nud permanent',
  ...NOTIFIED_DRIFTS,
] as const;

/** The data plane of one node in a network namespace of its own. */
class PlainNode {
  readonly #directory = mkdtempSync(join(tmpdir(), 'swarmd-kernel-'));
  readonly #flags: readonly string[];
  #process: ChildProcess | null = null;

  constructor(...flags: string[]) {
    this.#flags = flags;
  }

  get pid(): number {
    return this.#process?.pid ?? 0;
  }

  get log(): string {
    return readFileSync(join(this.#directory, 'log'), 'utf8');
  }

  async start(): Promise<void> {
    const setup = `iptables -P FORWARD ACCEPT; ip6tables -P FORWARD ACCEPT; ip link set lo up; ip link add up0 type veth; ip addr add ${ADDRESS}/24 dev up0; ip link set up0 up`;
    const agent = [
      process.execPath,
      ...this.#flags,
      program,
      `${this.#directory}/socket`,
      'none',
      'node-a',
      ADDRESS,
    ];
    const script = `${setup}; exec ${agent.join(' ')} 2>${this.#directory}/log`;
    this.#process = spawn('setpriv', ['--pdeathsig', 'KILL', '--', 'unshare', '--net', 'sh', '-c', script], {
      stdio: 'ignore',
      env: { ...process.env, NETWORK_AGENT_DNS: 'rules-only' },
    });
    await waitFor('the node', async () => {
      await this.#call('GET', '/status');
      return true;
    });
  }

  async update(state: RoutingLists): Promise<void> {
    await this.#call('POST', '/update', state);
    await this.#call('POST', '/followed');
  }

  async check(): Promise<void> {
    await this.#call('POST', '/check');
  }

  async removeAll(): Promise<void> {
    await this.#call('POST', '/remove-all');
  }

  state(): KernelState {
    return kernelStateOf(this.pid);
  }

  /** Runs a command in the node's namespace, and returns the state before the node can repair it. */
  undo(command: string): KernelState {
    this.#process?.kill('SIGSTOP');
    execFileSync('nsenter', ['-t', String(this.pid), '-n', ...command.split(' ')]);
    const left = this.state();
    this.#process?.kill('SIGCONT');
    return left;
  }

  end(): void {
    this.#process?.kill('SIGKILL');
    rmSync(this.#directory, { recursive: true, force: true });
  }

  async #call(method: 'GET' | 'POST', path: string, json?: unknown): Promise<void> {
    await callEngine(`${this.#directory}/socket`, { method, path, json, timeoutMs: 60_000 });
  }
}

const [byNetlink, byTools, fresh] = [
  new PlainNode(),
  new PlainNode('--no-experimental-ffi'),
  new PlainNode(),
];
const nodes = [byNetlink, byTools, fresh];
let bare: KernelState;

before(async () => {
  await Promise.all(nodes.map((node) => node.start()));
  bare = fresh.state();
});
after(() => {
  for (const node of nodes) node.end();
});

test('property: a sequence of states gives the same kernel as the last state alone, and removal leaves nothing', async () => {
  const states = fc.array(routingStates, { minLength: 2, maxLength: 5 });
  const each = async (all: readonly RoutingLists[]): Promise<void> => {
    for (const state of all) {
      await Promise.all([byNetlink.update(state), byTools.update(state)]);
      assert.deepEqual(byNetlink.state(), byTools.state());
    }
    await fresh.update(all.at(-1) as RoutingLists);
    assert.deepEqual(byNetlink.state(), fresh.state());
    for (const node of nodes) {
      await node.removeAll();
      assert.deepEqual(node.state(), bare);
    }
  };
  await fc.assert(fc.property(states, each), {
    // Shrinking would take minutes.
    endOnFailure: true,
    numRuns: Number(RUNS),
    seed: Number(SEED),
  });
  for (const node of nodes) assert.doesNotMatch(node.log, / (WARN|ERROR) /);
});

test('changes by other programs are repaired by the next check', async () => {
  const [state] = await fc.sample(
    routingStates.filter(
      ({ networks, endpoints }) => networks.length === 3 && endpoints.length > 5 && endpoints.length < 100,
    ),
    { numRuns: 1, seed: Number(SEED) },
  );
  const both = [byNetlink, byTools];
  await Promise.all(both.map((node) => node.update(state as RoutingLists)));
  const planned = byNetlink.state();
  // Table digests are recorded only after a check interval without changes.
  for (const _ of [1, 2]) await Promise.all(both.map((node) => node.check()));
  for (const command of DRIFTS) {
    for (const node of both) assert.notDeepEqual(node.undo(command), planned, command);
    await Promise.all(both.map((node) => node.check()));
    for (const node of both) assert.deepEqual(node.state(), planned, command);
  }
  for (const command of NOTIFIED_DRIFTS) {
    assert.notDeepEqual(byNetlink.undo(command), planned, command);
    await waitFor(`${command}, repaired without a periodic check`, () =>
      isDeepStrictEqual(byNetlink.state(), planned),
    );
  }
});
