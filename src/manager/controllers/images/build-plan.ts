/** Decides whether an image of a commit is built, and on which node (ADR 159). */
import { hash } from 'node:crypto';
import { nodeSupports } from '../../../base/feature-level.ts';
import type { BuildRights } from '../../../model/access/build-rights.ts';
import { type BuiltBase, contextsOf, isArchiveId, type PackedBuild } from '../../../model/images/builds.ts';
import type { BuildStamp, ClusterImage } from '../../../model/images/objects.ts';
import { imageName } from '../../../model/images/reference.ts';
import { imageNamed } from '../../../model/images/resolve.ts';
import { seenByStack } from '../../../model/images/stack-names.ts';
import { type ClusterNode, isNodeUp, type Platform } from '../../../model/objects.ts';
import {
  executablePlatforms,
  normalArchitecture,
  platformMatches,
} from '../../../model/placement/platform.ts';
import { placementCheck } from '../../../model/placement/requirements.ts';
import { barringTaint } from '../../../model/placement/taints.ts';
import type { Action } from '../../state/actions.ts';
import type { StateView } from '../../state/view.ts';
import { nodesAmong } from './plan.ts';

/** Different inputs give the same image if they differ in files that the Dockerfile does not copy. */
const STAMPS_MAX = 16;

/** The digest of what decides the image. As in BuildKit's cache, that includes neither its names nor secrets' values. */
export function inputsOf({ recipe, secrets }: PackedBuild, bases: readonly BuiltBase[]): string {
  const { context, dockerfile, dockerfileInline, target, platform, network, extraHosts } = recipe;
  const maps = [recipe.args, recipe.labels, recipe.additionalContexts].map((map) =>
    Object.entries(map).sort(([a], [b]) => (a < b ? -1 : 1)),
  );
  const used = [Object.keys(secrets).sort(), bases.map(({ digest }) => digest)];
  return hash(
    'sha256',
    JSON.stringify([
      context,
      dockerfileInline ?? dockerfile,
      target,
      platform,
      network,
      extraHosts,
      maps,
      used,
    ]),
  );
}

/**
 * What a build's stamp records. An admin's differs, so that an admin never reuses a deployer's build, whose secrets
 * and builder the deployer chose. A mark on the deployer's stamp would be missing below feature level 10.
 */
export function stampedInputs(inputs: string, isConfined: boolean): string {
  return isConfined ? inputs : hash('sha256', `admin ${inputs}`);
}

/** The inputs as a node reports them. Whatever it sends, the result differs from every {@link inputsOf}. */
export function readInputs(reported: unknown): string | undefined {
  return typeof reported === 'string' ? hash('sha256', `read ${reported}`) : undefined;
}

/** Whether equal inputs do not settle the image: what a URL serves may have changed. */
export function isAlwaysBuilt({ recipe }: PackedBuild): boolean {
  const hasUrl = contextsOf(recipe).some(
    (place) => !isArchiveId(place) && !place.startsWith('docker-image://'),
  );
  return recipe.pull || recipe.noCache || hasUrl;
}

/** The stack's builds, the latest first. */
function history(view: StateView, stack: string): (BuildStamp & { readonly image: ClusterImage })[] {
  return [...view.all('image')]
    .flatMap((image) =>
      (image.builds ?? []).filter((one) => one.stack === stack).map((one) => ({ ...one, image })),
    )
    .sort((a, b) => b.number - a.number);
}

/** Records that a build has given this image. Its stamps differ only in their inputs. */
export function stamping(
  view: StateView,
  image: ClusterImage,
  ...stamps: Omit<BuildStamp, 'number'>[]
): Action {
  const number = (history(view, stamps[0]?.stack ?? '')[0]?.number ?? 0) + 1;
  const others = (image.builds ?? []).filter(
    ({ stack, inputs }) => !stamps.some((one) => one.stack === stack && one.inputs === inputs),
  );
  const builds = [...stamps.map((one) => ({ ...one, number })), ...others].slice(0, STAMPS_MAX);
  return { kind: 'update', table: 'image', object: { ...image, builds }, expect: image.meta.version };
}

