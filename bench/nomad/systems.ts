/**
 * The two systems with equal settings: one process that is both server and node, with its Raft log on disk; tasks as root
 * with their output kept; stop-first updates that go on as soon as a new task runs.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { defaultUpdateConfig } from '../../src/model/defaults.ts';
import type { ServiceSpec } from '../../src/model/spec.ts';
import { Daemon, plainPlace } from '../../test/e2e/lib/daemon.ts';
import { NODE_FLAGS, waitUntilReady } from '../../test/integration/lib/cluster.ts';
import { waitFor } from '../../test/support/wait.ts';
import { benchServiceSpec } from '../lib/services.ts';

export interface SystemOptions {
  readonly directory: string;
  readonly tasks: number;
  readonly parallelism: number;
}

export interface System {
  /** Creates the service, or updates it to this command. Returns once that is stored. */
  deploy(command: readonly string[]): Promise<void>;
  /** Whether the API reports all tasks of the last deployment as running, and no other. */
  isDeployed(): Promise<boolean>;
}

const NAME = 'bench';
const READY_TIMEOUT_MS = 120_000;

export async function startSwarmd({ directory, tasks, parallelism }: SystemOptions): Promise<System> {
  const daemon = new Daemon(plainPlace(directory), 'swarmd');
  daemon.readyTimeoutMs = READY_TIMEOUT_MS;
  await daemon.start('init', ...NODE_FLAGS);
  await waitUntilReady(daemon, daemon);
  const base = benchServiceSpec({ name: NAME, image: '', replicas: tasks });
  let last: { readonly meta: { readonly version: number }; readonly specVersion: number } | null = null;
  return {
    async deploy(command) {
      const spec: ServiceSpec = {
        ...base,
        task: { ...base.task, runtime: 'process', container: { ...base.task.container, command } },
        update: { ...defaultUpdateConfig, parallelism, monitorMs: 0 },
      };
      last = await (last === null
        ? daemon.call('service.create', { spec })
        : daemon.call('service.update', { ref: NAME, version: last.meta.version, spec }));
    },
    async isDeployed() {
      const running = (await daemon.tasks(NAME)).filter(({ status }) => status.state === 'running');
      return (
        running.length === tasks && running.every(({ specVersion }) => specVersion === last?.specVersion)
      );
    },
  };
}

function nomadConfig(directory: string): string {
  return `
    data_dir = "${join(directory, 'nomad')}"
    bind_addr = "127.0.0.1"
    disable_update_check = true
    advertise {
      http = "127.0.0.1"
      rpc = "127.0.0.1"
      serf = "127.0.0.1"
    }
    server {
      enabled = true
      bootstrap_expect = 1
    }
    client {
      enabled = true
      network_interface = "lo"
      cpu_total_compute = 10000
      # The defaults would delete old allocations during the update.
      gc_max_allocs = 10000
      gc_disk_usage_threshold = 99
      options = {
        "driver.allowlist" = "raw_exec"
        "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,consul,vault"
      }
    }
    consul {
      auto_advertise = false
      server_auto_join = false
      client_auto_join = false
    }
    vault {
      enabled = false
    }
    plugin "raw_exec" {
      config {
        enabled = true
      }
    }
  `;
}

async function callNomad<T>(path: string, body?: object): Promise<T> {
  const request = body === undefined ? {} : { method: 'POST', body: JSON.stringify(body) };
  const response = await fetch(`http://127.0.0.1:4646/v1/${path}`, request);
  if (!response.ok) throw new Error(`Nomad: ${path}: ${await response.text()}`);
  return (await response.json()) as T;
}

export async function startNomad({ directory, tasks, parallelism }: SystemOptions): Promise<System> {
  const config = join(directory, 'nomad.hcl');
  writeFileSync(config, nomadConfig(directory));
  const agent = plainPlace(directory).spawn(['nomad', 'agent', '-config', config], 'nomad');
  type Node = {
    readonly Status: string;
    readonly Drivers: { readonly raw_exec?: { readonly Healthy: boolean } };
  };
  const isReady = async (): Promise<boolean> =>
    (await callNomad<Node[]>('nodes')).some(
      (node) => node.Status === 'ready' && node.Drivers.raw_exec?.Healthy === true,
    );
  await waitFor('Nomad', async () => !agent.running || (await isReady()), {
    timeoutMs: READY_TIMEOUT_MS,
    everyMs: 100,
  });
  if (!agent.running) throw new Error(`Nomad ended:\n${agent.output()}`);
  let version = -1;
  return {
    async deploy([command, ...args]) {
      const task = {
        Name: NAME,
        Driver: 'raw_exec',
        Config: { command, args },
        // Nomad has no task without reservations.
        Resources: { CPU: 10, MemoryMB: 32 },
        LogConfig: { MaxFiles: 1, MaxFileSizeMB: 1 },
      };
      const group = {
        Name: NAME,
        Count: tasks,
        Update: { MaxParallel: parallelism, HealthCheck: 'task_states', MinHealthyTime: 0 },
        EphemeralDisk: { SizeMB: 10 },
        Tasks: [task],
      };
      await callNomad('jobs', { Job: { ID: NAME, Type: 'service', TaskGroups: [group] } });
      version++;
    },
    async isDeployed() {
      const all = await callNomad<{ ClientStatus: string; JobVersion: number }[]>(
        'allocations?task_states=false',
      );
      const running = all.filter(({ ClientStatus }) => ClientStatus === 'running');
      return running.length === tasks && running.every(({ JobVersion }) => JobVersion === version);
    },
  };
}
