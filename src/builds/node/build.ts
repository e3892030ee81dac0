/** Runs one build of a commit on this node's engine, and puts its image into the node's store. */
import { randomUUID } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { errorMessage, SwarmdError } from '../../base/errors.ts';
import { askEngine } from '../../http/client.ts';
import {
  buildLimits,
  type BuildMessage,
  type BuildOrder,
  type BuiltBase,
  contextsOf,
  isArchiveId,
} from '../../model/images/builds.ts';
import type { BuildRecipe } from '../../model/images/recipe.ts';
import { clusterReference, engineImage, imageName } from '../../model/images/reference.ts';
import { imageEngine, requestText } from '../../worker/images/engine.ts';
import type { NodeImages } from '../../worker/images/node-images.ts';
import { type BuildUser, chooseBuilder } from '../builders.ts';
import { confineBuild, explainDenial } from '../confine.ts';
import { faultOf } from './faults.ts';
import { cleanUser, receiveSources } from './workspace.ts';

/** Lists the names that the build gives on the engine. It is written before any is given. */
export const NAMES_FILE = 'names';
const TAIL_CHARACTERS = 4_096;

export interface BuildSite {
  readonly engineHost: string;
  readonly images: Pick<NodeImages, 'ensure' | 'offer'>;
  readonly directory: string;
  /** From the leader. */
  readonly messages: AsyncIterator<unknown>;
  readonly onOutput: (text: string) => void;
}

/** Throws COMPOSE or PERMISSION_DENIED for a build that no node accepts, and any other error if this node fails. */
export async function runBuild(
  order: BuildOrder,
  site: BuildSite,
  signal: AbortSignal,
): Promise<BuildMessage> {
  const { engineHost, directory } = site;
  requireNoHostFiles(order.recipe);
  const user = await cleanUser(order, directory, signal);
  const { Arch } = JSON.parse(await requestText(engineHost, 'GET', '/version', signal)) as { Arch: string };
  const platform = `linux/${Arch}`;
  const outages: string[] = [];
  const { recipe, policy } = await confineBuild({
    ...order,
    recipe: await receiveSources(order, directory, site.messages),
    dockerfile: order.recipe.dockerfileInline ?? '',
    platform,
    siblings: order.bases,
    isServed: (base) => isServed(engineHost, user, base, outages),
  });
  const policyFile = policy === null ? undefined : join(directory, 'policy.json');
  if (policyFile !== undefined) await writeFile(policyFile, policy ?? '');
  const image = await reserveNames(order, site, signal);
  let tail = '';
  const onOutput = (text: string): void => {
    tail = (tail + text).slice(-TAIL_CHARACTERS);
    site.onOutput(text);
  };
  try {
    const builder = await chooseBuilder(user);
    await builder(user, {
      image,
      recipe: { ...recipe, tags: [] },
      engineHost,
      platform,
      policyFile,
      onOutput,
    });
  } catch (error) {
    signal.throwIfAborted();
    // The policy lacks an image whose registry was down.
    const reason =
      (/denied by policy/.test(errorMessage(error)) ? outages[0] : undefined) ?? errorMessage(error);
    const fault = faultOf(reason, tail);
    if (error instanceof SwarmdError) throw error;
    if (fault === 'node') throw new SwarmdError('UNAVAILABLE', reason);
    return { fault: explainDenial(order.rights, reason), isPassing: fault === 'network' };
  }
  const { imageBytes } = buildLimits;
  if (((await imageEngine(engineHost).inspect(image, signal))?.sizeBytes ?? 0) > imageBytes)
    throw new SwarmdError('COMPOSE', `the image is larger than ${imageBytes / 2 ** 30} GiB`);
  return { built: await site.images.offer(image, signal, order.image) };
}

function requireNoHostFiles(recipe: BuildRecipe): void {
  const refusal = (message: string): SwarmdError => new SwarmdError('COMPOSE', message);
  if (recipe.ssh.length > 0)
    throw refusal('the build of a commit has no SSH agent for `ssh`; pass the key in `secrets`');
  const isUrl = (place: string): boolean =>
    /^(?:(?:https?|git):\/\/|github\.com\/)/.test(place) ||
    (place !== recipe.context && place.startsWith('docker-image://'));
  // A builder takes what is no valid URL for a path.
  const other = contextsOf(recipe).find(
    (place) => !isArchiveId(place) && (!isUrl(place) || place.split('/').includes('..')),
  );
  if (other !== undefined)
    throw refusal(`the context ${other} needs files or keys of the node; use a directory of the repository`);
  if (!isArchiveId(recipe.context) && /^\/|:\/\/|\.\.\//.test(recipe.dockerfile))
    throw refusal('the Dockerfile must be inside the context if the context is a URL');
}

/** Adds the reason to `outages` if the registry does not answer. */
async function isServed(host: string, user: BuildUser, image: string, outages: string[]): Promise<boolean> {
  const auth = user.registryAuth(image);
  const headers = auth === undefined ? {} : { 'X-Registry-Auth': auth };
  const { status, body } = await askEngine(host, `/distribution/${image}/json`, headers, user.signal);
  const { message = '' } = (body ?? {}) as { readonly message?: string };
  if (status !== 200 && faultOf(message) !== 'commit') outages.push(`${image}: ${message}`);
  return status === 200;
}

/**
 * Gives the engine the commit's earlier images, under the names that the build uses. Returns a name for the result:
 * the file's own name could be that of another stack's build, or replace an image of the engine.
 */
async function reserveNames(
  { bases, rights }: BuildOrder,
  { engineHost, images, directory }: BuildSite,
  signal: AbortSignal,
): Promise<string> {
  const result = `swarmd-build:${randomUUID()}`;
  // A confined build gets them as named contexts.
  const namesOf = ({ image, tags }: BuiltBase): string[] =>
    rights.isConfined ? [] : [image, ...tags].map(imageName);
  await writeFile(join(directory, NAMES_FILE), [result, ...bases.flatMap(namesOf)].join('\n'));
  for (const base of bases) {
    const reference = clusterReference(base.image, base.digest);
    await images.ensure(reference, base.digest, signal);
    for (const name of namesOf(base)) await imageEngine(engineHost).tag(engineImage(reference), name, signal);
  }
  return result;
}
