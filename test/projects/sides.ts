/** The two sides of a comparison, on one test bed: `docker-compose` on one host, and `swarmd compose` on the others. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { type EngineNode, startEngineCluster } from '../e2e/lib/engine-cluster.ts';
import { Engine } from '../e2e/lib/engine.ts';
import type { Host, TestBed } from '../e2e/lib/hosts.ts';
import type { ExecResult } from '../e2e/lib/processes.ts';

export interface Side {
  /** Commands run on the host of the first. */
  readonly engines: readonly [Engine, ...Engine[]];
  /** Where this side's copy of a project belongs. Only the first host has it. */
  directoryOf(project: string): string;
  /** Runs a Compose command in that directory, without the caller's variables. */
  exec(project: string, args: readonly string[]): Promise<ExecResult>;
}

export interface Sides {
  readonly compose: Side;
  readonly swarmd: Side;
}

function sideOf(engines: Side['engines'], command: readonly string[]): Side {
  const [{ host, socketPath }] = engines;
  const directoryOf = (project: string): string => join(host.directory, 'projects', project);
  return {
    engines,
    directoryOf,
    exec(project, args) {
      const directory = directoryOf(project);
      const variables = Object.entries({
        PATH: process.env['PATH'],
        PWD: directory,
        HOME: join(directory, '.home'),
        XDG_CACHE_HOME: join(host.directory, 'cache'),
        DOCKER_CONFIG: join(host.directory, 'docker-config'),
        DOCKER_HOST: `unix://${socketPath}`,
        DOCKER_BUILDKIT: '0',
      }).map(([name, value]) => `${name}=${value}`);
      return host.exec(['env', '-i', '-C', directory, ...variables, ...command, ...args], {
        timeoutMs: 240_000,
      });
    },
  };
}

export async function startSides(bed: TestBed): Promise<Sides> {
  const [alone, first, ...others] = bed.hosts as [Host, Host, ...Host[]];
  const projects = join(first.directory, 'projects');
  mkdirSync(projects);
  for (const host of others) await host.run(['mount', '-t', 'tmpfs', 'tmpfs', projects]);
  const engine = new Engine(alone);
  const [nodes] = await Promise.all([startEngineCluster([first, ...others], []), engine.start()]);
  const [manager, ...workers] = nodes as [EngineNode, ...EngineNode[]];
  const { socketPath, command } = manager.daemon;
  return {
    compose: sideOf([engine], ['docker-compose']),
    swarmd: sideOf(
      [manager.engine, ...workers.map((node) => node.engine)],
      [`SWARMD_HOST=unix://${socketPath}`, ...command, 'compose'],
    ),
  };
}
