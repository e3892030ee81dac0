/** Packages by name: those built into swarmd, or those of a git repository (ADR 88). */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { SwarmdError } from '../../../base/errors.ts';
import { decodeText } from '../../../base/text-file.ts';
import { BUILT_IN_PACKAGES, builtInPath } from '../../../stacks/compose/package/built-in.ts';
import { checkPackageSize } from '../../../stacks/compose/package/package.ts';
import { Git, type GitFile, type GitRemote } from '../../../manager/controllers/follow/git/git.ts';
import { repositoryLimits } from '../../../manager/controllers/follow/git/repositories.ts';
import { isRefName, parseGitCredentials, parseGitUrl } from '../../../model/follow/git-names.ts';
import { readProgramFile } from '../../../system/program.ts';
import type { CliEnv } from '../../context.ts';
import { readGivenBytes } from '../stack/compose-files.ts';

/** The most packages in a repository. */
export const REPOSITORY_PACKAGES_MAX = 500;
const PACKAGE_PATH = /^(?:packages\/)?([A-Za-z0-9][\w.+-]{0,62})\.ya?ml$/;
const GIT_ADVICE = {
  notInstalled: 'git is not installed; --repository needs it',
  noCredentials: 'put them in a file, and pass it with --git-credentials',
};

export interface RepositoryFlags {
  readonly repository?: string;
  readonly branch?: string;
  readonly tag?: string;
  readonly gitCredentials?: string;
}

export interface CatalogueEntry {
  /** Where it is from, as revisions record it. For a repository this has the commit. */
  readonly file: string;
  read(): Promise<Uint8Array>;
}

/** Entries by the name of their package. */
export type Catalogue = ReadonlyMap<string, CatalogueEntry>;

const builtIn: Catalogue = new Map(
  BUILT_IN_PACKAGES.map((name) => [
    name,
    { file: name, read: async () => Buffer.from(readProgramFile(builtInPath(name))) },
  ]),
);

/** Throws INVALID_ARGUMENT for flags that would have no effect. */
export function checkRepositoryFlags({ repository, branch, tag, gitCredentials }: RepositoryFlags): void {
  if (repository === undefined && (branch ?? tag ?? gitCredentials) !== undefined)
    throw invalid('--branch, --tag and --git-credentials need --repository');
  if (branch !== undefined && tag !== undefined) throw invalid('use either --branch or --tag');
  const ref = branch ?? tag;
  if (ref !== undefined && !isRefName(ref)) throw invalid(`"${ref}" is not the name of a branch or tag`);
}

/** Calls `use` with the repository's packages, or the built-in ones. Entries can be read only until it settles. */
export async function withCatalogue<T>(
  cli: CliEnv,
  flags: RepositoryFlags,
  use: (catalogue: Catalogue) => Promise<T>,
): Promise<T> {
  if (flags.repository === undefined) return await use(builtIn);
  const remote = remoteOf(cli, flags.repository, flags);
  const directory = await mkdtemp(join(tmpdir(), 'swarmd-repository-'));
  try {
    const git = new Git(remote, directory, repositoryLimits, cli.interrupt, GIT_ADVICE);
    return await use(await fetchCatalogue(git, remote.spec.url));
  } finally {
    await rm(directory, { recursive: true, force: true, maxRetries: 3 });
  }
}

async function fetchCatalogue(git: Git, url: string): Promise<Catalogue> {
  const { commit } = await git.fetch(null);
  const packagesIn = async (directory: string): Promise<GitFile[]> =>
    (await git.files(directory)).filter(({ path }) => PACKAGE_PATH.test(path));
  const nested = await packagesIn('packages');
  const files = nested.length > 0 ? nested : await packagesIn('.');
  if (files.length > REPOSITORY_PACKAGES_MAX)
    throw new SwarmdError('RESOURCE_EXHAUSTED', `${url} has more than ${REPOSITORY_PACKAGES_MAX} packages`);
  return new Map(
    files.map(({ path, id, bytes }) => {
      const file = `${url}#${commit.id}:${path}`;
      const read = async (): Promise<Uint8Array> => {
        checkPackageSize(file, bytes);
        return Buffer.from(await git.text(id));
      };
      return [path.replace(PACKAGE_PATH, '$1'), { file, read }];
    }),
  );
}

function remoteOf(cli: CliEnv, given: string, flags: RepositoryFlags): GitRemote {
  const { branch = '', tag = '', gitCredentials } = flags;
  // git runs in another directory.
  const url = /^\.\.?(?:\/|$)/.test(given) ? resolve(cli.cwd, given) : given;
  const parsed = parseGitUrl(url);
  // The URL is not quoted, because it may hold a password.
  if (!parsed.ok)
    throw invalid(
      '--repository must be a git URL without credentials, query or fragment, or a path that starts with / or ./; see --git-credentials, --branch and --tag',
    );
  const spec = { url, branch, tag };
  const { protocol } = parsed.value;
  if (gitCredentials === undefined) {
    if (protocol !== 'ssh') return { spec, credentials: null };
    throw invalid(
      "ssh needs --git-credentials: a file with a private key and the server's lines of known_hosts",
    );
  }
  const credentials = parseGitCredentials(protocol, decodeText(readGivenBytes(cli, gitCredentials)));
  if (!credentials.ok) throw invalid(`--git-credentials ${gitCredentials} ${credentials.reason}`);
  return { spec, credentials: credentials.value };
}

function invalid(message: string): SwarmdError {
  return new SwarmdError('INVALID_ARGUMENT', message);
}
