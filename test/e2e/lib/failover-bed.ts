/** Three managers and a worker on hosts of their own, without engines. Each runs one task of a global service. */
import type { NodeView } from '../../../src/model/api.ts';
import { waitFor } from '../../support/wait.ts';
import { Daemon } from './daemon.ts';
import { type Host, makeTestBed, type TestBed } from './hosts.ts';

export interface Machine {
  readonly host: Host;
  readonly daemon: Daemon;
}

/** For each host name, what a failure elsewhere must leave as it is: the node's state, since when, and its task. */
export type Standing = ReadonlyMap<string, string>;

const SERVICE = 'app';
const WAIT = { everyMs: 100 };

export class FailoverBed {
  readonly managers: readonly Machine[];
  readonly worker: Machine;
  readonly #bed: TestBed;
  readonly #unplugged = new Set<Machine>();

  private constructor(bed: TestBed) {
    const machines = bed.hosts.map((host) => ({ host, daemon: new Daemon(host, 'node') }));
    // Three daemons start at once.
    for (const { daemon } of machines) daemon.readyTimeoutMs = 120_000;
    this.#bed = bed;
    this.managers = machines.slice(0, 3);
    this.worker = machines[3] as Machine;
  }

  static async create(): Promise<FailoverBed> {
    const bed = new FailoverBed(await makeTestBed({ hosts: 4 }));
    const [first, ...others] = [bed.managers, bed.worker].flat() as [Machine, ...Machine[]];
    const flags = ({ host }: Machine): string[] => [
      '--advertise-addr',
      host.address,
      '--engine-host',
      'none',
    ];
    await first.daemon.start('init', ...flags(first));
    const tokens = await first.daemon.call('cluster.tokens', { rotate: null });
    await Promise.all(
      others.map((machine) => {
        const token = machine === bed.worker ? tokens.worker : tokens.manager;
        return machine.daemon.start(
          'join',
          ...flags(machine),
          '--token',
          token,
          `${first.host.address}:2377`,
        );
      }),
    );
    const service = ['--name', SERVICE, '--mode', 'global', '--runtime', 'process'];
    await first.daemon.run('service', 'create', '-d', ...service, 'sleep', '86400');
    return bed;
  }

  remove(): void {
    this.#bed.remove();
  }

  /** The daemon of a manager that is plugged in. */
  get #manager(): Daemon {
    return (this.managers.find((machine) => !this.#unplugged.has(machine)) as Machine).daemon;
  }

  async #node({ host }: Machine): Promise<NodeView | undefined> {
    const nodes = await this.#manager.call('node.list', {});
    return nodes.find(({ description }) => description.hostname === host.name);
  }

  leader(): Promise<Machine> {
    const find = async (): Promise<Machine | undefined> => {
      for (const machine of this.managers)
        if ((await this.#node(machine))?.managerStatus?.leader) return machine;
      return undefined;
    };
    return waitFor('a leader', find, WAIT);
  }

  async #standing(): Promise<Standing> {
    const tasks = (await this.#manager.tasks(SERVICE)).filter(
      ({ desiredState, status }) => desiredState === 'running' && status.state === 'running',
    );
    const nodes = await this.#manager.call('node.list', {});
    return new Map(
      nodes.map(({ id, description, status }) => {
        const task = tasks.find(({ nodeId }) => nodeId === id);
        return [description.hostname, `${status.state} since ${status.since} with task ${task?.id}`];
      }),
    );
  }

  /** Waits until every manager is reachable, and every node is ready and runs its task. */
  async untilHealthy(): Promise<Standing> {
    const isHealthy = async (): Promise<boolean> => {
      const nodes = await (await this.leader()).daemon.call('node.list', {});
      const reachable = nodes.filter(({ managerStatus }) => managerStatus?.reachable === true);
      return (
        reachable.length === this.managers.length && nodes.every(({ status }) => status.state === 'ready')
      );
    };
    await waitFor('all nodes to be ready', isHealthy, WAIT);
    await this.#manager.waitForRunning(SERVICE, this.#bed.hosts.length, 60_000);
    return await this.#standing();
  }

  /** Names of the hosts whose node was down since then, or whose task is another. */
  async changedSince(before: Standing): Promise<string[]> {
    const now = await this.#standing();
    return [...before].flatMap(([name, standing]) => (now.get(name) === standing ? [] : [name]));
  }

  async untilDown(machine: Machine): Promise<void> {
    const isDown = async (): Promise<boolean> => (await this.#node(machine))?.status.state === 'down';
    await waitFor(`${machine.host.name} to be down`, isDown, WAIT);
  }

  /** Drops the packets between a machine and `peer`, or all others. Nobody gets a reset or an ICMP error. */
  async cut(machine: Machine, peer?: Machine): Promise<void> {
    if (peer === undefined) this.#unplugged.add(machine);
    const from = peer === undefined ? '' : `ip saddr ${peer.host.address}`;
    const to = peer === undefined ? '' : `ip daddr ${peer.host.address}`;
    const rules = `table inet cut {
      chain input { type filter hook input priority -300; iifname eth0 ${from} drop; }
      chain output { type filter hook output priority -300; oifname eth0 ${to} drop; }
    }`;
    await machine.host.run(['nft', '-f', '-'], { input: `${rules}\n` });
  }

  async reconnect(machine: Machine): Promise<void> {
    await machine.host.run(['nft', 'delete', 'table', 'inet', 'cut']);
    this.#unplugged.delete(machine);
  }
}
