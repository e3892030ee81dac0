/** `import`. */
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import {
  errorMessage,
  failedPrecondition,
  invalidArgument,
  SwarmdError,
  systemErrorCode,
} from '../../../base/errors.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import { engineHostFrom } from '../../flags/daemon.ts';
import { FlagReader } from '../../flags/values.ts';
import { printLine, printWarnings } from '../../output/format.ts';

export function registerImport(program: SwarmdCommand, run: Run): void {
  const { cli } = run;
  program
    .sub('import', 'write stack files from a running Docker swarm, without changing it')
    .argument('<directory>', 'new directory for the files')
    .value(
      '--engine-host <address>',
      'socket of a Swarm manager (default: $DOCKER_HOST or /var/run/docker.sock)',
    )
    .run(run, async ([directory = ''], self) => {
      const host = engineHostFrom(new FlagReader(self.opts()).text('engine-host'), cli) ?? 'none';
      if (!/^(unix:\/\/|\/|\.)./.test(host))
        throw invalidArgument(
          `cannot import from ${host}: run this on a manager of the swarm, with --engine-host unix:///path/to/docker.sock`,
        );
      const [{ readSwarm }, { convertSwarm }, { CHECKLIST, importFiles }] = await Promise.all([
        import('./read-swarm.ts'),
        import('./convert.ts'),
        import('./files.ts'),
      ]);
      const swarm = await readSwarm(cli, host);
      if (swarm.services.length === 0) throw failedPrecondition(`the swarm at ${host} has no services`);
      const imported = convertSwarm(swarm);
      const files = importFiles(swarm, imported);
      await writeDirectory(resolve(cli.cwd, directory), files);
      for (const name of files.keys()) printLine(cli, join(directory, name));
      printWarnings(cli, [
        `follow ${join(directory, CHECKLIST)}, and stop each old service before you deploy it: two writers can corrupt a volume`,
        'the files hold variables and configs, which may contain passwords',
      ]);
      const { omitted } = imported.notes;
      if (omitted.length > 0) throw failedPrecondition(`the files lack ${omitted.join('; and ')}`);
    });
}

/** Writes all files or none, into a new directory that only its owner can read. */
async function writeDirectory(directory: string, files: ReadonlyMap<string, string | Buffer>): Promise<void> {
  const failure = (error: unknown): SwarmdError =>
    failedPrecondition(`cannot write ${directory}: ${errorMessage(error)}`);
  await mkdir(directory, { mode: 0o700 }).catch((error: unknown) => {
    if (systemErrorCode(error) !== 'EEXIST') throw failure(error);
    throw new SwarmdError('ALREADY_EXISTS', `${directory} already exists; name a new directory`);
  });
  try {
    for (const [name, content] of files)
      await writeFile(join(directory, name), content, { flag: 'wx', mode: 0o600 });
  } catch (error) {
    await rm(directory, { recursive: true, force: true });
    throw failure(error);
  }
}
