/** Which secrets and configs the containers of a task use. */
import { containersOf } from './pod.ts';
import type { TaskSpec } from './spec.ts';
import { bundleOf } from './stack/bundle.ts';
import { copyPartsOf } from './stack/file-copies.ts';

/** IDs of the configs that are mounted as files or used as credential specs. */
export function configIdsOf(spec: TaskSpec): readonly string[] {
  return containersOf(spec).flatMap(({ configs, privileges }) => {
    const credentials = privileges?.credentialSpec?.config;
    return [...configs.map(({ id }) => id), ...(credentials === undefined ? [] : [credentials])];
  });
}

/** IDs of the secrets that the task's containers use. */
export function secretIdsOf(spec: TaskSpec): readonly string[] {
  return containersOf(spec).flatMap(({ secrets }) => secrets.map(({ id }) => id));
}

/** The same with the copies of its binds, which only a task away from home uses. They must stay stored. */
export function neededSecretIdsOf(spec: TaskSpec): readonly string[] {
  return [...secretIdsOf(spec), ...copyPartsOf(spec).map(({ id }) => id)];
}

/** The secrets that a task could quote as they are stored. The parts of a bundle are compressed. */
export function quotableSecretIdsOf(spec: TaskSpec): readonly string[] {
  return containersOf(spec).flatMap(({ secrets }) =>
    secrets.flatMap((one) => (spec.runtime === 'docker' && bundleOf(one) !== null ? [] : one.id)),
  );
}
