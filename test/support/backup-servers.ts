/** Real servers for backup targets. They run on a host of a test bed, and end with it. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Host } from '../e2e/lib/hosts.ts';
import { waitFor } from './wait.ts';

export interface BackupServer {
  readonly url: string;
  readonly credentials: Record<string, string>;
  readonly process: ReturnType<Host['spawn']>;
}

/** SeaweedFS. Needs `s3`. */
export async function startS3(host: Host): Promise<BackupServer> {
  const directory = join(host.directory, 's3');
  mkdirSync(directory, { recursive: true });
  const [accessKey, secretKey] = ['test-access-key', 'test-secret-key'];
  const identities = [{ name: 'test', credentials: [{ accessKey, secretKey }], actions: ['Admin'] }];
  writeFileSync(join(directory, 's3.json'), JSON.stringify({ identities }));
  const storage = ['-dir=.', '-master.volumeSizeLimitMB=1024', '-volume.max=32', '-master.telemetry=false'];
  const s3 = ['-s3', '-s3.config=s3.json', '-s3.localSocket=s3.sock', '-filer.localSocket=filer.sock'];
  // Its parts talk through sockets with fixed names in /tmp, which a second server would take over.
  const script =
    'exec 3<"$(command -v weed)" && mount --bind "$0" /tmp && cd /tmp && exec /proc/self/fd/3 server "$@"';
  const process = host.spawn(
    ['unshare', '--mount', 'sh', '-c', script, directory, `-ip=${host.address}`, ...storage, ...s3],
    's3',
  );
  const bucket = `http://${host.address}:8333/backups`;
  const args = ['-X', 'PUT', '--aws-sigv4', 'aws:amz:us-east-1:s3', '--user', `${accessKey}:${secretKey}`];
  await waitFor('the bucket', async () => [200, 409].includes((await host.fetch(bucket, { args })).status));
  return {
    url: `s3:${bucket}`,
    credentials: { AWS_ACCESS_KEY_ID: accessKey, AWS_SECRET_ACCESS_KEY: secretKey },
    process,
  };
}

/** OpenSSH, which stores in `sftp/backups` of the host's directory. Needs `ssh`. */
export async function startSftp(host: Host, { runsCommands = false } = {}): Promise<BackupServer> {
  const at = (name: string): string => join(host.directory, 'sftp', name);
  for (const path of [at('backups'), '/run/sshd']) mkdirSync(path, { recursive: true });
  for (const key of ['host', 'user'])
    await host.run(['ssh-keygen', '-t', 'ed25519', '-N', '', '-f', at(key)]);
  const config = [
    `ListenAddress ${host.address}:2222`,
    `HostKey ${at('host')}`,
    `AuthorizedKeysFile ${at('user.pub')}`,
    'StrictModes no',
    'PidFile none',
    'Subsystem sftp internal-sftp',
    ...(runsCommands ? [] : ['ForceCommand internal-sftp']),
  ];
  writeFileSync(at('config'), config.join('\n'));
  const process = host.spawn(['/usr/sbin/sshd', '-D', '-e', '-f', at('config')], 'sftp');
  const knownHosts = await waitFor('sshd', () =>
    host.run(['ssh-keyscan', '-t', 'ed25519', '-p', '2222', host.address]),
  );
  const credentials = { SSH_PRIVATE_KEY: readFileSync(at('user'), 'utf8'), SSH_KNOWN_HOSTS: knownHosts };
  return { url: `sftp://root@${host.address}:2222/${at('backups')}`, credentials, process };
}
