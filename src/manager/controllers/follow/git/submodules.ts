/**
 * Fetches the submodules of a commit when its loader opens them, so one that the stack does not use needs no access.
 *
 * Each is fetched into a repository of its own, so that its server learns nothing of the others. Its pack then moves
 * to the commit's repository, where the loader's running git finds it.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { SwarmdError } from '../../../../base/errors.ts';
import { type ParentRepository, reachOf, submoduleUrls } from '../../../../model/follow/submodule-urls.ts';
import type { SubmoduleRequest } from '../loader/bridge.ts';
import { Git, type GitLimits, type GitRemote, LEADER_ADVICE } from './git.ts';

export interface SubmoduleLimits extends GitLimits {
  /** That one commit uses, at any depth. Together they may download `fetchBytes`. */
  readonly submodules: number;
  readonly submoduleDepth: number;
}

interface Repository extends ParentRepository {
  /** Its path from the root, with a slash at the end; empty for the followed repository. */
  readonly prefix: string;
  readonly commit: string;
  readonly depth: number;
}

interface Options {
  /** It has fetched `commit` from `remote` into `directory`. */
  readonly git: Git;
  readonly remote: GitRemote;
  readonly commit: string;
  readonly directory: string;
  readonly limits: SubmoduleLimits;
}

export class Submodules {
  readonly #options: Options;
  /** A submodule comes after its parent. */
  readonly #fetched: Repository[];
  #bytes = 0;
  #failure: SwarmdError | null = null;

  constructor(options: Options) {
    this.#options = options;
    this.#fetched = [
      { prefix: '', url: options.remote.spec.url, reach: '', commit: options.commit, depth: 0 },
    ];
  }

  /** Why a submodule is missing. The loader may have taken that for a missing file. */
  get failure(): SwarmdError | null {
    return this.#failure;
  }

  /**
   * The id of the submodule's tree; null if a recursive clone leaves it empty.
   * Throws COMPOSE if the commit is at fault, and otherwise as {@link Git} does.
   */
  async fetch(request: SubmoduleRequest, signal: AbortSignal): Promise<string | null> {
    if (this.#failure !== null) throw this.#failure;
    try {
      return await this.#fetch(request, signal);
    } catch (cause) {
      if (signal.aborted || !(cause instanceof SwarmdError)) throw cause;
      this.#failure = new SwarmdError(cause.code, `submodule ${request.path}: ${cause.message}`, { cause });
      throw this.#failure;
    }
  }

  async #fetch({ path, commit }: SubmoduleRequest, signal: AbortSignal): Promise<string | null> {
    const { git, remote, limits } = this.#options;
    const parent = this.#fetched.findLast(({ prefix }) => path.startsWith(prefix)) as Repository;
    if (parent.depth >= limits.submoduleDepth)
      throw tooLarge(`submodules may be nested only ${limits.submoduleDepth} deep`);
    if (this.#fetched.length > limits.submodules)
      throw tooLarge(`a commit may use only ${limits.submodules} submodules`);
    const { url: written, update } = await git.submodule(parent.commit, path.slice(parent.prefix.length));
    if (update === 'none') return null;
    if (written === undefined)
      throw new SwarmdError(
        'COMPOSE',
        `${parent.prefix}.gitmodules has no URL for it; add it with "git submodule add", or commit its files`,
      );
    const urls = submoduleUrls(written, parent, remote.spec.url);
    if (!urls.ok) throw new SwarmdError('COMPOSE', `its URL ${urls.reason}`);
    const isTrusted = urls.value.some(({ hasCredentials }) => hasCredentials);
    const reasons: string[] = [];
    for (const { url, hasCredentials } of urls.value)
      try {
        const tree = await this.#download(url, hasCredentials, commit, signal);
        const reach = isTrusted ? reachOf(url, parent, remote.spec.url) : null;
        this.#fetched.push({ prefix: `${path}/`, url, reach, commit, depth: parent.depth + 1 });
        return tree;
      } catch (error) {
        if (!(error instanceof SwarmdError) || error.code !== 'UNAVAILABLE') throw error;
        reasons.push(error.message);
      }
    throw new SwarmdError('UNAVAILABLE', reasons.join('\n'));
  }

  async #download(
    url: string,
    hasCredentials: boolean,
    commit: string,
    signal: AbortSignal,
  ): Promise<string> {
    const { git, remote, directory, limits } = this.#options;
    const own = await mkdtemp(join(directory, 'submodule-'));
    const source = {
      spec: { url, branch: '', tag: '' },
      credentials: hasCredentials ? remote.credentials : null,
    };
    const advice = hasCredentials
      ? LEADER_ADVICE
      : {
          ...LEADER_ADVICE,
          noCredentials:
            "the stack's credentials go only to the server of its own repository, and through another owner's submodule only to that owner's repositories there",
        };
    try {
      const submodule = new Git(source, own, limits, signal, advice);
      const tree = await submodule.fetchCommit(commit);
      this.#bytes += await submodule.moveObjectsTo(git);
      if (this.#bytes > limits.fetchBytes)
        throw tooLarge(`the submodules of a commit may download ${limits.fetchBytes / 2 ** 20} MiB together`);
      return tree;
    } finally {
      await rm(own, { recursive: true, force: true, maxRetries: 3 });
    }
  }
}

function tooLarge(message: string): SwarmdError {
  return new SwarmdError('RESOURCE_EXHAUSTED', message);
}
