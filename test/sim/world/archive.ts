/** The repository of the cluster's own backups. It keeps the log index of each state, and the last list of backups. */
import { failedPrecondition } from '../../../src/base/errors.ts';
import type { ClusterArchive } from '../../../src/manager/controllers/backup-targets/archive.ts';
import type { World } from './manager-host.ts';
import type { Process } from './virtual-time.ts';
import { type Catalogue, catalogueOf } from '../../../src/manager/controllers/backup-targets/catalogue.ts';
import type { StateView } from '../../../src/manager/state/view.ts';
import { CLUSTER_PATH } from '../../../src/model/volumes/target.ts';

/** Both lead to the same files. Any other address has none. */
export const ADDRESSES = ['/backups', '/mounted-again'] as const;

export function resolveAddress(url: string): string {
  return url === ADDRESSES[1] ? ADDRESSES[0] : url;
}

interface Surroundings {
  /** The repositories of volumes, by `URL/PATH`. */
  readonly remotes: ReadonlyMap<string, ReadonlyMap<string, unknown>>;
  readonly state: () => StateView | null;
}

export class Archive {
  /** By snapshot id, also those of a former repository. */
  readonly saved = new Map<string, number>();
  isGone = false;
  /** Whether an admin has asked for a new repository. */
  mayCreate = false;
  readonly #world: Pick<World, 'time' | 'dice' | 'violation'>;
  readonly #surroundings: Surroundings;
  #catalogue: Catalogue | null = null;

  constructor(world: Pick<World, 'time' | 'dice' | 'violation'>, surroundings: Surroundings) {
    this.#world = world;
    this.#surroundings = surroundings;
  }

  get listed(): Catalogue['backups'] {
    return this.#catalogue?.backups ?? [];
  }

  snapshotsAt(url: string, path: string): string[] | null {
    const place = resolveAddress(url);
    if (path === CLUSTER_PATH) return place === ADDRESSES[0] && !this.isGone ? [...this.saved.keys()] : null;
    return this.#surroundings.remotes.get(`${place}/${path}`)?.keys().toArray() ?? null;
  }

  /** For one life of a manager. */
  serve(process: Process): ClusterArchive {
    const { time, dice, violation } = this.#world;
    const reach = async (): Promise<void> => {
      await time.sleep(dice.below(500), process, 'archive');
      if (this.isGone) throw failedPrecondition('there is no repository');
    };
    return {
      open: () => {
        const existed = !this.isGone;
        if (!existed && !this.mayCreate)
          violation('archive: a new repository hides the loss of the former one');
        this.isGone = false;
        return Promise.resolve(existed);
      },
      save: async (target, { state }) => {
        const snapshot = `state-${time.events}`;
        const view = this.#surroundings.state();
        const catalogue = view && catalogueOf(view, target.id);
        await reach();
        this.#catalogue = catalogue;
        this.saved.set(snapshot, state.index);
        return { snapshot, missing: [] };
      },
      snapshots: async ({ url }, path) => {
        await reach();
        return this.snapshotsAt(url, path);
      },
      writeCatalogue: reach,
      readCatalogues: () =>
        Promise.resolve(this.#catalogue ? [{ status: 'fulfilled', value: this.#catalogue }] : []),
      verify: reach,
      prune: reach,
    };
  }
}
