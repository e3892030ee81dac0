/** Which secrets and configs the containers of a task use. */
import { containersOf } from './pod.ts';
import type { TaskSpec } from './spec.ts';

/** Ids of the configs: those of files, and of credential specs. */
export function configIdsOf(spec: TaskSpec): readonly string[] {
  return containersOf(spec).flatMap(({ configs, privileges }) => {
    const credentials = privileges?.credentialSpec?.config;
    return [...configs.map(({ id }) => id), ...(credentials === undefined ? [] : [credentials])];
  });
}

/** Ids of the secrets. */
export function secretIdsOf(spec: TaskSpec): readonly string[] {
  return containersOf(spec).flatMap(({ secrets }) => secrets.map(({ id }) => id));
}
