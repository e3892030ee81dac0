/** Fills the directory of one build: its Dockerfile, its secrets and a Docker configuration. */
import { isUtf8 } from 'node:buffer';
import { hash } from 'node:crypto';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isObject } from '../../base/is-object.ts';
import { tryParseJson } from '../../base/json.ts';
import { archivesOf, type BuildOrder, isArchiveId } from '../../model/images/builds.ts';
import type { BuildRecipe, BuildSecret } from '../../model/images/recipe.ts';
import { encodeLogin, registryKey, storedLogin } from '../../registry/docker-config.ts';
import type { BuildUser } from '../builders.ts';
import type { ContextLease } from './kept-contexts.ts';

/** Half of what Linux allows in one variable. */
const VARIABLE_BYTES_MAX = 2 ** 16;

/** A user who has the source's logins, and nothing of the host but the place of its programs. */
export async function cleanUser(
  { registryAuths, rights }: BuildOrder,
  directory: string,
  signal: AbortSignal,
): Promise<BuildUser> {
  const logins = registryAuths
    .map((auth) => tryParseJson(Buffer.from(auth, 'base64url').toString()))
    .filter(isObject);
  const entries = (logins as Record<string, string>[]).map(
    ({ serveraddress, username, password = '', auth, identitytoken, registrytoken }) => {
      const basic = username ? Buffer.from(`${username}:${password}`).toString('base64') : auth;
      return [
        serveraddress || registryKey('library'),
        { auth: basic, identitytoken, registrytoken },
      ] as const;
    },
  );
  const config = { auths: Object.fromEntries(entries) };
  const home = join(directory, 'home');
  await mkdir(join(home, '.docker/buildx'), { recursive: true });
  await writeFile(join(home, '.docker/config.json'), JSON.stringify(config), { mode: 0o600 });
  // BuildKit keeps a copy of the context for each client id.
  await writeFile(join(home, '.docker/buildx/.buildNodeID'), hash('sha256', rights.stack).slice(0, 16));
  return {
    home,
    signal,
    isDaemon: true,
    env: {
      PATH: process.env['PATH'],
      HOME: home,
      TMPDIR: home,
      DOCKER_CONFIG: join(home, '.docker'),
      // The engine has the proxies and the certificates of its pulls, so it fetches the tokens too.
      BUILDKIT_NO_CLIENT_TOKEN: 'true',
      BUILDX_GIT_INFO: 'false',
    },
    registryAuth(image) {
      const login = storedLogin(config, registryKey(image));
      return login === null ? undefined : encodeLogin(login, registryKey(image));
    },
  };
}

/** Returns the order's recipe with paths of this node. */
export async function receiveSources(
  { recipe, secrets }: BuildOrder,
  directory: string,
  contexts: Pick<ContextLease, 'receive'>,
): Promise<BuildRecipe> {
  const roots = new Map<string, string>();
  for (const id of archivesOf(recipe)) roots.set(id, await contexts.receive());
  const located = (place: string): string => roots.get(place) ?? place;
  const others = Object.entries(recipe.additionalContexts).map(
    ([name, place]) => [name, located(place)] as const,
  );
  const placed = {
    ...recipe,
    context: located(recipe.context),
    additionalContexts: Object.fromEntries(others),
    secrets: await Promise.all(
      Object.entries(secrets).map(([id, data], index) =>
        secretOf(id, Buffer.from(data, 'base64'), join(directory, `secret-${index}`)),
      ),
    ),
  };
  if (!isArchiveId(recipe.context)) return placed;
  const { dockerfileInline = '', ...rest } = placed;
  const dockerfile = join(directory, 'recipe/Dockerfile');
  await mkdir(join(directory, 'recipe'));
  await writeFile(dockerfile, dockerfileInline);
  // This keeps the builders from reading the context's own file, which may be a link.
  await writeFile(`${dockerfile}.dockerignore`, '# The patterns have been applied.\n');
  return { ...rest, dockerfile };
}

/** A secret reaches the disk only if no variable can carry it. */
async function secretOf(id: string, data: Buffer, file: string): Promise<BuildSecret> {
  if (data.length <= VARIABLE_BYTES_MAX && isUtf8(data) && !data.includes(0))
    return { id, value: data.toString() };
  await writeFile(file, data, { mode: 0o600 });
  return { id, file };
}
