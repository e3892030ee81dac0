/** The changes of secrets and configs that replace no task (ADR 121). */
import { deepEqual } from '../../base/deep-equal.ts';
import type { ConfigId, SecretId } from '../ids.ts';
import { containerNamed, containersOf, mapContainers } from '../pod.ts';
import type { ContainerSpec, FileReference, Mount, TaskSpec } from '../spec.ts';
import { withoutCopies } from '../stack/file-copies.ts';
import { withoutRunLabels } from './run-labels.ts';

type Reference = FileReference<SecretId | ConfigId>;

/** The most former secrets that a task remembers. */
export const FORMER_SECRETS_MAX = 64;

/** Whether the node rewrites this file of the container while it runs. */
function isLiveFile({ liveDirectories = {} }: ContainerSpec, { directory, onChange }: Reference): boolean {
  return directory !== undefined && onChange === undefined && Object.hasOwn(liveDirectories, directory);
}

function isKept({ onChange }: Reference): boolean {
  return onChange === 'keep';
}

/** An empty volume stands where files are absent. A node that rewrites files does not mount that of a live directory. */
function isPlaceholder(
  { liveDirectories = {}, keptSources = {} }: ContainerSpec,
  { target }: Mount,
): boolean {
  return Object.hasOwn(liveDirectories, target) || Object.hasOwn(keptSources, target);
}

export function hasLiveDirectories(spec: TaskSpec): boolean {
  return containersOf(spec).some(({ liveDirectories }) => liveDirectories !== undefined);
}

/** Whether some of its secrets and configs can change without replacing a task. */
export function outlivesFiles(spec: TaskSpec): boolean {
  return containersOf(spec).some(
    ({ liveDirectories, keptSources }) => (liveDirectories ?? keptSources) !== undefined,
  );
}

const lastingParts = new WeakMap<TaskSpec, TaskSpec>();

/** For comparisons only: the spec without what can change under a task. */
export function lastingPart(spec: TaskSpec): TaskSpec {
  if (!outlivesFiles(spec)) return withoutRunLabels(withoutCopies(spec));
  return lastingParts.getOrInsertComputed(spec, () => {
    // A task that runs has its files already, and one that waits gets them when they come.
    const { waitsFor: _missing, ...rest } = withoutRunLabels(withoutCopies(spec));
    return mapContainers(rest, (container) => {
      const lasts = (one: Reference): boolean => !isLiveFile(container, one) && !isKept(one);
      return {
        ...container,
        mounts: container.mounts.filter((one) => !isPlaceholder(container, one)),
        secrets: container.secrets.filter(lasts),
        configs: container.configs.filter(lasts),
      };
    });
  });
}

/** What an update of a task's live directories changes. */
export interface FileUpdate {
  /** The task's spec with the new files. */
  readonly spec: TaskSpec;
  /** One of the directories had or gets an executable file. */
  readonly hasExecutables: boolean;
}

const updates = new WeakMap<TaskSpec, { readonly latest: TaskSpec; readonly update: FileUpdate | null }>();

/**
 * Gives `spec` the files of each live directory that `latest` has too, from the same source. The two may differ in
 * anything else. Null if nothing changes, or if `latest` lacks an object: its tasks then keep what they have.
 */
export function fileUpdate(spec: TaskSpec, latest: TaskSpec): FileUpdate | null {
  if (spec === latest || latest.waitsFor !== undefined || !hasLiveDirectories(spec)) return null;
  const known = updates.get(spec);
  if (known?.latest === latest) return known.update;
  const changed: Reference[] = [];
  const next = mapContainers(spec, (container, name) => {
    const wanted = containerNamed(latest, name);
    let result = container;
    for (const [path, source] of Object.entries(container.liveDirectories ?? {})) {
      if (wanted?.liveDirectories?.[path] !== source) continue;
      const [was, is] = [filesIn(container, path), filesIn(wanted, path)];
      if (deepEqual(was, is)) continue;
      changed.push(...was.secrets, ...was.configs, ...is.secrets, ...is.configs);
      result = {
        ...result,
        mounts: [
          ...result.mounts.filter(({ target }) => target !== path),
          ...wanted.mounts.filter(({ target }) => target === path),
        ],
        secrets: [...result.secrets.filter((one) => !was.secrets.includes(one)), ...is.secrets],
        configs: [...result.configs.filter((one) => !was.configs.includes(one)), ...is.configs],
      };
    }
    return result;
  });
  const hasExecutables = changed.some(({ file }) => (file.mode & 0o111) !== 0);
  const update = changed.length === 0 ? null : { spec: next, hasExecutables };
  updates.set(spec, { latest, update });
  return update;
}

function filesIn(container: ContainerSpec, path: string): Pick<ContainerSpec, 'secrets' | 'configs'> {
  const isInside = (one: Reference): boolean => one.directory === path && isLiveFile(container, one);
  return { secrets: container.secrets.filter(isInside), configs: container.configs.filter(isInside) };
}

/** Gives `spec`, whose task has not begun, the files that tasks of `latest` keep, where the sources are the same. */
export function withKeptFiles(spec: TaskSpec, latest: TaskSpec): TaskSpec {
  if (latest.waitsFor !== undefined) return spec;
  let isChanged = false;
  const next = mapContainers(spec, (container, name) => {
    const wanted = containerNamed(latest, name);
    const { keptSources: sources } = container;
    if (wanted === undefined || sources === undefined || !deepEqual(sources, wanted.keptSources))
      return container;
    const [was, is] = [keptFiles(container), keptFiles(wanted)];
    if (deepEqual(was, is)) return container;
    isChanged = true;
    const standsIn = ({ target }: Mount): boolean => Object.hasOwn(sources, target);
    return {
      ...container,
      mounts: [...container.mounts.filter((one) => !standsIn(one)), ...wanted.mounts.filter(standsIn)],
      secrets: [...container.secrets.filter((one) => !isKept(one)), ...is.secrets],
      configs: [...container.configs.filter((one) => !isKept(one)), ...is.configs],
    };
  });
  return isChanged ? next : spec;
}

function keptFiles({ secrets, configs }: ContainerSpec): Pick<ContainerSpec, 'secrets' | 'configs'> {
  return { secrets: secrets.filter(isKept), configs: configs.filter(isKept) };
}
