/** The relative binds that a remote `up` refuses, because it would have to guess about data. */
import { resolve } from 'node:path/posix';
import { hostPaths } from '../../model/placement/host-paths.ts';
import { volumeProviders } from '../../model/placement/sharing.ts';
import { barePath, containersOf } from '../../model/pod.ts';
import type { ContainerSpec, ServiceSpec } from '../../model/spec.ts';
import { fileCopiesOf } from '../../model/stack/file-copies.ts';
import type { StackInventory } from '../../model/stack/project.ts';
import { overlaps, pathInside } from '../../model/volumes/directories.ts';
import { bindError, type BindUse, isOutside } from './uses.ts';

/** The path on a node that the deployed stack binds in the place of `use`, if a service may have written there. */
export function writtenOnNode(
  { service, target, path }: BindUse,
  deployed: readonly ServiceSpec[],
  absolute: ReadonlySet<string>,
  safePaths: readonly string[],
): string | undefined {
  const written = deployed.flatMap(hostPaths).filter(({ isWritten }) => isWritten);
  const sources = deployed.flatMap(({ name, task }) =>
    containersOf(task)
      .flatMap(({ mounts }) => mounts.filter(({ type }) => type === 'bind'))
      .flatMap(({ source = '', target: at }) => {
        const isSameMount = name === service.name && resolve('/', at) === target;
        // The service or the target may have been renamed.
        const isSamePath = !absolute.has(source) && `${source}/`.includes(`/${path}/`);
        return isSameMount || isSamePath ? source : [];
      }),
  );
  return sources.find(
    (source) => !safePaths.includes(source) && written.some((one) => overlaps(one.path, source)),
  );
}

/**
 * A commit may also send `../shared:ro`, if that is below `root`. No volume can be named after such a path.
 */
export function requireInProject(use: BindUse, root: string | undefined): void {
  const { source, directory } = use.bind;
  if (isOutside(use)) {
    if (root === undefined || pathInside(root, source) === null || overlaps(source, directory))
      throw bindError(use, "is outside the project's directory, so it is not sent");
    if (!use.mount.readOnly)
      throw bindError(
        use,
        "is outside the project's directory, so it cannot be written",
        'Add ":ro", or use a named volume',
      );
  }
  if (use.service.task.runtime !== 'docker')
    throw bindError(use, 'is on this machine, and only containers are sent files');
}

/** For a missing source. Another checkout may lack files that are not in version control, such as keys. */
export function requireDispensable(use: BindUse, deployed: readonly ServiceSpec[]): void {
  if (!use.bind.isCreated)
    throw bindError(use, 'does not exist', 'Create it, or set `bind.create_host_path`');
  const hasFiles = ({ secrets, mounts }: ContainerSpec): boolean =>
    secrets.some(({ file, directory = file.name }) => directory === use.target) ||
    mounts.some(
      ({ type, readOnly, target, volume }) =>
        (type === 'bind' || volume?.scope === 'task') && readOnly && resolve('/', target) === use.target,
    );
  const task = deployed.find(({ name }) => name === use.service.name)?.task;
  if (
    task &&
    (containersOf(task).some(hasFiles) ||
      fileCopiesOf(task).some(({ target }) => target === use.mount.target))
  )
    throw bindError(
      use,
      'does not exist here, but the deployed service has files there',
      'Restore it. If you create an empty directory instead, the service loses those files',
    );
}

/** Throws if a new volume would take the place of what the project wrote on a node, under Compose or before a `down`. */
export function requireNoEarlierData(
  use: BindUse,
  { nodes }: StackInventory,
  absolute: ReadonlySet<string>,
  safePaths: readonly string[],
): void {
  for (const { hostname, boundPaths = [] } of nodes) {
    // The project's own directory may have any name there.
    const earlier = boundPaths.find(
      (path) =>
        !absolute.has(path) &&
        !safePaths.includes(path) &&
        (use.path === '' || `${path}/`.includes(`/${use.path}/`)),
    );
    if (earlier !== undefined)
      throw bindError(
        use,
        `would start without the files in ${earlier} on node ${hostname}, where the project ran before`,
        'To keep them, write that path in the compose file, or run "swarmd up" there. If the service only reads there, add ":ro". To start without that data, rename the path on the node',
      );
  }
}

/** Whether another container gets the mount too. Secrets are not passed on. */
export function isLent({ target, service }: BindUse, services: readonly ServiceSpec[]): boolean {
  return (
    services.some(({ task }) => volumeProviders(task).includes(service.name)) ||
    containersOf(service.task).some(({ mounts }) => mounts.some((one) => barePath(one) === target))
  );
}
