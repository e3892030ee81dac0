/** The resolv.conf that replaces the engine's in a container. */
import { posix } from 'node:path';
import type { Task } from '../../../model/objects.ts';
import { type ArchiveFile, configPath, secretPath } from './files.ts';
import type { TaskNetworking } from '../../types.ts';

const PATH = '/etc/resolv.conf';

/** Empty if the engine's file is sufficient, or if the service mounts its own. */
export function resolvConfFiles(task: Task, { resolvConf }: TaskNetworking): ArchiveFile[] {
  const { mounts, configs, secrets } = task.spec.container;
  const targets = [
    ...mounts.map(({ target }) => target),
    ...configs.map(({ file }) => configPath(file.name)),
    ...secrets.map(({ file }) => secretPath(file.name)),
  ];
  if (resolvConf === undefined || targets.some((target) => posix.resolve('/', target) === PATH)) return [];
  return [{ path: PATH, uid: 0, gid: 0, mode: 0o644, content: Buffer.from(resolvConf) }];
}
