/**
 * The command that runs restic in a mount namespace with a root of its own (ADR 101).
 * Invariants: that root has no /proc, and of the host only programs, libraries and what is listed; the process keeps
 * its id throughout, and is killed when the daemon dies.
 */
import { existsSync } from 'node:fs';
import { realpath } from 'node:fs/promises';
import { dirname } from 'node:path';
import { shellQuote } from '../../../base/shell-word.ts';
import { TOOLS_PATH } from '../disk.ts';
import { errorMessage, failedPrecondition } from '../../../base/errors.ts';
import { FILE_ENTRY } from '../../../model/volumes/directories.ts';
import { isPinned, type Pin, pinEntry } from '../paths/pin.ts';

export interface Mount {
  readonly source: string;
  readonly target: string;
  readonly options: string;
  readonly isFile?: boolean;
  /** A path that must lead to what was mounted. A descriptor of another namespace cannot be mounted itself. */
  readonly sameAs?: string;
}

/** What a run of restic needs. The needs of its repositories and its volume add up. */
export interface Needs {
  readonly args?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** Shell commands that run first, on the host's files. A hung file system blocks them, and not the daemon. */
  readonly checks?: readonly string[];
  /** Shell commands that run confined, if there is no program. */
  readonly script?: string;
  /** restic prints to descriptor 3. */
  readonly hasRawOutput?: boolean;
  readonly mounts?: readonly Mount[];
  /** The name of restic's user, which it writes into its locks. */
  readonly user?: string | undefined;
  /** Contents by path. They stay in memory. */
  readonly files?: Readonly<Record<string, string>>;
}

/** The line of output that precedes restic's own. */
export const CONFINED = 'confined';
/** The exit codes of checks. */
export const EXIT_UNAVAILABLE = 120;
export const EXIT_REFUSED = 121;

const PROGRAM_DIRECTORIES = ['/bin', '/lib', '/lib64', '/usr/bin', '/usr/lib', '/usr/lib64', '/nix/store'];
const [uid, gid] = [process.getuid?.() ?? 0, process.getgid?.() ?? 0];

/** For a bare name, BusyBox's shell may run a built-in variant, which lacks the options of util-linux. */
function installed(name: string): string {
  return (
    TOOLS_PATH.split(':')
      .map((directory) => `${directory}/${name}`)
      .find(existsSync) ?? name
  );
}

export function check(condition: string, message: string, exitCode: number): string {
  return `${condition} || { printf '%s\\n' ${shellQuote(message)} >&2; exit ${exitCode}; }`;
}

export function hostFile(source: string, target = source): Mount {
  return { source, target, options: 'bind,ro', isFile: true };
}

/** Opens what restic reads or fills. A link is followed only in the daemon's own paths. */
export async function openData(path: string): Promise<Pin> {
  try {
    return await pinEntry(isPinned(path) ? path : await realpath(path));
  } catch (error) {
    throw failedPrecondition(`cannot open the directory ${path}: ${errorMessage(error)}`);
  }
}

/** Tasks can make devices and links. `nosymfollow` is ignored before Linux 5.10 and util-linux 2.38. */
export async function volumeNeeds(opened: Pin, at: string, mode: 'ro' | 'rw'): Promise<Needs> {
  const [source, isFile] = [await realpath(opened.path), opened.stats.isFile()];
  const path = shellQuote(source);
  const checks: string[] = [];
  // A user namespace shows every other owner as nobody.
  if (uid !== 0) {
    const isAllOwn = `[ -z "$(find ${path} \\( ! -user ${uid} -o ! -group ${gid} \\) | head -n 1)" ]`;
    const refusal = `${source} has files of other users or groups; run the daemon as root`;
    checks.push(check(isAllOwn, refusal, EXIT_REFUSED));
  }
  const target = isFile ? `${at}/${FILE_ENTRY}` : at;
  const options = `bind,${mode},nodev,nosuid,nosymfollow`;
  // A user namespace cannot see the daemon's descriptors.
  return { checks, mounts: [{ source, target, options, isFile, ...(uid === 0 && { sameAs: opened.path }) }] };
}

/** `root` is an empty directory, which any number of runs may share. Without a program it only tries. */
export function confinedCommand(
  program: string | null,
  root: string,
  needs: readonly Needs[],
): { readonly argv: readonly [string, ...string[]]; readonly env: Record<string, string> } {
  const mounts: Mount[] = [
    ...PROGRAM_DIRECTORIES.filter(existsSync).map((path) => ({
      source: path,
      target: path,
      options: 'rbind,ro',
    })),
    ...(program === null ? [] : [hostFile(program, '/restic')]),
    hostFile('/dev/null'),
    hostFile('/dev/urandom'),
    ...needs.flatMap((one) => one.mounts ?? []),
  ];
  const files = needs.flatMap((one) => Object.entries(one.files ?? {}));
  const user = needs.find((one) => one.user !== undefined)?.user ?? (uid === 0 ? 'root' : 'swarmd');
  files.push(['/etc/passwd', `${user}:x:${uid}:${gid}::/tmp:/bin/sh`]);
  const directories = [
    '/tmp',
    ...mounts.map(({ target, isFile }) => (isFile ? dirname(target) : target)),
    ...files.map(([path]) => dirname(path)),
  ];
  const at = (path: string): string => shellQuote(root + path);
  const mount = installed('mount');
  const shell = `/bin/sh -c ${shellQuote(needs.find((one) => one.script)?.script ?? ':')}`;
  const script = [
    'umask 077',
    ...needs.flatMap((one) => one.checks ?? []),
    `${mount} -n -t tmpfs -o mode=700 tmpfs ${at('')}`,
    `mkdir -p ${directories.map(at).join(' ')}`,
    ...files.map(([path], index) => `printf '%s\\n' "$FILE_${index}" >${at(path)}; unset FILE_${index}`),
    ...mounts.filter(({ isFile }) => isFile).map(({ target }) => `: >${at(target)}`),
    ...mounts.map(
      ({ source, target, options }) => `${mount} -n -o ${options} ${shellQuote(source)} ${at(target)}`,
    ),
    ...mounts.flatMap(({ source, target, sameAs }) =>
      sameAs === undefined
        ? []
        : check(
            `[ ${at(target)} -ef ${shellQuote(sameAs)} ]`,
            `${source} was replaced while it was opened`,
            EXIT_REFUSED,
          ),
    ),
    `echo ${CONFINED}`,
    ...(needs.some((one) => one.hasRawOutput) ? ['exec >&3 3>&-'] : []),
    // The variants of `chroot` disagree on whose options follow the command.
    `exec ${installed('unshare')} --root=${at('')} --wd=/ ${program === null ? shell : '/restic "$@"'}`,
  ].join('\n');
  const env: Record<string, string> = { PATH: TOOLS_PATH, HOME: '/tmp' };
  for (const one of needs) Object.assign(env, one.env);
  for (const [index, [, content]] of files.entries()) env[`FILE_${index}`] = content;
  // As a slave, the namespace does not keep file systems busy that the host unmounts.
  const unshare = ['unshare', '--mount', '--propagation=slave'];
  if (uid !== 0) unshare.push('--map-current-user', '--keep-caps');
  const args = needs.flatMap((one) => one.args ?? []);
  return { argv: ['setpriv', '--pdeathsig=KILL', ...unshare, 'sh', '-ec', script, 'restic', ...args], env };
}
