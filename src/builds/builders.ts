/** The two builders: BuildKit through `docker buildx`, and the engine's classic builder through its API. */
import { mkdtemp, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { errorMessage, failedPrecondition } from '../base/errors.ts';
import type { BuildRecipe } from '../model/images/recipe.ts';
import { isRemoteContext } from '../stacks/compose/service/build.ts';
import { type DockerUser, proxyBuildArgs } from '../registry/docker-config.ts';
import { type BuildxUser, findBuildx, runBuildx } from './buildx.ts';
import { PACKED_DOCKERFILE, packContext, readIgnored } from './context.ts';
import { postToEngine } from './engine-post.ts';
import { baseImages } from './base-images.ts';
import { readDockerfile, withPlatformArgs } from './dockerfile.ts';

/** Whose variables, Docker configuration and logins a build has. */
export interface BuildUser extends DockerUser, BuildxUser {
  /** The `X-Registry-Auth` value for an image. */
  registryAuth(image: string): string | undefined;
}

export interface BuildJob {
  readonly image: string;
  readonly recipe: BuildRecipe;
  /** Leads to the engine that builds: `unix://PATH` or `tcp://HOST:PORT`. */
  readonly engineHost: string;
  /** That engine's platform: `linux/amd64`. */
  readonly platform: string;
  /** A source policy, which only BuildKit enforces. */
  readonly policyFile?: string | undefined;
  /** BuildKit reuses its copy of a context only under the same key. The classic builder keeps no copy. */
  readonly contextKey?: string | undefined;
  onOutput(text: string): void;
}

/** Builds and tags an image. Throws an Error that says why it could not. */
export type Builder = (user: BuildUser, job: BuildJob) => Promise<void>;

const INSTALL_BUILDX = 'install the docker command and its buildx plugin on this machine';

/** BuildKit if it is installed, unless `DOCKER_BUILDKIT=0` turns it off. */
export async function chooseBuilder(user: BuildUser): Promise<Builder> {
  if (/^(0|false)$/i.test(user.env['DOCKER_BUILDKIT'] ?? '')) return buildWithEngine;
  const buildx = await findBuildx(user);
  return buildx === null ? buildWithEngine : buildWithBuildx.bind(null, buildx);
}

/** Throws if the context or the Dockerfile is missing. */
export async function requireSources({ context, dockerfile, dockerfileInline }: BuildRecipe): Promise<void> {
  if (isRemoteContext(context)) return;
  if ((await stat(context).catch(() => null))?.isDirectory() !== true)
    throw new Error(`the context ${context} is not a directory`);
  const path = resolve(context, dockerfile);
  if (dockerfileInline === undefined && (await stat(path).catch(() => null))?.isFile() !== true)
    throw new Error(`there is no Dockerfile at ${path}`);
}

/** The arguments of buildx, and the variables that carry its secrets. */
export function buildxCommand(
  image: string,
  recipe: BuildRecipe,
): { readonly args: string[]; readonly env: Record<string, string> } {
  const each = (flag: string, values: readonly (string | number | undefined)[]): string[] =>
    values.flatMap((value) => (value === undefined ? [] : [`--${flag}=${value}`]));
  const pairs = (map: Readonly<Record<string, string>>): string[] =>
    Object.entries(map).map(([name, value]) => `${name}=${value}`);
  // The value of `--secret` is a CSV record.
  const field = (text: string): string => `"${text.replaceAll('"', '""')}"`;
  const env: Record<string, string> = {};
  const secrets = recipe.secrets.map((secret, index) => {
    const variable = `SWARMD_BUILD_SECRET_${index}`;
    if ('value' in secret) env[variable] = secret.value;
    return `${field(`id=${secret.id}`)},${field('file' in secret ? `src=${secret.file}` : `env=${variable}`)}`;
  });
  const { context, dockerfile } = recipe;
  const file = isRemoteContext(context) ? dockerfile : resolve(context, dockerfile);
  const args = [
    ...['build', '--builder=default', '--load', '--progress=plain'],
    ...each('file', [recipe.dockerfileInline === undefined ? file : '-']),
    ...each('tag', [image, ...recipe.tags]),
    ...each('build-arg', pairs(recipe.args)),
    ...each('label', pairs(recipe.labels)),
    ...each('build-context', pairs(recipe.additionalContexts)),
    ...each('target', [recipe.target]),
    ...each('network', [recipe.network]),
    ...each('platform', [recipe.platform]),
    ...each('shm-size', [recipe.shmBytes]),
    ...each('cache-from', recipe.cacheFrom),
    ...each('cache-to', recipe.cacheTo),
    ...each('add-host', recipe.extraHosts),
    ...each('secret', secrets),
    ...each('ssh', recipe.ssh),
    ...(recipe.noCache ? ['--no-cache'] : []),
    ...(recipe.pull ? ['--pull'] : []),
    ...['--', context],
  ];
  return { args, env };
}

async function buildWithBuildx(buildx: readonly string[], user: BuildUser, job: BuildJob): Promise<void> {
  const { args, env } = buildxCommand(job.image, job.recipe);
  await using cleanup = new AsyncDisposableStack();
  if (job.contextKey !== undefined) {
    // No flag names the copy: buildx derives the name from this file, or else from a random id.
    const directory = await mkdtemp(join(tmpdir(), 'swarmd-'));
    cleanup.defer(() => rm(directory, { recursive: true, force: true }));
    await writeFile(join(directory, '.buildNodeID'), job.contextKey);
    env['BUILDX_CONFIG'] = directory;
  }
  const settings = {
    ...user.env,
    ...env,
    ...(job.policyFile !== undefined && { EXPERIMENTAL_BUILDKIT_SOURCE_POLICY: job.policyFile }),
    DOCKER_HOST: job.engineHost.replace(/^http:/, 'tcp:'),
    DOCKER_CONTEXT: undefined,
    DOCKER_TLS: undefined,
    DOCKER_TLS_VERIFY: undefined,
    DOCKER_CERT_PATH: undefined,
    // Attestations carry the time of the build, and would make every build a new image on the engine.
    BUILDX_NO_DEFAULT_ATTESTATIONS: '1',
  };
  if (job.policyFile !== undefined) await requirePolicies({ ...user, env: settings }, buildx);
  await runBuildx(
    { ...user, env: settings },
    [...buildx, ...args],
    job.recipe.dockerfileInline ?? '',
    (text) => job.onOutput(text),
  );
}

/** An old engine or buildx ignores a policy silently, and not every buildx knows its version. So this tries it. */
async function requirePolicies(user: BuildUser, buildx: readonly string[]): Promise<void> {
  const probe = [...buildx, 'build', '--builder=default', '--progress=plain', '-'];
  const reason = await runBuildx(user, probe, 'FROM 127.0.0.1:0/denied\n', () => {}).then(
    () => '',
    errorMessage,
  );
  if (!reason.includes('denied by policy'))
    throw failedPrecondition(
      `a repository that a non-admin follows needs BuildKit's source policies; upgrade Docker Engine and buildx (${reason})`,
    );
}

/** The settings of a recipe that only BuildKit has. */
function buildKitKeys({ secrets, ssh, cacheTo, additionalContexts }: BuildRecipe): string[] {
  const lists = { secrets, ssh, cache_to: cacheTo, additional_contexts: Object.keys(additionalContexts) };
  return Object.entries(lists).flatMap(([key, list]) => (list.length > 0 ? [key] : []));
}

/** The classic builder would run `RUN <<EOF` as a command, or reject the line with a puzzling error. */
const BUILDKIT_SYNTAX = /^\s*(?:RUN\s+--(?:mount|network|security)|(?:RUN|COPY|ADD)\s+(?:--\S+\s+)*<<)/im;

const buildWithEngine: Builder = async (user, job) => {
  if (job.policyFile !== undefined)
    throw failedPrecondition(
      `a repository that a non-admin follows can only be built with BuildKit; ${INSTALL_BUILDX}`,
    );
  const { recipe } = job;
  const { context, dockerfileInline } = recipe;
  const isRemote = isRemoteContext(context);
  const path = dockerfileInline === undefined ? resolve(context, recipe.dockerfile) : null;
  const platforms = { BUILD: job.platform, TARGET: recipe.platform ?? job.platform };
  const { dockerfile, args: automatic } = withPlatformArgs(await readDockerfile(recipe), platforms);
  const args = { ...automatic, ...proxyBuildArgs(user), ...recipe.args };
  const [needed] = [
    ...buildKitKeys(recipe),
    ...(isRemote && dockerfileInline !== undefined ? ['dockerfile_inline with a URL'] : []),
    ...(BUILDKIT_SYNTAX.exec(dockerfile) ?? []),
  ];
  if (needed !== undefined)
    throw failedPrecondition(`\`${needed.trim()}\` needs BuildKit; ${INSTALL_BUILDX}`);
  const query = new URLSearchParams({
    ...(isRemote ? { remote: context, dockerfile: recipe.dockerfile } : { dockerfile: PACKED_DOCKERFILE }),
    buildargs: JSON.stringify(args),
    labels: JSON.stringify(recipe.labels),
    cachefrom: JSON.stringify(recipe.cacheFrom),
    target: recipe.target ?? '',
    networkmode: recipe.network ?? '',
    platform: recipe.platform ?? '',
    shmsize: String(recipe.shmBytes ?? 0),
    nocache: String(recipe.noCache),
    pull: String(recipe.pull),
    forcerm: 'true',
  });
  for (const tag of [job.image, ...recipe.tags]) query.append('t', tag);
  for (const host of recipe.extraHosts) query.append('extrahosts', host);
  const request = {
    engineHost: job.engineHost,
    path: `/build?${query.toString()}`,
    headers: { 'X-Registry-Config': registryConfig(user, baseImages(dockerfile, args)) },
    body: isRemote ? undefined : packContext(context, await readIgnored(context, path), dockerfile),
    signal: user.signal,
  };
  await postToEngine(request, (text) => job.onOutput(text)).catch((cause: unknown) => {
    const reason = errorMessage(cause);
    throw /BuildKit|unknown flag/i.test(reason) ? failedPrecondition(`${reason}; ${INSTALL_BUILDX}`) : cause;
  });
};

/** The user's logins for the registries of the base images. */
function registryConfig(user: BuildUser, images: readonly string[]): string {
  const logins: Record<string, unknown> = {};
  for (const image of images) {
    const registryAuth = user.registryAuth(image);
    if (registryAuth === undefined) continue;
    const login = JSON.parse(Buffer.from(registryAuth, 'base64url').toString()) as { serveraddress: string };
    logins[login.serveraddress] = login;
  }
  return Buffer.from(JSON.stringify(logins)).toString('base64').replaceAll('+', '-').replaceAll('/', '_');
}
