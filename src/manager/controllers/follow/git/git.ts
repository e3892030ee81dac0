/**
 * Runs the system's git against one remote, in a temporary directory.
 * Invariants:
 * - Nothing is checked out, so no hook, filter or submodule of the repository runs.
 * - git reads no configuration of the host, speaks only the URL's protocol and never prompts.
 * - Credentials reach git through its environment or a private file, and are removed from its messages.
 */
import { readdir, rename, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { invalidArgument, SwarmdError } from '../../../../base/errors.ts';
import {
  type GitCredentials,
  type GitUrl,
  isRefName,
  parseGitUrl,
} from '../../../../model/follow/git-names.ts';
import { isTagPattern, newestRelease } from '../../../../model/follow/releases.ts';
import {
  type Commit,
  refOf,
  refText,
  shortCommit,
  type SourceSpec,
} from '../../../../model/follow/source.ts';
import { proxyNote, proxyVariables } from '../../../../outgoing/proxy.ts';
import { reasonIn } from './git-reason.ts';
import { NOT_INSTALLED, type ProcessResult, runLimited } from '../../../../system/limited-process.ts';

export interface GitRemote {
  readonly spec: Pick<SourceSpec, 'url' | 'branch' | 'tag'>;
  readonly credentials: GitCredentials | null;
}

export interface GitFile {
  /** From the repository's root. */
  readonly path: string;
  /** Of its content. */
  readonly id: string;
  readonly bytes: number;
}

/** The parts of errors that depend on who runs git. */
export interface GitAdvice {
  readonly notInstalled: string;
  readonly noCredentials: string;
}

export const LEADER_ADVICE: GitAdvice = {
  notInstalled: 'git is not installed on the leader; install it on every manager',
  noCredentials: 'name a secret with --git-credentials',
};

export interface GitLimits {
  /** For asking the server, and for commands on fetched objects. */
  readonly queryMs: number;
  readonly fetchMs: number;
  /** Of one download, compressed. */
  readonly fetchBytes: number;
}

/** How much history is fetched, step by step, to find an ancestor. Most polls find one or two new commits. */
export const ANCESTOR_DEPTHS = [4, 128, 10_000] as const;

/** The variables of the daemon that git needs to reach a server, besides those of {@link proxyVariables}. */
const PASSED_VARIABLES = /^(?:PATH|all_proxy|SSL_CERT_(?:FILE|DIR)|GIT_SSL_CA(?:INFO|PATH))$/i;
/** Room for about 100,000 tags. */
const OUTPUT_BYTES_MAX = 16 * 2 ** 20;
const SUBJECT_LENGTH_MAX = 200;
const FETCHED = 'refs/fetched';
const INIT = ['init', '--quiet', '--bare', '--template='];
const FETCH = ['fetch', '--quiet', '--no-tags', '--no-recurse-submodules'];
const SHA256_ID_LENGTH = 64;

/** The shell's printf is built in, so the password is on no command line. */
const CREDENTIAL_HELPER = String.raw`!f() { test "$1" != get || printf 'username=%s\npassword=%s\n' "$SWARMD_GIT_USERNAME" "$SWARMD_GIT_PASSWORD"; }; f`;
/** Its paths are relative to the temporary directory, so they need no quoting. */
const SSH_COMMAND = [
  'ssh -F /dev/null -i ./key',
  ...[
    'BatchMode=yes',
    'IdentitiesOnly=yes',
    'IdentityAgent=none',
    'StrictHostKeyChecking=yes',
    'UserKnownHostsFile=./known_hosts',
    'GlobalKnownHostsFile=/dev/null',
    'ServerAliveInterval=15',
  ].map((option) => `-o ${option}`),
].join(' ');

/** The environment in which git reads the objects in `directory`. It has no credentials. */
export function localGitEnvironment(directory: string): Record<string, string> {
  return {
    PATH: process.env['PATH'] ?? '/usr/bin:/bin',
    HOME: directory,
    LC_ALL: 'C',
    GIT_DIR: join(directory, 'repository'),
    // Git 3.0 creates repositories with SHA-256, which cannot fetch from the usual ones.
    GIT_DEFAULT_HASH: 'sha1',
    GIT_CONFIG_NOSYSTEM: '1',
    GIT_ATTR_NOSYSTEM: '1',
    GIT_TERMINAL_PROMPT: '0',
  };
}

/** Its methods throw UNAVAILABLE if git fails, and RESOURCE_EXHAUSTED if a download is too large. */
export class Git {
  readonly #remote: GitRemote;
  readonly #url: GitUrl;
  /** Null for another protocol. */
  readonly #httpUrl: URL | null;
  readonly #directory: string;
  readonly #limits: GitLimits;
  readonly #signal: AbortSignal;
  readonly #advice: GitAdvice;

  /** @param directory an empty directory that only this user can read. */
  constructor(
    remote: GitRemote,
    directory: string,
    limits: GitLimits,
    signal: AbortSignal,
    advice: GitAdvice = LEADER_ADVICE,
  ) {
    const url = parseGitUrl(remote.spec.url);
    if (!url.ok) throw invalidArgument(`the URL ${url.reason}`);
    this.#remote = remote;
    this.#url = url.value;
    this.#httpUrl = url.value.protocol.startsWith('http') ? URL.parse(remote.spec.url) : null;
    this.#directory = directory;
    this.#limits = limits;
    this.#signal = signal;
    this.#advice = advice;
  }

  /** The commit that the followed reference points to on the server. */
  async head(): Promise<string> {
    await this.#writeKey();
    return (await this.#resolve()).id;
  }

  /** Fetches the latest commit, and enough history to tell whether it descends from `ancestor`. */
  async fetch(ancestor: string | null): Promise<{ readonly commit: Commit; readonly descends: boolean }> {
    const { spec } = this.#remote;
    await this.#writeKey();
    await this.#output(INIT);
    const tag = isTagPattern(spec.tag) ? (await this.#resolve()).tag : spec.tag;
    let descends = false;
    for (const depth of ancestor === null ? [1] : ANCESTOR_DEPTHS) {
      await this.#download(refOf({ ...spec, tag }), depth);
      descends =
        ancestor === null || (await this.#run(['merge-base', '--is-ancestor', ancestor, FETCHED])).code === 0;
      if (descends || (await this.#output(['rev-parse', '--is-shallow-repository'])).trim() !== 'true') break;
    }
    const format = `--format=%H %<(${SUBJECT_LENGTH_MAX},trunc)%s`;
    const line = await this.#output(['log', '-1', format, `${FETCHED}^{commit}`, '--']);
    const [, id = '', subject = ''] = /^(\S+) (.*)$/s.exec(line) ?? [];
    return {
      commit: {
        id,
        subject: subject
          .slice(0, SUBJECT_LENGTH_MAX)
          .replace(/\p{Cc}/gu, ' ')
          .trim(),
        ...(tag !== spec.tag && { tag }),
      },
      descends,
    };
  }

  /** Fetches a commit by its id, whatever the remote's reference is. Resolves to the id of its tree. */
  async fetchCommit(id: string): Promise<string> {
    const [{ url }, { fetchMs }] = [this.#remote.spec, this.#limits];
    await this.#writeKey();
    await this.#output(id.length === SHA256_ID_LENGTH ? [...INIT, '--object-format=sha256'] : INIT);
    const args = [...FETCH, '--depth=1', '--', url, id];
    const result = await this.#run(args, fetchMs);
    if (result.code !== 0) {
      if (!/unadvertised object|not our ref/.test(result.stderr)) await this.#fail(result, args, fetchMs);
      // Some servers send only what a reference names, so the commit must be found in their history.
      const all = ['heads', 'tags'].map((kind) => `+refs/${kind}/*:refs/${kind}/*`);
      await this.#output([...FETCH, '--', url, ...all], fetchMs);
    }
    const tree = await this.#run(['rev-parse', '--verify', '--quiet', `${id}^{commit}^{tree}`]);
    if (tree.code === 0) return tree.stdout.trim();
    throw new SwarmdError('UNAVAILABLE', `${url} has no commit ${shortCommit(id)}; push that commit`);
  }

  /** Moves what was fetched to another repository on the same disk. Resolves to its size in bytes. */
  async moveObjectsTo(other: Git): Promise<number> {
    // git takes a pack as complete once it has its index.
    const names = (await readdir(this.#packs)).sort(
      (a, b) => Number(a.endsWith('.idx')) - Number(b.endsWith('.idx')),
    );
    let bytes = 0;
    for (const name of names) {
      bytes += (await stat(join(this.#packs, name))).size;
      await rename(join(this.#packs, name), join(other.#packs, name));
    }
    return bytes;
  }

  /** The settings of the submodule at `path`, in the `.gitmodules` of a commit. None if that is missing or invalid. */
  async submodule(commit: string, path: string): Promise<Partial<Record<'url' | 'update', string>>> {
    const args = ['config', `--blob=${commit}:.gitmodules`, '--no-includes', '--null', '--list'];
    const result = await this.#run(args);
    if (result.exceeded !== null) await this.#fail(result, args, this.#limits.queryMs);
    const byName = new Map<string, Record<string, string>>();
    for (const entry of result.code === 0 ? result.stdout.split('\0') : []) {
      const [, name, key = '', value = ''] = /^submodule\.(.*)\.(path|url|update)\n([^]*)$/.exec(entry) ?? [];
      if (name !== undefined) byName.getOrInsert(name, {})[key] = value;
    }
    return [...byName.values()].findLast((settings) => settings['path'] === path) ?? {};
  }

  /** The regular files directly in a directory of the fetched commit; no links or submodules. */
  async files(directory: string): Promise<GitFile[]> {
    const listed = await this.#output(['ls-tree', '-l', '-z', FETCHED, '--', `${directory}/`]);
    return listed.split('\0').flatMap((entry) => {
      const [, id, bytes, path = ''] = /^100\d{3} blob (\w+) +(\d+)\t(.*)$/s.exec(entry) ?? [];
      return id === undefined ? [] : { path, id, bytes: Number(bytes) };
    });
  }

  /** The content of one of {@link files} as UTF-8. It must be smaller than 1 MiB. */
  text(id: string): Promise<string> {
    return this.#output(['cat-file', 'blob', id]);
  }

  get #packs(): string {
    return join(this.#directory, 'repository/objects/pack');
  }

  /** The commit of the followed reference, and its tag, which for a pattern is the newest release. */
  async #resolve(): Promise<{ readonly id: string; readonly tag: string }> {
    const { spec } = this.#remote;
    const only = spec.tag === '' ? [] : ['--tags'];
    const listed = await this.#output([
      'ls-remote',
      ...only,
      '--',
      spec.url,
      refOf(spec),
      `${refOf(spec)}^{}`,
    ]);
    const ids = new Map(
      Array.from(listed.matchAll(/^([0-9a-f]{40,64})\t(.*)$/gm), ([, id, name = '']) => [name, id]),
    );
    const tags = [...ids.keys()]
      .flatMap((name) => /^refs\/tags\/(.*)/.exec(name)?.[1] ?? [])
      .filter(isRefName);
    const tag = isTagPattern(spec.tag) ? newestRelease(spec.tag, tags) : spec.tag;
    if (tag === undefined)
      throw new SwarmdError(
        'UNAVAILABLE',
        `${spec.url} has no tag that matches ${spec.tag}; a * stands for a version number, such as 1.10.2`,
      );
    const ref = refOf({ ...spec, tag });
    // An annotated tag is listed twice, the second time with its commit.
    const id = ids.get(`${ref}^{}`) ?? ids.get(ref);
    if (id === undefined) throw new SwarmdError('UNAVAILABLE', `${spec.url} has no ${refText(spec)}`);
    return { id, tag };
  }

  async #download(ref: string, depth: number): Promise<void> {
    const { fetchMs } = this.#limits;
    const args = [...FETCH, `--depth=${depth}`, '--', this.#remote.spec.url, `+${ref}:${FETCHED}`];
    const result = await this.#run(args, fetchMs);
    if (result.code === 0) return;
    // A repository with SHA-256 has longer ids.
    const head = result.exceeded === null ? await this.head().catch(() => '') : '';
    if (head.length !== SHA256_ID_LENGTH) return await this.#fail(result, args, fetchMs);
    await rm(join(this.#directory, 'repository'), { recursive: true });
    await this.#output([...INIT, '--object-format=sha256']);
    await this.#output(args, fetchMs);
  }

  async #writeKey(): Promise<void> {
    const { credentials } = this.#remote;
    if (credentials?.kind !== 'key') return;
    await writeFile(join(this.#directory, 'key'), credentials.privateKey, { mode: 0o600 });
    await writeFile(join(this.#directory, 'known_hosts'), credentials.knownHosts, { mode: 0o600 });
  }

  async #output(args: readonly string[], timeoutMs = this.#limits.queryMs): Promise<string> {
    const result = await this.#run(args, timeoutMs);
    return result.code === 0 ? result.stdout : await this.#fail(result, args, timeoutMs);
  }

  async #fail(result: ProcessResult, args: readonly string[], timeoutMs: number): Promise<never> {
    const { url } = this.#remote.spec;
    const proxy = this.#httpUrl === null ? '' : proxyNote(this.#httpUrl);
    if (result.code === NOT_INSTALLED) throw new SwarmdError('UNAVAILABLE', this.#advice.notInstalled);
    if (result.exceeded === 'time')
      throw new SwarmdError(
        'UNAVAILABLE',
        `cannot read ${url}: git ${args[0]} did not finish in ${timeoutMs / 1000}s${proxy}`,
      );
    if (result.stderr.includes('Out of memory') || (await this.#hasFullPack()))
      throw new SwarmdError(
        'RESOURCE_EXHAUSTED',
        `${url} is too large: a fetch may download ${this.#limits.fetchBytes / 2 ** 20} MiB`,
      );
    const reason = reasonIn(result.stderr, this.#url, this.#remote.credentials, this.#advice.noCredentials);
    throw new SwarmdError('UNAVAILABLE', `cannot read ${url}: ${reason}${proxy}`);
  }

  /** Whether a download was ended by the limit on file sizes, which git does not report. */
  async #hasFullPack(): Promise<boolean> {
    const names = await readdir(this.#packs).catch(() => []);
    const files = await Promise.all(names.map((name) => stat(join(this.#packs, name))));
    return files.some(({ size }) => size >= this.#limits.fetchBytes);
  }

  #run(args: readonly string[], timeoutMs = this.#limits.queryMs): Promise<ProcessResult> {
    const { credentials } = this.#remote;
    const { protocol, host } = this.#url;
    const settings = [
      // One pack file per fetch, which the limit on file sizes bounds.
      'fetch.unpackLimit=1',
      'pack.threads=1',
      'gc.auto=0',
      // These end a stalled transfer even if the daemon was killed, and its timeout with it.
      'http.lowSpeedLimit=1',
      'http.lowSpeedTime=120',
      'maintenance.auto=false',
      // Only for this host, so that a redirect does not take the password elsewhere.
      ...(credentials?.kind === 'password'
        ? [`credential.${protocol}://${host}.helper=${CREDENTIAL_HELPER}`]
        : []),
    ];
    const passed = Object.entries(process.env).filter((entry): entry is [string, string] =>
      PASSED_VARIABLES.test(entry[0]),
    );
    const env = {
      // A git that is built with GnuTLS, as Debian's is, ignores SSL_CERT_FILE.
      ...(process.env['SSL_CERT_FILE'] && { GIT_SSL_CAINFO: process.env['SSL_CERT_FILE'] }),
      ...Object.fromEntries(passed),
      ...proxyVariables(process.env, this.#httpUrl),
      ...localGitEnvironment(this.#directory),
      // A server may redirect from HTTP to HTTPS.
      GIT_ALLOW_PROTOCOL: protocol === 'http' ? 'http:https' : protocol,
      GIT_SSH_COMMAND: SSH_COMMAND,
      ...(credentials?.kind === 'password'
        ? { SWARMD_GIT_USERNAME: credentials.username, SWARMD_GIT_PASSWORD: credentials.password }
        : {}),
    };
    const argv = ['git', ...settings.flatMap((setting) => ['-c', setting]), ...args];
    const limits = { timeoutMs, outputBytes: OUTPUT_BYTES_MAX, fileBytes: this.#limits.fetchBytes };
    return runLimited({ argv, cwd: this.#directory, env }, limits, this.#signal);
  }
}
