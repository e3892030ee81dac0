/** The relative binds that a remote `up` refuses, because it would have to guess about data. */
import { resolve } from 'node:path/posix';
import { barePath, containersOf } from '../../../../model/pod.ts';
import type { ContainerSpec, ServiceSpec } from '../../../../model/spec.ts';
import { hostPaths } from '../../../../stacks/plan/project/ties.ts';
import { bindError, type BindUse, isOutside, pathInside } from './uses.ts';

/** The usual names of what services write. A match only ever leads to a refusal. */
const DATA_SOURCE = /(?:^|[/_.-])(?:(?:pg|db)?data|storage|uploads|logs?|backups?|sqlite3?)$|\.db$/i;
const DATA_TARGET = /^\/var\/(?:lib|log)\/[^/]+$|\/data(?:\/db)?$/;

/** The path on a node that the deployed stack binds in the place of `use`, if a service may have written there. */
export function writtenOnNode(
  { service, target, path }: BindUse,
  deployed: readonly ServiceSpec[],
  absolute: ReadonlySet<string>,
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
  return sources.find((source) =>
    written.some((one) => (pathInside(one.path, source) ?? pathInside(source, one.path)) !== null),
  );
}

export function requireInProject(use: BindUse): void {
  if (isOutside(use)) throw bindError(use, "is outside the project's directory, so it is not sent");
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
      ({ type, readOnly, target }) => type === 'bind' && readOnly && resolve('/', target) === use.target,
    );
  if (deployed.some(({ name, task }) => name === use.service.name && containersOf(task).some(hasFiles)))
    throw bindError(
      use,
      'does not exist here, but the deployed service has files there',
      'Restore it, or create an empty directory to do without them',
    );
}

/** Throws if a read-only copy cannot be expected to do. */
export function requireCopyable(use: BindUse, services: readonly ServiceSpec[]): void {
  const { mount, path, target, service } = use;
  if (!mount.readOnly && (DATA_SOURCE.test(path) || DATA_TARGET.test(target))) throw dataError(use);
  const isLent =
    services.some(({ task }) =>
      task.shares?.some((one) => one.service === service.name && one.kind === 'volumes'),
    ) || containersOf(service.task).some(({ mounts }) => mounts.some((one) => barePath(one) === target));
  if (isLent)
    throw bindError(use, 'cannot be passed on to another container as a copy', 'Give each its own bind');
}

export function dataError(use: BindUse): Error {
  return bindError(
    use,
    'looks like data that the service writes, but would be sent as a read-only copy',
    'If it is only read, add ":ro". Otherwise mount a named volume or an empty directory, which lives on the node; "swarmd compose cp" copies files into it',
  );
}
