/** A cluster with an engine on every host, for the tests and the benchmark of cluster images. */
import { mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { waitFor } from '../../support/wait.ts';
import { Daemon } from './daemon.ts';
import { Engine } from './engine.ts';
import type { Host } from './hosts.ts';

export interface EngineNode {
  readonly host: Host;
  readonly engine: Engine;
  readonly daemon: Daemon;
  readonly id: string;
  /** Runs the `docker` command against the node's engine. */
  docker(...args: string[]): Promise<string>;
}

export interface NodeSettings {
  readonly role: 'manager' | 'worker';
  /** The engine's `daemon.json`. */
  readonly engineConfig?: object;
  /** The swarmd to run, if not the one under test. */
  readonly command?: readonly string[];
  /** More flags of the daemon. */
  readonly flags?: readonly string[];
}

/** Starts a node on each host. The first creates the cluster. */
export async function startEngineCluster(
  hosts: readonly Host[],
  settings: readonly NodeSettings[],
): Promise<EngineNode[]> {
  const engines = await Promise.all(
    hosts.map(async (host, index) => {
      const config = join(host.directory, 'daemon.json');
      writeFileSync(config, JSON.stringify(settings[index]?.engineConfig ?? {}));
      const engine = new Engine(host, ['--config-file', config]);
      await engine.start();
      return engine;
    }),
  );
  const nodes: EngineNode[] = [];
  for (const [index, engine] of engines.entries()) {
    const { host } = engine;
    const address = `unix://${engine.socketPath}`;
    const daemon = new Daemon(host, 'node');
    daemon.command = settings[index]?.command ?? daemon.command;
    // Three engines and their nodes share the machine.
    daemon.readyTimeoutMs = 90_000;
    const flags = [
      '--advertise-addr',
      host.address,
      '--engine-host',
      address,
      ...(settings[index]?.flags ?? []),
    ];
    const [first] = nodes;
    if (first === undefined) await daemon.start('init', ...flags);
    else {
      const tokens = await first.daemon.call('cluster.tokens', { rotate: null });
      const token = tokens[settings[index]?.role ?? 'worker'];
      await daemon.start('join', '--token', token, ...flags, `${first.host.address}:2377`);
    }
    const id = await waitFor('the node id', async () => (await daemon.call('info', {})).nodeId || undefined);
    const docker = (...args: string[]) =>
      host.run(['docker', '-H', address, ...args], { timeoutMs: 300_000 });
    nodes.push({ host, engine, daemon, id, docker });
  }
  await waitFor('all nodes', async () => {
    const listed = (await nodes[0]?.daemon.call('node.list', {})) ?? [];
    const ready = listed.filter(
      ({ status, description }) => status.state === 'ready' && description.runtimes.includes('docker'),
    );
    return ready.length === hosts.length;
  });
  return nodes;
}

/** Returns a new directory with the nodes' logs and the tasks of a stack. */
export async function saveLogs(nodes: readonly EngineNode[], stack: string): Promise<string> {
  const directory = mkdtempSync(join(tmpdir(), `${stack}-logs-`));
  for (const { host, daemon, engine } of nodes) {
    const tasks = await daemon.run('stack', 'ps', '--no-trunc', stack).catch(String);
    for (const [name, text] of Object.entries({ tasks, daemon: daemon.log(), engine: engine.log() }))
      writeFileSync(join(directory, `${host.name}-${name}.log`), text);
  }
  return directory;
}
