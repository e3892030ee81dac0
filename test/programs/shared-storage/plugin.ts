/** rclone's volume plugin, in both forms that an engine knows. */
import { cpSync, mkdirSync, realpathSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { programEntries } from '../../../examples/voting/lib/node-image.ts';
import type { EngineNode } from '../../e2e/lib/engine-cluster.ts';
import type { BackupServer } from '../../support/backup-servers.ts';

/** Defines the remote `store`. */
export function rcloneConfig({ url, credentials }: BackupServer): string {
  return `[store]
type = s3
provider = SeaweedFS
endpoint = ${new URL(url.slice('s3:'.length)).origin}
access_key_id = ${credentials['AWS_ACCESS_KEY_ID']}
secret_access_key = ${credentials['AWS_SECRET_ACCESS_KEY']}
`;
}

function serve(config: string, directory: string): string[] {
  return [
    'rclone',
    'serve',
    'docker',
    '--config',
    config,
    '--base-dir',
    `${directory}/mnt`,
    '--cache-dir',
    `${directory}/cache`,
  ];
}

export function startSocketPlugin({ host }: EngineNode, config: string): void {
  host.spawn(serve(config, host.directory), 'rclone');
}

/** What `docker plugin install` would fetch, made from this machine's programs. */
export async function installManagedPlugin(node: EngineNode, config: string): Promise<void> {
  const directory = join(node.host.directory, 'plugin');
  const root = join(directory, 'rootfs');
  for (const name of ['mnt', 'tmp', 'etc']) mkdirSync(join(root, name), { recursive: true });
  for (const name of ['rclone', 'fusermount3'])
    for (const entry of programEntries((await node.host.run(['which', name])).trim(), `bin/${name}`))
      if (entry.kind === 'file') cpSync(realpathSync(entry.from), join(root, entry.path));
  cpSync(config, join(root, 'rclone.conf'));
  const manifest = {
    entrypoint: serve('/rclone.conf', ''),
    interface: { socket: 'rclone.sock', types: ['docker.volumedriver/1.0'] },
    linux: { capabilities: ['CAP_SYS_ADMIN'], devices: [{ path: '/dev/fuse' }] },
    network: { type: 'host' },
    propagatedMount: '/mnt',
  };
  writeFileSync(join(directory, 'config.json'), JSON.stringify(manifest));
  await node.docker('plugin', 'create', 'rclone', directory);
  await node.docker('plugin', 'enable', 'rclone');
}
