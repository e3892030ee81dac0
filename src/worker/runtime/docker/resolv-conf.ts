/** The resolv.conf that a container gets in place of the engine's. Pure. */
import { posix } from 'node:path';
import type { Task } from '../../../model/objects.ts';
import { type ArchiveFile, configPath, secretPath } from './files.ts';
import type { TaskNetworking } from '../../types.ts';

const PATH = '/etc/resolv.conf';

/** Nothing if the engine's file will do, or if the service mounts its own. */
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
