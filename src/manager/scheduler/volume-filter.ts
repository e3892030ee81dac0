/** A task that is bound by its local volumes goes where their data is, and nowhere else (volume-affinity.ts). */
import { localVolumes } from '../../model/placement/local-volumes.ts';
import type { Filter } from './filters.ts';

export const volumeFilter: Filter = {
  name: 'volumes',
  prepare: (_task, _terms, holders) => (holders === undefined ? null : (info) => holders.has(info)),
  explain(count, task) {
    const names = localVolumes(task).map(({ name }) => name);
    return `no data of volume ${names.join(', ')} on ${count === 1 ? '1 node' : `${count} nodes`}`;
  },
};
