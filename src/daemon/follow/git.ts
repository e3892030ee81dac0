/**
 * Runs the system's git against one remote, in a temporary directory.
 * Invariants:
 * - Nothing is checked out, so no hook, filter or submodule of the repository runs.
 * - git reads no configuration of the host, speaks only the URL's protocol and never prompts.
 * - Credentials reach git through its environment or a private file, and are removed from its messages.
 */
import { readdir, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { invalidArgument, SwarmdError } from '../../base/errors.ts';
import { type GitCredentials, type GitUrl, parseGitUrl, TOKEN_USER } from '../../model/follow/git-names.ts';
import { type Commit, refOf, refText, type SourceSpec } from '../../model/follow/source.ts';
import { proxyNote, proxyVariables } from '../../outgoing/proxy.ts';
import { NOT_INSTALLED, type ProcessResult, runLimited } from './limited-process.ts';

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

const LEADER_ADVICE: GitAdvice = {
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
const OUTPUT_BYTES_MAX = 2 ** 20;
const SUBJECT_LENGTH_MAX = 200;
const MESSAGE_LENGTH_MAX = 600;
const FETCHED = 'refs/fetched';
const INIT = ['init', '--quiet', '--bare', '--template='];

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
    const { spec } = this.#remote;
    const ref = refOf(spec);
    await this.#writeKey();
    const listed = await this.#output(['ls-remote', '--', spec.url, ref, `${ref}^{}`]);
    const ids = new Map(
      Array.from(listed.matchAll(/^([0-9a-f]{40,64})\t(.*)$/gm), ([, id, name]) => [name, id]),
    );
    // An annotated tag is listed twice, the second time with its commit.
    const id = ids.get(`${ref}^{}`) ?? ids.get(ref);
    if (id === undefined) throw new SwarmdError('UNAVAILABLE', `${spec.url} has no ${refText(spec)}`);
    return id;
  }

  /** Fetches the latest commit, and enough history to tell whether it descends from `ancestor`. */
  async fetch(ancestor: string | null): Promise<{ readonly commit: Commit; readonly descends: boolean }> {
    await this.#writeKey();
    await this.#output(INIT);
    let descends = false;
    for (const depth of ancestor === null ? [1] : ANCESTOR_DEPTHS) {
      await this.#download(depth);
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
      },
      descends,
    };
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

  async #download(depth: number): Promise<void> {
    const { spec } = this.#remote;
    const { fetchMs } = this.#limits;
    const options = ['--quiet', '--no-tags', '--no-recurse-submodules', `--depth=${depth}`];
    const args = ['fetch', ...options, '--', spec.url, `+${refOf(spec)}:${FETCHED}`];
    const result = await this.#run(args, fetchMs);
    if (result.code === 0) return;
    // A repository with SHA-256 has longer ids.
    const head = result.exceeded === null ? await this.head().catch(() => '') : '';
    if (head.length !== 64) return await this.#fail(result, args, fetchMs);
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
    throw new SwarmdError('UNAVAILABLE', `cannot read ${url}: ${this.#reasonIn(result.stderr)}${proxy}`);
  }

  /** Whether a download was ended by the limit on file sizes, which git does not report. */
  async #hasFullPack(): Promise<boolean> {
    const packs = join(this.#directory, 'repository/objects/pack');
    const names = await readdir(packs).catch(() => []);
    const files = await Promise.all(names.map((name) => stat(join(packs, name))));
    return files.some(({ size }) => size >= this.#limits.fetchBytes);
  }

  #reasonIn(stderr: string): string {
    const { credentials } = this.#remote;
    if (/could not read (?:Username|Password)/.test(stderr))
      return `the server asks for credentials; ${this.#advice.noCredentials}`;
    // Marking it as safe would let its owner's configuration run commands as this user.
    if (this.#url.protocol === 'file' && stderr.includes('safe.directory'))
      return 'it belongs to another user; read it as that user, with ssh://USER@HOST/PATH';
    if (
      credentials?.kind === 'password' &&
      credentials.username === TOKEN_USER &&
      stderr.includes('Authentication failed')
    )
      return 'the server rejects the token; if it needs a user name too, as Bitbucket does, give USER:TOKEN';
    // The server's own text is omitted: it may repeat the request, with the password in any encoding.
    const lines = stderr
      .split(/[\r\n]+/)
      .filter((line) => !/^(?:remote:|@@@|Please make sure|and the repository exists|$)/.test(line));
    const text = lines.map((line) => line.replace(/^(?:fatal|error): /, '').replace(/\.$/, '')).join('; ');
    const masked =
      credentials?.kind === 'password' && credentials.password !== ''
        ? text.replaceAll(credentials.password, '***')
        : text;
    return masked.slice(-MESSAGE_LENGTH_MAX) || 'git failed without a message';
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
