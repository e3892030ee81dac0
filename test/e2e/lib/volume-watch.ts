/** Follows volume operations through the API, the daemons' logs and the engines' events. */
import { join } from 'node:path';
import { hasEnded } from '../../../src/model/volumes/objects.ts';
import type { VolumeOperationView } from '../../../src/model/volumes/views.ts';
import { waitFor } from '../../support/wait.ts';
import type { EngineNode } from './engine-cluster.ts';

/** What {@link logSince} needs of a daemon. */
export const LOG_FLAGS = ['--log-level', 'debug', '--log-format', 'json'];
export const STEP_BEGINS = 'a volume step begins';

export interface LogEntry {
  readonly atMs: number;
  readonly host: string;
  readonly message: string;
  readonly step?: string;
  readonly command?: string;
  readonly durationMs?: number;
}

/** Returns a reader of the steps and restic processes from now on, oldest first. */
export function logSince(nodes: readonly EngineNode[]): () => LogEntry[] {
  const offsets = nodes.map(({ daemon }) => daemon.log().length);
  const read = ({ daemon, host }: EngineNode, index: number): LogEntry[] =>
    (
      daemon
        .log()
        .slice(offsets[index])
        .match(/^\{.*"message":"(a volume step|restic) .*\n/gm) ?? []
    )
      .map((line) => JSON.parse(line))
      .map((entry) => ({ ...entry, atMs: Date.parse(entry.time), host: host.name }));
  return () => nodes.flatMap(read).sort((a, b) => a.atMs - b.atMs);
}

export interface ContainerEvent {
  readonly atMs: number;
  readonly host: string;
  readonly action: string;
}

/** Returns a reader of what happens to the containers from now on, oldest first. */
export function containerEvents(nodes: readonly EngineNode[]): () => ContainerEvent[] {
  const filters = ['start', 'kill', 'die', 'pause', 'unpause'].map((action) => `--filter=event=${action}`);
  const followers = nodes.map(({ host, engine }) => {
    const options = [`--since=${Date.now() / 1_000}`, `--format={{.TimeNano}} ${host.name} {{.Action}}`];
    return host.spawn(
      ['docker', '-H', `unix://${engine.socketPath}`, 'events', ...filters, ...options],
      'events',
    );
  });
  return () =>
    followers
      .flatMap((follower) => follower.output().split('\n').slice(0, -1))
      .map((line) => line.split(' '))
      .map(([nanoseconds, host = '', action = '']) => ({ atMs: Number(nanoseconds) / 1e6, host, action }))
      .sort((a, b) => a.atMs - b.atMs);
}

export function operationEnd(
  { daemon }: EngineNode,
  ref: string,
  timeoutMs: number,
): Promise<VolumeOperationView> {
  const probe = async (): Promise<VolumeOperationView> => {
    const operation = await daemon.call('volume.operation', { ref }, 5_000);
    if (!hasEnded(operation)) throw new Error(JSON.stringify(operation));
    return operation;
  };
  return waitFor('the end of the operation', probe, { timeoutMs, everyMs: 250 });
}

export function volumeDirectory({ host }: EngineNode, name: string): string {
  return join(host.directory, 'engine/data/volumes', name, '_data');
}
