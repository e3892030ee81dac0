/** Writes a snapshot to a target, and checks it there. restic builds on earlier data without looking for it. */
import { randomBytes } from 'node:crypto';
import { hasCode, SwarmdError } from '../../../base/errors.ts';
import type { RemoteRepository } from '../../../model/volumes/steps.ts';
import type { CreateOptions, Message, Runner } from './command.ts';
import { Examination, openRepository } from './damage.ts';
import {
  EXIT_FATAL,
  EXIT_INCOMPLETE,
  EXIT_NO_REPOSITORY,
  EXIT_WRONG_PASSWORD,
  hasExited,
} from './failures.ts';
import { quickCheck } from './quick-check.ts';
import { nameOf, type Repository } from './repository.ts';

const TAG_PREFIX = 'capture=';

/** The check starts before the snapshot has an id, and finds it by this tag. A copy keeps it. */
export function newTag(): string {
  return TAG_PREFIX + randomBytes(6).toString('hex');
}

/** For a snapshot without one, a tag that matches nothing. */
export async function tagOf(
  { run }: Runner,
  repository: Repository,
  snapshot: string,
  options: CreateOptions,
): Promise<string> {
  let tag: string | undefined;
  const onMessage = ({ tags }: Message): void =>
    void (tag ??= tags?.find((one) => one.startsWith(TAG_PREFIX)));
  await run(repository, { args: ['snapshots', '--json', snapshot], access: 'read', onMessage }, options);
  return tag ?? newTag();
}

function damaged({ path }: RemoteRepository, damage: string): SwarmdError {
  return new SwarmdError('CORRUPT', damage, { details: { damagedPath: path } });
}

/** `write` returns the snapshot's id or the start of it, and this the whole id. Damage is CORRUPT. */
export async function checkedWrite(
  runner: Runner,
  repository: RemoteRepository,
  options: CreateOptions & { readonly tag: Promise<string> },
  write: () => Promise<string>,
): Promise<string> {
  const examination = new Examination(runner, repository, options);
  const written = write().catch(async (error: unknown) => {
    if (!hasExited(error, EXIT_FATAL, EXIT_INCOMPLETE, EXIT_NO_REPOSITORY, EXIT_WRONG_PASSWORD)) throw error;
    if (options.mayCreate)
      await openRepository(runner, repository, options).catch((cause: unknown) => {
        throw hasCode(cause, 'NOT_FOUND') ? error : cause;
      });
    const { damage, isRepaired } = await examination.findings([], 'none');
    if (damage !== '') throw damaged(repository, damage);
    // restic also counts a file as failed if it had to store it again.
    if (isRepaired || hasExited(error, EXIT_INCOMPLETE)) return await write();
    throw error;
  });
  const checked = quickCheck(runner, repository, options, { tag: options.tag, written });
  const start = await written.catch((error: unknown) => checked.then(() => Promise.reject(error)));
  options.onProgress?.({ activity: 'checking', doneBytes: 0, totalBytes: null });
  const isNew = (id: string): boolean => id.startsWith(start);
  const found = (await checked)?.find(isNew);
  if (found !== undefined) return found;
  const { damage, intact } = await examination.findings([], 'none');
  const snapshot = intact.find(isNew);
  if (snapshot !== undefined) return snapshot;
  // A restore with restic alone would take it for the latest backup.
  if (options.isWriter)
    await runner.write(repository, { args: ['forget', start], access: 'write' }, options).catch(() => {});
  throw damaged(repository, damage || `repository ${nameOf(repository)}: the new snapshot is missing`);
}
