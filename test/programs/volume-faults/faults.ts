/** The faults of a volume operation. */
import { setTimeout } from 'node:timers/promises';
import type { EngineNode } from '../../e2e/lib/engine-cluster.ts';
import type { TestBed } from '../../e2e/lib/hosts.ts';
import { execCommand } from '../../e2e/lib/processes.ts';
import { LOG_FLAGS } from '../../e2e/lib/volume-watch.ts';

export interface Scene {
  readonly bed: TestBed;
  readonly source: EngineNode;
  /** For a backup, the host of the target. */
  readonly destination: EngineNode;
  readonly leader: EngineNode;
  readonly durationMs: number;
  isOver(): boolean;
}

/** Resolves once it is repaired: with the host that it hit, or null if there was nothing to hit. */
type Fault = (scene: Scene) => Promise<string | null>;
type Role = 'source' | 'destination' | 'leader';

const killDaemon =
  (role: Role): Fault =>
  async (scene) => {
    const { daemon, engine, host } = scene[role];
    await daemon.kill();
    await setTimeout(scene.durationMs);
    await daemon.start('daemon', '--engine-host', `unix://${engine.socketPath}`, ...LOG_FLAGS);
    return host.name;
  };

const cutLink =
  (role: Role): Fault =>
  async (scene) => {
    const { name } = scene[role].host;
    await scene.bed.router.run(['ip', 'link', 'set', `port-${name}`, 'down']);
    await setTimeout(scene.durationMs);
    await scene.bed.router.run(['ip', 'link', 'set', `port-${name}`, 'up']);
    return name;
  };

/** The one that a daemon runs now, or its next. */
const killRestic: Fault = async (scene) => {
  while (!scene.isOver()) {
    for (const { daemon, host } of [scene.source, scene.destination]) {
      const pid = Number.parseInt(
        (await execCommand(['pgrep', '-x', '-P', String(daemon.pid), 'restic'])).stdout,
        10,
      );
      if (pid > 0 && (await execCommand(['kill', '-KILL', String(pid)])).code === 0) return host.name;
    }
    await setTimeout(100);
  }
  return null;
};

export const faults: Readonly<Record<string, Fault>> = {
  'kill the source': killDaemon('source'),
  'kill the destination': killDaemon('destination'),
  'kill the leader': killDaemon('leader'),
  'kill restic': killRestic,
  'cut off the source': cutLink('source'),
  'cut off the destination': cutLink('destination'),
  'cut off the leader': cutLink('leader'),
};
