/** The artifacts of containers: their downloads, and their entries for the engine to write into a volume. */
import { dirname, join } from 'node:path/posix';
import type { Clock } from '../../../../base/clock.ts';
import { errorMessage, SwarmdError } from '../../../../base/errors.ts';
import type { TaskId } from '../../../../model/ids.ts';
import type { Task } from '../../../../model/objects.ts';
import type { Artifact, ContainerSpec, Mount } from '../../../../model/spec.ts';
import { type ArtifactSources, contentOf, filePlace, unpackError } from '../../artifacts/content.ts';
import { type Downloads, downloadsOf, fetchArtifacts, removeDownloads } from '../../artifacts/downloads.ts';
import { type Entry, type Owner, tarEntries } from '../../artifacts/entries.ts';
import { type OnProgress, SingleFlight } from '../../single-flight.ts';

/** Downloads stay while a task that this process prepared uses them. */
export class ContainerDownloads {
  /** Empty without a data directory; a URL then cannot be fetched. */
  readonly directory: string;
  readonly #downloads: Downloads;
  readonly #used = new Map<TaskId, readonly string[]>();

  constructor(dataDir: string | undefined, clock: Clock) {
    const directory = dataDir === undefined ? '' : join(dataDir, 'container-downloads');
    this.directory = directory;
    this.#downloads = { directory, fetches: new SingleFlight<void>(), clock };
  }

  async fetch(
    { id, spec: { container } }: Task,
    signal: AbortSignal,
    onProgress?: OnProgress,
  ): Promise<void> {
    if (container.artifactsDirectory === undefined) return;
    this.#used.set(id, downloadsOf(container, id));
    await fetchArtifacts(this.#downloads, container, id, signal, onProgress);
  }

  async release(taskId: TaskId): Promise<void> {
    if (this.#used.delete(taskId)) await this.#sweep();
  }

  async keepOnly(isKept: (taskId: TaskId) => boolean): Promise<void> {
    for (const taskId of this.#used.keys()) if (!isKept(taskId)) this.#used.delete(taskId);
    await this.#sweep();
  }

  #sweep(): Promise<void> {
    return removeDownloads(this.directory, new Set([...this.#used.values()].flat()));
  }
}

/** The entries of all artifacts and their parent directories, with relative names and without set-id bits. */
export async function* artifactEntries(sources: ArtifactSources, owner: Owner): AsyncGenerator<Entry> {
  const known = new Set(['.']);
  function* parents(path: string): Generator<Entry> {
    const name = dirname(path);
    if (known.has(name)) return;
    yield* parents(name);
    known.add(name);
    yield { name, type: 'directory', mode: 0o755, ...owner };
  }
  for (const artifact of sources.container.artifacts ?? []) {
    try {
      for await (const entry of entriesOf(artifact, sources)) {
        if (entry.name === '') continue;
        yield* parents(entry.name);
        known.add(entry.name);
        yield { ...entry, ...owner, mode: entry.mode & 0o777 };
      }
    } catch (error) {
      throw error instanceof SwarmdError ? error : unpackError(artifact, errorMessage(error));
    }
  }
}

async function* entriesOf(artifact: Artifact, sources: ArtifactSources): AsyncGenerator<Entry> {
  const content = await contentOf(artifact, sources);
  if (content.kind === 'file') {
    // A tar header states the size first.
    let size = 0;
    for await (const chunk of content.read()) size += chunk.byteLength;
    const name = below(filePlace(artifact, content.name));
    yield { name, type: 'file', mode: content.mode, content: { size, chunks: content.read() } };
    return;
  }
  const placed = (name: string): string => {
    if (name.split('/').includes('..')) throw new Error(`${name} leads out of the archive`);
    return below(join(below(artifact.target ?? ''), name));
  };
  for await (const entry of tarEntries(content.read())) {
    const name = placed(entry.name);
    if (name === '' && entry.type !== 'directory') throw new Error('an entry has no name');
    yield { ...entry, name, ...(entry.type === 'link' ? { linkname: placed(entry.linkname ?? '') } : {}) };
  }
}

function below(path: string): string {
  return join('/', path).slice(1).replace(/\/$/, '');
}

/** The volume's owner, or else the container's user if that is a number: only the image knows names. */
export function artifactOwner({ volume = {} }: Mount, { user = '' }: ContainerSpec): Owner {
  const [uid = 0, gid = 0] = user.split(':').map((id) => (/^\d{1,9}$/.test(id) ? Number(id) : 0));
  return { uid: volume.uid || uid, gid: volume.gid || gid };
}
