/** The repository of the cluster's own backups. It keeps only the log index of each saved state. */
import { failedPrecondition } from '../../../src/base/errors.ts';
import type { ClusterArchive } from '../../../src/manager/controllers/backup-targets/archive.ts';
import type { World } from './manager-host.ts';
import type { Process } from './virtual-time.ts';

export class Archive {
  /** By snapshot id, also those of a former repository. */
  readonly saved = new Map<string, number>();
  isGone = false;
  /** Whether an admin has asked for a new repository. */
  mayCreate = false;
  readonly #world: Pick<World, 'time' | 'dice' | 'violation'>;

  constructor(world: Pick<World, 'time' | 'dice' | 'violation'>) {
    this.#world = world;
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
      save: async (_target, { state }) => {
        const snapshot = `state-${time.events}`;
        await reach();
        this.saved.set(snapshot, state.index);
        return { snapshot, missing: [] };
      },
      snapshots: () => Promise.resolve(null),
      writeCatalogue: reach,
      readCatalogues: () => Promise.resolve([]),
      verify: reach,
      prune: reach,
    };
  }
}
