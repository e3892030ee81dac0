/** The guides' bucket on a real S3 server, and the restic that servers would take from its image. */
import { execChecked } from '../../../e2e/lib/processes.ts';
import { startS3 } from '../../../support/backup-servers.ts';
import { waitFor } from '../../../support/wait.ts';
import type { Scene } from './scene.ts';

const ENDPOINT = 's3:http://s3.example.com:8333';

export const BUCKET_URL = `${ENDPOINT}/backups`;
export const BUCKET_VALUES = { 's3:s3.example.com': ENDPOINT };

export async function installRestic({ servers }: Scene): Promise<void> {
  const restic = (await execChecked(['sh', '-c', 'command -v restic'])).trim();
  for (const { host } of servers) await execChecked(['cp', restic, `${host.directory}/usr-local/bin`]);
}

/** Returns the text of `s3.env`. */
export async function startBucket(scene: Scene): Promise<string> {
  await installRestic(scene);
  await scene.addName('s3.example.com', scene.bed.client.address);
  const { credentials } = await startS3(scene.bed.client);
  return Object.entries(credentials)
    .map((entry) => entry.join('='))
    .join('\n');
}

export async function waitForBackup(scene: Scene, volume: string): Promise<void> {
  const hasBackup = async (): Promise<boolean> =>
    (await scene.sh(`swarmd volume backups ${volume} --format {{.Path}}`)) !== '';
  await waitFor(`a backup of ${volume}`, hasBackup, { timeoutMs: 180_000, everyMs: 5_000 });
}
