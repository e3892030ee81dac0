/** The variables of a process task that need care: those from secrets and configs, and names that a shell drops. */
import { chmod, mkdir, readFile, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { SwarmdError, systemErrorCode } from '../../../base/errors.ts';
import { MASK } from '../../../model/access/value-search.ts';
import type { Concealed } from '../../../model/variables/concealed.ts';
import type { ProcessRecord } from './task-directory.ts';

/** Ends the name of a task's file of concealed values. It is beside the directory of its secrets, which the task owns. */
export const VARIABLES_SUFFIX = '.variables';

type Values = Pick<ProcessRecord, 'argv' | 'env'>;

/** Moves the concealed values into a file that only the daemon can read, and returns a record without them. */
export async function storeConcealed(
  record: ProcessRecord,
  concealed: Concealed,
  path: string,
): Promise<ProcessRecord> {
  const entries = Object.entries(record.env);
  const hasWords = concealed.command.length + concealed.args.length > 0;
  const values: Values = {
    argv: hasWords ? record.argv : [],
    env: Object.fromEntries(entries.filter(([name]) => concealed.env.includes(name))),
  };
  await mkdir(dirname(path), { recursive: true });
  await chmod(dirname(path), 0o711);
  await writeFile(path, JSON.stringify(values), { mode: 0o600 });
  return {
    ...record,
    argv: hasWords ? [MASK] : record.argv,
    env: Object.fromEntries(entries.filter(([name]) => !concealed.env.includes(name))),
    variablesFile: path,
  };
}

/** The task's whole command and environment. Throws NOT_FOUND after a reboot, so that the task is created again. */
export async function valuesOf({ taskId, argv, env, variablesFile }: ProcessRecord): Promise<Values> {
  if (variablesFile === undefined) return { argv, env };
  try {
    const stored = JSON.parse(await readFile(variablesFile, 'utf8')) as Values;
    return { argv: stored.argv.length > 0 ? stored.argv : argv, env: { ...env, ...stored.env } };
  } catch (error) {
    const why = systemErrorCode(error) ?? 'its file is damaged';
    throw new SwarmdError(
      'NOT_FOUND',
      `the variables of task ${taskId} from secrets and configs are gone (${why})`,
    );
  }
}

/** Shells drop variables with names such as `a.b-c`. They pass them under other names, and `env` restores them last. */
export function throughShells({ argv, env }: Values): Values {
  const odd = Object.entries(env).filter(([name]) => !/^[A-Za-z_]\w*$/.test(name));
  if (odd.length === 0) return { argv, env };
  const carriers = odd.map(
    ([name, value], index) => [`SWARMD_VARIABLE_${index}`, `${name}=${value}`] as const,
  );
  const unset = carriers.map(([name]) => `-u ${name}`).join(' ');
  const script = `exec /usr/bin/env ${unset} -- ${carriers.map(([name]) => `"$${name}"`).join(' ')} "$@"`;
  const plain = Object.entries(env).filter(([name]) => /^[A-Za-z_]\w*$/.test(name));
  return {
    argv: ['/bin/sh', '-c', script, 'swarmd-task', ...argv],
    env: Object.fromEntries([...plain, ...carriers]),
  };
}
