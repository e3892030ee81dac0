/** A cluster with one task on a volume full of files, and the timing of operations on it. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type EngineNode, startEngineCluster } from '../../test/e2e/lib/engine-cluster.ts';
import type { Host } from '../../test/e2e/lib/hosts.ts';
import { BUSYBOX_IMAGE, makeBusyboxImage } from '../../test/e2e/lib/images.ts';
import {
  type ContainerEvent,
  containerEvents,
  LOG_FLAGS,
  logSince,
  operationEnd,
  volumeDirectory,
} from '../../test/e2e/lib/volume-watch.ts';
import { waitFor } from '../../test/support/wait.ts';
import { mebibytes, memoryOf, print } from '../lib/results.ts';

export const VOLUME = 'bench_data';
export const LONG = { timeoutMs: 3_600_000 };

export interface Settings {
  readonly executable: string;
  readonly files: number;
  readonly fileBytes: number;
  readonly usesS3: boolean;
  readonly printsTimeline: boolean;
}

/** Half of each file compresses well. */
const WRITER = `
const [directory, files, bytes, every] = JSON.parse(process.argv[1]);
const content = Buffer.alloc(bytes, 'a line of text that compresses well');
for (let n = 0; n < files; n += every) {
  const folder = directory + '/' + Math.floor(n / 100);
  fs.mkdirSync(folder, { recursive: true });
  fs.writeFileSync(folder + '/' + n, require('node:crypto').randomFillSync(content, 0, bytes >> 1));
}`;

export const seconds = (ms: number): string => `${(ms / 1_000).toFixed(2)} s`;

export class Scene {
  readonly nodes: readonly EngineNode[];
  readonly source: EngineNode;
  readonly directory: string;
  readonly #events: () => ContainerEvent[];
  readonly #settings: Settings;

  static async open(hosts: readonly Host[], settings: Settings): Promise<Scene> {
    const nodes = await startEngineCluster(
      hosts,
      hosts.map(() => ({ role: 'worker', command: [settings.executable], flags: LOG_FLAGS })),
    );
    for (const { engine } of nodes) await makeBusyboxImage(engine);
    const scene = new Scene(nodes, settings);
    const { host, daemon } = scene.source;
    const deploy = { placement: { 'x-preferred-constraints': ['node.role==manager'] } };
    const app = { image: BUSYBOX_IMAGE, volumes: ['data:/data'], deploy };
    const file = join(host.directory, 'compose.yml');
    writeFileSync(file, JSON.stringify({ services: { app }, volumes: { data: {} } }));
    await daemon.run('stack', 'deploy', '--resolve-image', 'never', '-d', '-c', file, 'bench');
    await daemon.waitForRunning('bench_app', 1);
    await scene.write(100);
    await host.run(['sync', '-f', scene.directory], LONG);
    return scene;
  }

  private constructor(nodes: readonly EngineNode[], settings: Settings) {
    this.nodes = nodes;
    this.source = nodes[0] as EngineNode;
    this.directory = volumeDirectory(this.source, VOLUME);
    this.#events = containerEvents(nodes);
    this.#settings = settings;
  }

  /** Gives that share of the files new contents. */
  async write(percent: number): Promise<void> {
    const { files, fileBytes } = this.#settings;
    const order = JSON.stringify([this.directory, files, fileBytes, 100 / percent]);
    await this.source.host.run([process.execPath, '-e', WRITER, order], LONG);
  }

  hasStoppedSince(fromMs: number): boolean {
    return this.#events().some(({ action, atMs }) => action === 'kill' && atMs > fromMs);
  }

  /** The time from the last container event `from` until `to`, which it waits for. */
  between(from: string, to: string): Promise<{ fromMs: number; durationMs: number }> {
    return waitFor(`${from} and ${to}`, () => {
      const [first, last] = [from, to].map((wanted) =>
        this.#events().findLast(({ action }) => action === wanted),
      );
      return (
        first && last && last.atMs > first.atMs && { fromMs: first.atMs, durationMs: last.atMs - first.atMs }
      );
    });
  }

  /** Returns the time from the request to the record of success, and prints the daemons' memory meanwhile. */
  async operate(request: () => Promise<{ readonly id: string }>): Promise<number> {
    const sample = (): number[] => this.nodes.map(({ daemon }) => memoryOf(daemon.pid).rss);
    const [log, before, startMs] = [logSince(this.nodes), sample(), Date.now()];
    let peaks = before;
    using _sampler = setInterval(() => (peaks = sample().map((rss, i) => Math.max(rss, peaks[i] ?? 0))), 100);
    const { error, phaseSince } = await operationEnd(this.source, (await request()).id, LONG.timeoutMs);
    assert.equal(error, '');
    await this.source.daemon.waitForRunning('bench_app', 1);
    if (this.#settings.printsTimeline) {
      const logged = log().map(({ message, step, command, durationMs = 0, ...entry }) => ({
        ...entry,
        action: `${message}: ${step ?? `${command}, ${seconds(durationMs)}`}`,
      }));
      for (const { atMs, host, action } of [...logged, ...this.#events()].sort((a, b) => a.atMs - b.atMs))
        if (atMs >= startMs) print(`${seconds(atMs - startMs).padStart(12)} ${host} ${action}`);
    }
    for (const [i, { host }] of this.nodes.entries())
      print(
        `  daemon on ${host.name}: ${mebibytes(before[i] ?? 0)} before, ${mebibytes(peaks[i] ?? 0)} at its peak`,
      );
    return phaseSince - startMs;
  }
}
