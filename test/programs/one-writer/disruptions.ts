/** What operators and faults do to a database. Each disruption returns what ends it. */
import { join } from 'node:path';
import type { EngineNode } from '../../e2e/lib/engine-cluster.ts';
import type { TestBed } from '../../e2e/lib/hosts.ts';
import { waitFor } from '../../support/wait.ts';
import { partition } from '../cluster.ts';
import { type Database, PASSWORD } from './database.ts';

export interface Scene {
  readonly bed: TestBed;
  readonly database: Database;
  /** The node that this round disrupts. */
  readonly victim: EngineNode;
  /** A node that it spares, which takes the commands. */
  readonly manager: EngineNode;
  readonly round: number;
}

export type Repair = () => Promise<unknown>;

/** Repeats the command until it succeeds, as an operator would during an election. */
async function swarmd({ bed, manager, round }: Scene, ...args: string[]): Promise<void> {
  const order = round % 2 === 0 ? 'stop-first' : 'start-first';
  const env = { BED: bed.directory, PASSWORD, REVISION: String(round), ORDER: order };
  const attempt = async (): Promise<boolean> => {
    const { code, stderr } = await manager.daemon.cli(args, { env });
    if (code !== 0) throw new Error(stderr);
    return true;
  };
  await waitFor(`swarmd ${args.join(' ')}`, attempt, { timeoutMs: 90_000, everyMs: 1_000 });
}

export async function deploy(scene: Scene): Promise<null> {
  const file = join(import.meta.dirname, 'compose.yml');
  await swarmd(scene, 'stack', 'deploy', '-d', '--resolve-image', 'never', '-c', file, 'trial');
  return null;
}

function scale(scene: Scene, replicas: number): Promise<void> {
  return swarmd(scene, 'service', 'scale', '-d', `${scene.database.service}=${replicas}`);
}

function updateNode(scene: Scene, ...flags: string[]): Promise<void> {
  return swarmd(scene, 'node', 'update', ...flags, scene.victim.id);
}

function restartDaemon({ daemon, engine }: EngineNode): Repair {
  return async () => {
    if (!daemon.running) await daemon.start('daemon', '--engine-host', `unix://${engine.socketPath}`);
  };
}

export const disruptions: Readonly<Record<string, (scene: Scene) => Promise<Repair | null>>> = {
  deploy,
  async 'scale to 0 and back'(scene) {
    await scale(scene, 0);
    await scale(scene, 1);
    return null;
  },
  async 'update and roll back'(scene) {
    const { service } = scene.database;
    await swarmd(scene, 'service', 'update', '-d', '--env-add', `UPDATE=${scene.round}`, service);
    await swarmd(scene, 'service', 'rollback', '-d', service);
    return null;
  },
  async drain(scene) {
    await updateNode(scene, '--availability', 'drain');
    return () => updateNode(scene, '--availability', 'active');
  },
  async 'move by label'(scene) {
    await updateNode(scene, '--label-add', `${scene.database.name}=no`);
    return () => updateNode(scene, '--label-add', `${scene.database.name}=yes`);
  },
  async 'cut the cable'({ bed, victim }) {
    const link = ['ip', 'link', 'set', `port-${victim.host.name}`];
    await bed.router.run([...link, 'down']);
    return () => bed.router.run([...link, 'up']);
  },
  'cut from the other hosts, but not from the client': ({ bed, victim }) => partition(bed, victim),
  async 'kill the daemon'({ victim }) {
    await victim.daemon.kill();
    return restartDaemon(victim);
  },
  async 'stop the daemon'({ victim }) {
    await victim.daemon.stop();
    return restartDaemon(victim);
  },
  async 'kill the engine'({ victim }) {
    await victim.engine.kill();
    return () => victim.engine.start();
  },
  async 'kill the containers'({ victim: { engine } }) {
    if (!engine.running) return null;
    const running = await engine.callJson<{ Id: string }[]>({ method: 'GET', path: '/containers/json' });
    // A container may exit first.
    await Promise.allSettled(
      running.map(({ Id }) => engine.call({ method: 'POST', path: `/containers/${Id}/kill` })),
    );
    return null;
  },
};
