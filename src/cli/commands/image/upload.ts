/** `image push --upload`: pipes `docker save` on this machine into the engine of the daemon. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { errorMessage, SwarmdError } from '../../../base/errors.ts';
import { postToEngine } from '../../../builds/engine-post.ts';
import type { SwarmdCommand } from '../../command.ts';
import type { CliEnv } from '../../context.ts';
import { enginePlatform, withEngineSocket } from './engine-socket.ts';

export async function upload(cli: CliEnv, command: SwarmdCommand, images: readonly string[]): Promise<void> {
  const platform = await enginePlatform(cli, command);
  await withEngineSocket(cli, command, async (socketPath) => {
    for (const args of await saveArguments(cli, images, platform)) await transfer(cli, socketPath, args);
  });
}

/** Without `--platform`, a classic store takes this machine's variant from an archive that has several. */
export async function saveArguments(
  { env, interrupt: signal }: Pick<CliEnv, 'env' | 'interrupt'>,
  images: readonly string[],
  platform: string,
): Promise<string[][]> {
  const flag = `--platform=${platform}`;
  const hasVariant = (image: string): Promise<boolean> =>
    new Promise((resolve) => {
      const args = ['image', 'inspect', flag, '--format={{.Os}}/{{.Architecture}}', '--', image];
      execFile('docker', args, { env, signal }, (_error, stdout) => resolve(stdout.trim() === platform));
    });
  const found = await Promise.all(images.map(hasVariant));
  return Array.from(
    Map.groupBy(images, (_image, index) => found[index]),
    ([isFound, group]) => ['save', ...(isFound ? [flag] : []), '--', ...group],
  );
}

async function transfer(
  { env, interrupt: signal }: CliEnv,
  socketPath: string,
  args: readonly string[],
): Promise<void> {
  const save = spawn('docker', args, { env, signal, stdio: 'pipe' });
  const saved = Promise.all([text(save.stderr), once(save, 'close')]);
  const request = {
    engineHost: `unix://${socketPath}`,
    path: '/images/load?quiet=1',
    body: save.stdout,
    signal,
  };
  const loaded = postToEngine(request, () => {}).finally(() => save.stdout.destroy());
  const [source, target] = await Promise.allSettled([saved, loaded]);
  signal.throwIfAborted();
  const reasons = [
    ...(source.status === 'rejected' ? [errorMessage(source.reason)] : []),
    ...(source.status === 'fulfilled' && save.exitCode !== 0
      ? [`docker save: ${source.value[0].trim()}`]
      : []),
    ...(target.status === 'rejected' ? [errorMessage(target.reason)] : []),
  ];
  if (reasons.length > 0) throw new SwarmdError('RUNTIME', `the upload failed: ${reasons.join('; ')}`);
}
