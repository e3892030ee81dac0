/** Where a service has its data, and which program it runs on it. Versions of a service are compared by this (ADR 169). */
import { markOf } from '../../base/mark.ts';
import { repositoryOf, withoutDigest } from '../image-reference.ts';
import { clusterDigest, clusterReference, UNKNOWN_DIGEST } from '../images/reference.ts';
import { allMounts } from '../pod.ts';
import type { ServiceSpec } from '../spec.ts';
import { programOf } from '../stack/environment-guard.ts';
import type { DataUse } from '../stack/objects.ts';
import { asVolumes } from './directories.ts';
import { mountPath } from './mount-digest.ts';
import { isNamedVolume } from './mounts.ts';
import { writtenPath } from './written-data.ts';

/** A key of `writtenData` for each path in the container. */
export function dataByTarget({ task }: ServiceSpec): Map<string, string> {
  return new Map(
    allMounts(asVolumes(task)).flatMap((mount) => {
      const data = isNamedVolume(mount) && !mount.readOnly ? mount.source : writtenPath(mount);
      return data === undefined ? [] : [[mountPath(mount.target), data]];
    }),
  );
}

/** The image's name and tag, spelled alike whether or not a deployment has shared it. */
export function tagOf(image: string): string {
  return withoutDigest(clusterDigest(image) === null ? clusterReference(image, UNKNOWN_DIGEST) : image);
}

export function hasRepositoryOf({ task }: ServiceSpec, image: string): boolean {
  return repositoryOf(tagOf(task.container.image)) === repositoryOf(tagOf(image));
}

export function marksOf(spec: ServiceSpec): Pick<DataUse, 'command' | 'paths'> {
  const { env, command, args } = spec.task.container;
  const words = [...env, ...(command ?? []), ...(args ?? [])].flatMap((text) => text.split(/[\s=:,"']/));
  const paths = words.filter((word) => /^\/[^/]/.test(word)).toSorted();
  return { command: programOf(spec).command, paths: markOf(paths.join()) };
}

/** How the service has `data`, a key of `dataByTarget`; undefined if it does not write it. */
export function useOf(spec: ServiceSpec, data: string): DataUse | undefined {
  const targets = [...dataByTarget(spec)].flatMap(([target, one]) => (one === data ? target : []));
  if (targets.length === 0) return undefined;
  return { targets, image: spec.task.container.image, ...marksOf(spec) };
}
