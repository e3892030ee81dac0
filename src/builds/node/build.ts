/** Runs one build of a commit on this node's engine, and puts its image into the node's store. */
import { writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { errorMessage, SwarmdError } from '../../base/errors.ts';
import { askEngine } from '../../http/client.ts';
import {
  buildLimits,
  type BuildMessage,
  type BuildOrder,
  contextsOf,
  isArchiveId,
} from '../../model/images/builds.ts';
import type { BuildRecipe } from '../../model/images/recipe.ts';
import { clusterReference, isDigest } from '../../model/images/reference.ts';
import { imageEngine, requestText } from '../../worker/images/engine.ts';
import type { NodeImages } from '../../worker/images/node-images.ts';
import { withBuiltBases } from '../base-images.ts';
import { type BuildUser, chooseBuilder } from '../builders.ts';
import { confineBuild, explainDenial } from '../confine.ts';
import { faultOf } from './faults.ts';
import { cleanUser, receiveSources } from './workspace.ts';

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
  const exact = withBuiltBases(order.recipe, order.bases, platform);
  const { recipe, policy } = await confineBuild({
    ...order,
    recipe: await receiveSources({ ...order, recipe: exact }, directory, site.messages),
    dockerfile: exact.dockerfileInline ?? '',
    platform,
    siblings: order.bases,
    registryDigest: (base) => registryDigest(engineHost, user, base, outages),
  });
  const policyFile = policy === null ? undefined : join(directory, 'policy.json');
  if (policyFile !== undefined) await writeFile(policyFile, policy ?? '');
  for (const base of order.bases)
    await site.images.ensure(clusterReference(base.image, base.digest), base.digest, signal);
  const image = temporaryName(directory);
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
      (/"docker-image:[^"]*" denied by policy/.test(errorMessage(error)) ? outages[0] : undefined) ??
      errorMessage(error);
    const fault = faultOf(reason, tail);
    if (error instanceof SwarmdError) throw error;
    if (fault === 'node') throw new SwarmdError('UNAVAILABLE', reason);
    return {
      fault: explainDenial(order.rights, reason),
      isTransient: fault === 'network',
      filledDisk: fault === 'disk',
    };
  }
  const { imageBytes } = buildLimits;
  if (((await imageEngine(engineHost).inspect(image, signal))?.sizeBytes ?? 0) > imageBytes)
    throw new SwarmdError(
      'COMPOSE',
      `the image is larger than ${imageBytes / 2 ** 30} GiB; make it smaller, or use a registry`,
    );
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
async function registryDigest(
  host: string,
  user: BuildUser,
  image: string,
  outages: string[],
): Promise<string | null> {
  const auth = user.registryAuth(image);
  const headers = auth === undefined ? {} : { 'X-Registry-Auth': auth };
  const { status, body } = await askEngine(host, `/distribution/${image}/json`, headers, user.signal);
  const { message = '', Descriptor } = (body ?? {}) as { message?: string; Descriptor?: { digest?: string } };
  if (status !== 200 && faultOf(message) !== 'commit') outages.push(`${image}: ${message}`);
  return status === 200 && isDigest(Descriptor?.digest) ? Descriptor.digest : null;
}

/** The name of a build's result. The name in the compose file could replace an image that the engine already has. */
export function temporaryName(directory: string): string {
  return `swarmd-build:${basename(directory)}`;
}