function isActive({ spec }: ClusterNode): boolean {
  return spec.availability === 'active';
}

function hasEngine({ description }: ClusterNode): boolean {
  return description.engineVersion !== '' && description.runtimes.includes('docker');
}

/** The nodes that the build's service may run on, whether or not they are up. */
function hostsOf(view: StateView, { placement }: PackedBuild): ClusterNode[] {
  const fits = placement === undefined ? () => true : placementCheck(placement);
  return [...view.all('node')].filter(
    (node) =>
      hasEngine(node) &&
      node.spec.availability !== 'drain' &&
      fits(node) &&
      barringTaint(node.spec.taints, placement?.tolerations) === undefined,
  );
}

function runsOn(platform: Platform, hosts: readonly ClusterNode[]): boolean {
  return (
    hosts.length === 0 || hosts.some(({ description }) => platformMatches(platform, description.platform))
  );
}

/** The image that the stack last built from these inputs, if the service can still get it and run it. */
export function reusableImage(
  view: StateView,
  { stack, isConfined }: BuildRights,
  build: PackedBuild,
  inputs: string,
): ClusterImage | undefined {
  const hosts = build.recipe.platform === undefined ? hostsOf(view, build) : [];
  const accepted = [stampedInputs(inputs, false), stampedInputs(inputs, isConfined)];
  return history(view, stack).find(
    (one) =>
      accepted.includes(one.inputs) &&
      runsOn(one.image.platform, hosts) &&
      nodesAmong(view, one.image.holders).some(isNodeUp),
  )?.image;
}

/** The architecture of the stack's last image, since its tasks may have data there; or else that of most hosts. */
function defaultArchitecture(built: readonly Platform[], hosts: readonly ClusterNode[]): string {
  const groups = Map.groupBy(hosts, ({ description }) =>
    normalArchitecture(description.platform.architecture),
  );
  const [most] = [...groups].sort(([a, ofA], [b, ofB]) => ofB.length - ofA.length || (a < b ? -1 : 1));
  return built.find((platform) => runsOn(platform, hosts))?.architecture ?? most?.[0] ?? '';
}

/**
 * The nodes that may build, the best first. A builder sees the sources and decides what the service runs, so a worker
 * builds only for a service that may run on it.
 */
export function buildNodes(view: StateView, stack: string, build: PackedBuild): ClusterNode[] {
  const hosts = new Set(hostsOf(view, build));
  const earlier = history(view, stack);
  const stated = build.recipe.platform?.replace(/^linux\/?/, '').split('/')[0];
  const own = earlier.filter(({ image }) => image.pushedAs === imageName(build.image));
  const built = [...own, ...earlier].map(({ image }) => image.platform);
  const platform = { os: '', architecture: stated ?? defaultArchitecture(built, [...hosts]) };
  const isNative = ({ description }: ClusterNode): boolean => platformMatches(platform, description.platform);
  // The first holder of an image of `swarmd up` has built it. Its cache gives the same image, so nothing restarts.
  const lastBuilder =
    own[0]?.nodeId ??
    imageNamed(seenByStack([...view.all('image')], stack), build.image)?.holders[0] ??
    earlier[0]?.nodeId;
  const preferences: ((node: ClusterNode) => boolean)[] = [
    isNative,
    ({ description }) => executablePlatforms(description).some((one) => platformMatches(platform, one)),
    isActive,
    ({ id }) => id === lastBuilder,
    ({ manager }) => manager !== undefined,
  ];
  const rank = (node: ClusterNode): number =>
    preferences.reduce((sum, holds) => 2 * sum + Number(holds(node)), 0);
  return (
    [...view.all('node')]
      .filter((node) => hasEngine(node) && isNodeUp(node) && nodeSupports(node, 'clusterBuilds'))
      .filter((node) => hosts.has(node) || (node.manager !== undefined && node.spec.availability !== 'drain'))
      // A Dockerfile for a stated platform may cross-compile.
      .filter((node) => stated !== undefined || isNative(node))
      .sort((a, b) => rank(b) - rank(a) || (a.id < b.id ? -1 : 1))
  );
}
