/**
 * Reads followed repositories for the leader.
 *
 * Each call works in a directory of its own and removes it, so a manager keeps no copy of a repository, its secrets or
 * its key. The compose loader runs in a child process: a hostile file can exhaust that, but not the leader.
 */
import { createReadStream } from 'node:fs';
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { SwarmdError } from '../../../../base/errors.ts';
import { ok, refuse, type Result } from '../../../../base/result.ts';
import type {
  LoadedCommit,
  LoadedStack,
  Planning,
  Remote,
  Repositories,
} from '../../../calls/repositories.ts';
import { refText, shortCommit, type SourceProblem } from '../../../../model/follow/source.ts';
import { STACK_REQUEST_BYTES_MAX } from '../../../../model/stack/limits.ts';
import { selfCommand } from '../../../../system/program.ts';
import type { LoaderRequest } from '../loader/bridge.ts';
import { Git, localGitEnvironment } from './git.ts';
import { runLimited } from '../../../../system/limited-process.ts';
import type { LoadRequest } from '../loader/load-request.ts';
import { type SubmoduleLimits, Submodules } from './submodules.ts';

export interface RepositoryLimits extends SubmoduleLimits {
  readonly loadMs: number;
  readonly loadHeapBytes: number;
  /** Of the loaded stack, as JSON. */
  readonly definitionBytes: number;
}

export const repositoryLimits: RepositoryLimits = {
  queryMs: 30_000,
  fetchMs: 120_000,
  fetchBytes: 256 * 2 ** 20,
  submodules: 100,
  submoduleDepth: 8,
  loadMs: 60_000,
  loadHeapBytes: 512 * 2 ** 20,
  definitionBytes: STACK_REQUEST_BYTES_MAX,
};

/** Room for the largest build context, with a header for each of its files. */
const ARCHIVE_BYTES_MAX = 2 ** 30;
/** The window of a stream to a node. */
const READ_BYTES = 2 ** 18;

export interface RepositoriesOptions {
  /** Holds the temporary directories, and nothing else. */
  readonly directory: string;
  readonly limits?: RepositoryLimits;
  /** The command that starts swarmd. Default: this program. */
  readonly program?: readonly string[];
}

/** What answers the requests of a loader. */
interface LoadSources {
  readonly planning: Planning | undefined;
  readonly submodules: Submodules;
  readonly directory: string;
}

function problemOf({ code, message }: SwarmdError, commit: string): SourceProblem {
  const reason =
    code === 'RESOURCE_EXHAUSTED' ? 'TooLarge' : code === 'COMPOSE' ? 'InvalidFiles' : 'FetchFailed';
  return { reason, message, commit };
}

export class GitRepositories implements Repositories {
  readonly #options: Required<RepositoriesOptions>;

  private constructor(options: RepositoriesOptions) {
    this.#options = { limits: repositoryLimits, program: selfCommand(), ...options };
  }

  /** Removes what a killed daemon left behind. */
  static async open(options: RepositoriesOptions): Promise<GitRepositories> {
    await rm(options.directory, { recursive: true, force: true, maxRetries: 3 });
    return new GitRepositories(options);
  }

  head(remote: Remote, signal: AbortSignal): Promise<Result<string, SourceProblem>> {
    return this.#withGit(remote, signal, async (git) => ok(await git.head()));
  }

