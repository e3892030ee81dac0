/** Where a service has its data, and which program it runs on it. Versions of a service are compared by this (ADR 169). */
import { basename } from 'node:path/posix';
import { deepEqual } from '../../base/deep-equal.ts';
import { markOf } from '../../base/mark.ts';
import { repositoryOf, withoutDigest } from '../image-reference.ts';
import { clusterDigest, clusterReference, UNKNOWN_DIGEST } from '../images/reference.ts';
import { allMounts } from '../pod.ts';
import type { ServiceSpec } from '../spec.ts';
import type { DataUse } from '../stack/objects.ts';
import { isJob } from '../workload/service-mode.ts';
import { asVolumes, isProjectPathName } from './directories.ts';
import { mountPath } from './mount-digest.ts';
import { classifyMount, isAnonymousVolume, isNamedVolume } from './mounts.ts';
import { writtenPath } from './written-data.ts';

type HasTask = Pick<ServiceSpec, 'task'>;

/** A key of `writtenData` for each path in the container. */
export function dataByTarget({ task }: HasTask): Map<string, string> {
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

function wordsOf({ task: { container } }: HasTask): string[] {
  return [...(container.command ?? []), ...(container.args ?? [])];
}

/** A mark of the whole command, which any edit changes. {@link runsSameProgram} overlooks edited options. */
export function commandMark(spec: HasTask): string {
  return markOf(JSON.stringify(wordsOf(spec)));
}

export function marksOf(spec: HasTask): Pick<DataUse, 'command' | 'paths'> {
  const { image, env } = spec.task.container;
  const words = wordsOf(spec);
  const paths = [...env, ...words]
    .flatMap((text) => text.split(/[\s=:,"']/))
    .filter((word) => /^\/(?!\/|run\/secrets\/)/.test(word));
  return {
    command: markOf(startsServerOf(image, words) ? '' : JSON.stringify(beforeOptions(words))),
    paths: markOf(paths.toSorted().join()),
  };
}

/**
 * Drops the long options that follow a subcommand or a script, as in `shop serve --port 80`. Other options may choose
 * the program, so they stay: `sh -c backup`, `celery --app shop worker`, `wait-for db --quiet -- backup`.
 */
function beforeOptions(words: readonly string[]): readonly string[] {
  const end = words.findIndex((word, i) => i > 1 && word.startsWith('--') && !words[i - 1]?.startsWith('-'));
  return end === -1 || words.includes('--') ? words : words.slice(0, end);
}

/** Images that are built on a database's, such as PostGIS, have another name than their server. */
const SERVERS = ['postgres', 'mysqld', 'mariadbd', 'mongod', 'redis-server', 'valkey-server'];

/** Whether the command only gives options or its configuration to the image's own program, such as `redis-server`. */
function startsServerOf(image: string, [first = '-', second = '-']: readonly string[]): boolean {
  const name = basename(repositoryOf(tagOf(image)));
  const isServer = [name, `${name}d`, `${name}-server`, ...SERVERS].includes(basename(first));
  return first.startsWith('-') || (isServer && /^-|\.(conf|cnf)$/.test(second));
}

/** How the service has `data`, a key of `dataByTarget`; undefined if it does not write it. */
export function useOf(spec: HasTask, data: string): DataUse | undefined {
  const targets = [...dataByTarget(spec)].flatMap(([target, one]) => (one === data ? target : []));
  if (targets.length === 0) return undefined;
  return { targets, ...subpathsOf(spec, data), image: spec.task.container.image, ...marksOf(spec) };
}

/** The subpaths of a project's own files are left out, because swarmd chooses them. */
function subpathsOf({ task }: HasTask, data: string): Pick<DataUse, 'subpaths'> {
  const entries = allMounts(task).flatMap(({ source, target, volume }) => {
    const subpath = source === data && mountPath(volume?.subpath ?? '').slice(1);
    return subpath ? [[mountPath(target), subpath] as const] : [];
  });
  return entries.length === 0 || isProjectPathName(data) ? {} : { subpaths: Object.fromEntries(entries) };
}

/** By data, for all that the service writes. */
export function dataUses(spec: HasTask): Map<string, DataUse> {
  return new Map(Array.from(dataByTarget(spec).values(), (data) => [data, useOf(spec, data) as DataUse]));
}

/** Whether they have the same image in any version, and the same command apart from its options. */
export function runsSameProgram(spec: ServiceSpec, use: Pick<DataUse, 'image' | 'command'>): boolean {
  return hasRepositoryOf(spec, use.image) && marksOf(spec).command === use.command;
}

/**
 * Whether `spec` may be `old` under a new name. That removes `old`, so unlike {@link runsSameProgram} it overlooks
 * leading options only for a database. With another image it needs the same command, unless both are builds, whose images
 * are named after their services.
 */
export function mayBeRenamed(old: ServiceSpec, spec: ServiceSpec): boolean {
  if (isJob(old) !== isJob(spec)) return false;
  if (databaseOf(old) !== undefined) return databaseOf(old) === databaseOf(spec);
  const [was, is] = [wordsOf(old), wordsOf(spec)];
  if (hasRepositoryOf(spec, old.task.container.image) || [old, spec].every(hasImageOfItsName))
    return deepEqual(programWords(was), programWords(is));
  return is.length > 0 && deepEqual(was, is);
}

/** The words that may choose the program. The numbers in a shell script, such as ports and versions, do not. */
function programWords(words: readonly string[]): readonly string[] {
  const [shell = '', option] = words;
  const isScript = /^(ba|da|a)?sh$/.test(basename(shell)) && option === '-c';
  return isScript ? words.map((word) => word.replace(/\d+/g, '0')) : beforeOptions(words);
}

function imageName({ task }: HasTask): string {
  return basename(repositoryOf(tagOf(task.container.image)));
}

/** The database server that the service starts, by its command or as the program of the official image. */
function databaseOf(spec: HasTask): string | undefined {
  const [first = '-'] = wordsOf(spec);
  const name = imageName(spec);
  const names = first.startsWith('-') ? [name, `${name}d`, `${name}-server`] : [basename(first)];
  return SERVERS.find((server) => names.includes(server));
}

/** As `shop_web` has `shop-web`. */
function hasImageOfItsName(spec: ServiceSpec): boolean {
  const plain = (text: string): string => text.toLowerCase().replace(/[^a-z0-9]/g, '');
  return plain(imageName(spec)) === plain(spec.name);
}

/** Whether `spec` would run the program of `other` on its data, at the same path. They may have different keys for it. */
export function isTwin(spec: ServiceSpec, data: string, other: ServiceSpec, otherData = data): boolean {
  const [own, use] = [useOf(spec, data), useOf(other, otherData)];
  if (own === undefined || use === undefined || isJob(spec) || isJob(other)) return false;
  return runsSameProgram(spec, use) && own.targets.some((target) => use.targets.includes(target));
}

/** The paths at which the service has anything but an anonymous volume. */
export function coveredPaths({ task }: ServiceSpec): string[] {
  return allMounts(task).flatMap((one) => (isAnonymousVolume(one) ? [] : mountPath(one.target)));
}

/**
 * The earlier paths of the data at which the service now has another subpath of it, or nothing that lasts: no mount, or one
 * such as a tmpfs. The latter does not count if the service keeps the same files at another of its earlier paths.
 */
export function leftTargets(spec: ServiceSpec, data: string, { targets, subpaths }: DataUse): string[] {
  const now = useOf(spec, data);
  const isMounted = (target: string): boolean => now?.targets.includes(target) === true;
  const kept = targets.filter(
    (target) => isMounted(target) && now?.subpaths?.[target] === subpaths?.[target],
  );
  const lasting = allMounts(spec.task).filter((one) => classifyMount(one).lifetime === 'unlimited');
  return targets.filter((target) =>
    isMounted(target)
      ? !kept.includes(target)
      : kept.every((one) => subpaths?.[one] !== subpaths?.[target]) &&
        lasting.every((one) => mountPath(one.target) !== target),
  );
}
