/** What a rollback does about bound files, and the committed files in written directories (ADR 100). */
import { type Service, STACK_LABEL } from '../../../model/objects.ts';
import { allMounts } from '../../../model/pod.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { bundlePrefix } from '../../../model/stack/bundle.ts';
import type { StackDefinition } from '../../../model/stack/definition.ts';
import { fileCopiesOf } from '../../../model/stack/file-copies.ts';
import {
  BLANK_LABEL,
  blankVolumes,
  INHERITED_LABEL,
  inheritedVolumes,
  onUndoneFiles,
  sentVersions,
  withVolumes,
} from '../../../model/stack/sent-files.ts';
import { stackOfBind } from '../../../model/volumes/directories.ts';
import type { FileCopy } from '../../../model/volumes/home.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import type { StateView } from '../../state/view.ts';

const statedVolumes = (spec: ServiceSpec): string[] => [...sentVersions(spec).keys()];
const markedVolumes = (spec: ServiceSpec): string[] => [...statedVolumes(spec), ...inheritedVolumes(spec)];

/** Volumes that began empty and have neither bundle nor label, as in 0.3.0, which sent them no file. */
function unmarkedVolumes(spec: ServiceSpec): string[] {
  const marked = markedVolumes(spec);
  return allMounts(spec.task)
    .flatMap(({ type, source = '' }) => (type === 'volume' ? source : []))
    .filter((name) => stackOfBind(name) === (spec.labels[STACK_LABEL] ?? '') && !marked.includes(name));
}

/** The target of a service's rollback, with the label that removes what `current` has committed. */
export function withoutLaterFiles(target: ServiceSpec, current: ServiceSpec): ServiceSpec {
  const volumes = unmarkedVolumes(target).filter((name) => sentVersions(current).has(name));
  return withVolumes(target, BLANK_LABEL, volumes);
}

/**
 * Labels the unmarked volumes that a commit may have reached. A rollback removes its files, and any
 * other deployment inherits them. Managers do this, because a client of 0.3.0 sets no label.
 */
export function withMarkedVolumes(
  view: StateView,
  definition: StackDefinition,
  isRollback: boolean,
): StackDefinition {
  if (!clusterSupports(view, 'anonymousVolumes')) return definition;
  // A service that binds a parent directory mounts the volume too, but leaves its files to others.
  const marked = new Set(definition.services.flatMap(isRollback ? markedVolumes : statedVolumes));
  const services = definition.services.map((spec) => {
    const current = view.byName('service', spec.name)?.spec;
    const isUnreached = (name: string): boolean =>
      current !== undefined &&
      (unmarkedVolumes(current).includes(name) || (!isRollback && blankVolumes(current).includes(name)));
    const volumes = unmarkedVolumes(spec).filter((name) => !marked.has(name) && !isUnreached(name));
    return withVolumes(spec, isRollback ? BLANK_LABEL : INHERITED_LABEL, volumes);
  });
  return { ...definition, services };
}

/** Names the files that the `undone` versions, oldest first, changed and the `restored` versions leave alone. */
export function keptFileWarnings(restored: readonly ServiceSpec[], undone: () => ServiceSpec[]): string[] {
  return [...keptDirectoryWarnings(restored, undone), ...keptBindWarnings(restored, undone)];
}

/**
 * At home, a task binds the user's own path, so only other nodes get the earlier copy. The warning names the target,
 * because viewers can read it, and the source may be hidden from them.
 */
function keptBindWarnings(restored: readonly ServiceSpec[], undone: () => ServiceSpec[]): string[] {
  const copied = restored.filter(({ task }) => fileCopiesOf(task).length > 0);
  const latest = new Map(
    copied.length === 0 ? [] : undone().map(({ name, task }) => [name, fileCopiesOf(task)]),
  );
  const contentOf = ({ parts }: FileCopy): string => parts.map(({ name }) => name).join();
  const isEdit = (was: FileCopy, is: FileCopy): boolean =>
    was.source === is.source && was.target === is.target && contentOf(was) !== contentOf(is);
  return copied.flatMap(({ name, task }) =>
    fileCopiesOf(task)
      .filter((was) => latest.get(name)?.some((is) => isEdit(was, is)))
      .map(
        ({ target, home }) =>
          `the rollback does not restore ${target} of ${name} on node ${home.hostname}, where the service binds your own files. Undo your edit there, and run "swarmd up"`,
      ),
  );
}

function keptDirectoryWarnings(restored: readonly ServiceSpec[], undone: () => ServiceSpec[]): string[] {
  const stated = new Set(restored.flatMap(statedVolumes));
  const open = restored.flatMap((spec) => {
    const prefix = bundlePrefix(spec.labels[STACK_LABEL] ?? '');
    return allMounts(spec.task)
      .map(({ source = '', target }) => ({ name: spec.name, source, target }))
      .filter(({ source }) => source.startsWith(prefix) || inheritedVolumes(spec).includes(source))
      .filter(({ source }) => !stated.has(source));
  });
  const changed = new Set(open.length === 0 ? [] : undone().flatMap(statedVolumes));
  return open
    .filter(({ source }) => changed.has(source))
    .map(
      ({ name, source, target }) =>
        `the rollback does not restore the files in ${target} of ${name} (volume ${source}), which a later deployment may have changed. Commit the files that you want there, or delete the others with "swarmd compose exec"`,
    );
}

/** No command waits for the automatic rollback of a commit, so the manager names the tasks that outlive it. */
export function outlivedFileWarnings(view: StateView, restored: Service): string[] {
  const { name, labels } = restored.spec;
  const volumes = statedVolumes(restored.spec);
  if (volumes.length === 0 || view.get('source', labels[STACK_LABEL] ?? '') === undefined) return [];
  const tasks = [...view.tasksOfService(restored.id)].sort((a, b) => a.meta.createdAt - b.meta.createdAt);
  if (onUndoneFiles([restored], tasks).size === 0) return [];
  return [
    `${name} kept running, so volume ${volumes.join(', ')} may still have the failed commit's files. To restore the earlier files: swarmd service update --force ${name}`,
  ];
}