  load(
    remote: Remote,
    stack: string,
    ancestor: string | null,
    signal: AbortSignal,
    planning?: Planning,
  ): Promise<Result<LoadedCommit, SourceProblem>> {
    const { credentials: _secret, ...source } = remote;
    const { spec } = source;
    return this.#withGit(remote, signal, async (git, directory) => {
      const { at } = remote;
      if (at !== undefined) await git.fetchCommit(at.id);
      const { commit, descends } = at ? { commit: at, descends: true } : await git.fetch(ancestor);
      await planning?.onCommit?.(commit);
      if (!descends) {
        const message = `the ${refText(spec)} no longer contains commit ${shortCommit(ancestor ?? '')}, as after a force-push; to accept its new history: swarmd stack sync --force ${stack}; to accept every forced push, follow with --allow-force-push`;
        return refuse({ reason: 'HistoryRewritten', message, commit: commit.id } as const);
      }
      const options = planning && {
        planning: {
          dryRun: planning.dryRun,
          appliedDigest: planning.appliedDigest,
          followsCommit: planning.followsCommit,
          job: planning.job,
        },
      };
      const { limits } = this.#options;
      const submodules = new Submodules({ git, remote, commit: commit.id, directory, limits });
      const files = await this.#loadFiles(
        { ...source, ...options, stack, commit: commit.id },
        { planning, submodules, directory },
        signal,
      );
      if (submodules.failure !== null) return refuse(problemOf(submodules.failure, commit.id));
      return files.ok ? ok({ ...files.value, commit }) : files;
    });
  }

  async #loadFiles(
    request: LoadRequest,
    { planning, submodules, directory }: LoadSources,
    signal: AbortSignal,
  ): Promise<Result<LoadedStack, SourceProblem>> {
    const { program, limits } = this.#options;
    const heapMiB = limits.loadHeapBytes / 2 ** 20;
    const env = {
      ...localGitEnvironment(directory),
      LD_LIBRARY_PATH: process.env['LD_LIBRARY_PATH'] ?? '',
      NODE_DISABLE_COMPILE_CACHE: '1',
    };
    const { responding } = await import('../loader/bridge.ts');
    const readContext = (id: string): AsyncIterable<Uint8Array> =>
      createReadStream(join(directory, id), { highWaterMark: READ_BYTES });
    const { code, exceeded, stdout, stderr, killedBy } = await runLimited(
      {
        argv: [...program, 'load-commit', String(heapMiB)],
        cwd: directory,
        env,
        input: JSON.stringify(request),
        respond: responding(async (asked: LoaderRequest, ended) =>
          asked.kind === 'submodule'
            ? await submodules.fetch(asked, ended)
            : await planning?.serve(asked, readContext, ended),
        ),
      },
      { timeoutMs: limits.loadMs, outputBytes: limits.definitionBytes, fileBytes: ARCHIVE_BYTES_MAX },
      signal,
    );
    const { commit } = request;
    const tooLarge = (message: string): Result<never, SourceProblem> =>
      refuse({ reason: 'TooLarge', message, commit });
    if (exceeded === 'output')
      return tooLarge(`the stack is larger than ${limits.definitionBytes / 2 ** 20} MiB`);
    if (exceeded === 'time') return tooLarge(`the files were not loaded within ${limits.loadMs / 1000}s`);
    // The loader answers null if its heap is full. V8 ends the process if a single allocation is too large.
    if (stdout === 'null' || killedBy === 'SIGABRT' || killedBy === 'SIGTRAP')
      return tooLarge(`loading the files takes more than ${heapMiB} MiB of memory`);
    if (code !== 0)
      throw new SwarmdError(
        'UNAVAILABLE',
        `the compose loader failed: ${stderr.trim().slice(0, 300) || 'it was killed'}`,
      );
    return JSON.parse(stdout) as Result<LoadedStack, SourceProblem>;
  }

  async #withGit<T>(
    remote: Remote,
    signal: AbortSignal,
    use: (git: Git, directory: string) => Promise<Result<T, SourceProblem>>,
  ): Promise<Result<T, SourceProblem>> {
    await mkdir(this.#options.directory, { recursive: true, mode: 0o700 });
    const directory = await mkdtemp(join(this.#options.directory, 'git-'));
    try {
      return await use(new Git(remote, directory, this.#options.limits, signal), directory);
    } catch (error) {
      if (signal.aborted || !(error instanceof SwarmdError)) throw error;
      return refuse(problemOf(error, ''));
    } finally {
      await rm(directory, { recursive: true, force: true, maxRetries: 3 });
    }
  }
}
