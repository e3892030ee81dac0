/** Tells the leader what the engine holds of a stack now, and deletes a volume at its request. */
import { hash } from 'node:crypto';
import type Dockerode from 'dockerode';
import { failedPrecondition, hasCode } from '../../../base/errors.ts';
import { type ImageInfo, imageOrigin } from '../../../model/image-origin.ts';
import { repositoryOf } from '../../../model/image-reference.ts';
import { CLUSTER_IMAGE_PREFIX } from '../../../model/images/reference.ts';
import { STACK_LABEL } from '../../../model/objects.ts';
import {
  type EngineInventory,
  type HeldImage,
  type HeldVolume,
  type InventoryQuery,
  parseAnonymous,
  foreignReason,
  type UsedImage,
} from '../../../model/stack/project.ts';
import { isBindName, isProjectPathName } from '../../../model/volumes/directories.ts';
import { isLocalStorage } from '../../../model/volumes/mounts.ts';
import { dataNameOf } from './anonymous-volumes.ts';
import { NODE_LABEL } from './container-options.ts';
import { lateWrites } from './storage/replaced-files.ts';
import { ANONYMOUS, COMPOSE_PROJECT, type EngineVolume, ownerOf } from './volumes.ts';
import { TASK_LABEL } from '../../../model/slots/kept-container.ts';

/** Resolves to the body of the response. Throws NOT_FOUND for the status 404. */
export type EngineRequest = (method: 'GET' | 'DELETE', path: string) => Promise<string>;

/** Reported for one volume. */
const LATE_WRITES_MAX = 20;

export async function find<T>(request: EngineRequest, path: string): Promise<T | null> {
  try {
    return JSON.parse(await request('GET', path)) as T;
  } catch (error) {
    if (hasCode(error, 'NOT_FOUND')) return null;
    throw error;
  }
}

/** Tasks of Docker's Swarm mode, and of the machine's earlier membership, are not this node's. */
function isTask({ Labels }: Dockerode.ContainerInfo, nodeId: string): boolean {
  return Labels[TASK_LABEL] !== undefined && Labels[NODE_LABEL] === nodeId;
}

function isTaskOf(container: Dockerode.ContainerInfo, nodeId: string, stack: string): boolean {
  return isTask(container, nodeId) && container.Labels[STACK_LABEL] === stack;
}

/** Tasks inherit the project's label from images that Compose built; only its containers have the hash. */
function isOfCompose({ Labels }: Dockerode.ContainerInfo, project: string): boolean {
  return Labels[COMPOSE_PROJECT] === project && 'com.docker.compose.config-hash' in Labels;
}

/** The paths that Compose's containers of the project, running or not, bind for writing. */
export async function composeBinds(request: EngineRequest, project: string): Promise<string[]> {
  const filters = encodeURIComponent(JSON.stringify({ label: [`${COMPOSE_PROJECT}=${project}`] }));
  const found = await find<Dockerode.ContainerInfo[]>(request, `/containers/json?all=1&filters=${filters}`);
  return (found ?? [])
    .filter((one) => isOfCompose(one, project))
    .flatMap(({ Mounts }) => Mounts.flatMap(({ Type, RW, Source }) => (Type === 'bind' && RW ? Source : [])));
}

function nameOf({ Names, Id }: Dockerode.ContainerInfo): string {
  return Names[0]?.slice(1) ?? Id;
}

export async function engineInventory(
  request: EngineRequest,
  nodeId: string,
  query: InventoryQuery,
  used: readonly Omit<UsedImage, 'isHeld'>[] = [],
): Promise<EngineInventory> {
  const { stack } = query;
  const running = JSON.parse(await request('GET', '/containers/json')) as Dockerode.ContainerInfo[];
  const all =
    (JSON.parse(await request('GET', '/volumes')) as { Volumes: EngineVolume[] | null }).Volumes ?? [];
  const { own = [], others = [] } = Object.groupBy(running, (one) =>
    isTaskOf(one, nodeId, stack) ? 'own' : 'others',
  );
  const anonymous = anonymousVolumes(
    all.filter((one) => ownerOf(one) === stack),
    own,
  );
  const volumes = all
    .filter((one) => query.volumes.includes(one.Name) || ownerOf(one) === stack || anonymous.has(one.Name))
    .map(
      (one): HeldVolume => ({
        name: one.Name,
        isLocal: isLocalStorage({ driver: one.Driver, driverOptions: one.Options ?? {} }),
        owner: ownerOf(one),
        isOfCompose: one.Labels?.[COMPOSE_PROJECT] !== undefined,
        anonymousOf: anonymous.get(one.Name) ?? '',
        writers: others
          .filter(({ Mounts }) => Mounts.some(({ Name, RW }) => Name === one.Name && RW))
          .map((container) => ({ name: nameOf(container), isTask: isTask(container, nodeId) })),
      }),
    );
  const images: HeldImage[] = [];
  for (const name of query.images) {
    const info = await find<InspectedImage>(request, `/images/${name}/json`);
    if (info !== null) images.push(heldImage(name, info));
  }
  const usedImages: UsedImage[] = [];
  for (const one of used)
    usedImages.push({ ...one, isHeld: (await find(request, `/images/${one.image}/json`)) !== null });
  const runsCompose = others.some((one) => isOfCompose(one, stack));
  const addresses = own.flatMap(({ NetworkSettings }) =>
    Object.values(NetworkSettings?.Networks ?? {}).map((one) => `${one.IPAddress}/${one.IPPrefixLen}`),
  );
  const late: string[] = [];
  for (const one of all)
    if (ownerOf(one) === stack && isProjectPathName(one.Name) && one.Mountpoint)
      late.push(...(await lateWrites(one.Mountpoint, isBindName(one.Name))).slice(0, LATE_WRITES_MAX));
  const outdatedContainers = await outdatedAmong(request, nodeId, stack, images);
  return { volumes, images, usedImages, outdatedContainers, addresses, runsCompose, lateWrites: late };
}

/** The stack's containers, stopped ones too, that were created from an earlier image of one of these names. */
async function outdatedAmong(
  request: EngineRequest,
  nodeId: string,
  stack: string,
  images: readonly HeldImage[],
): Promise<string[]> {
  if (images.length === 0) return [];
  const filters = encodeURIComponent(JSON.stringify({ label: [`${STACK_LABEL}=${stack}`] }));
  const all = await find<Dockerode.ContainerInfo[]>(request, `/containers/json?all=1&filters=${filters}`);
  const ids: string[] = [];
  // The engine lists an image by its id once the name means something else.
  for (const { Id, ImageID } of (all ?? []).filter(
    (one) => isTask(one, nodeId) && one.Image === one.ImageID,
  )) {
    const info = await find<Partial<Dockerode.ContainerInspectInfo>>(request, `/containers/${Id}/json`);
    if (images.some(({ name }) => name === info?.Config?.Image && name !== ImageID)) ids.push(Id);
  }
  return ids;
}

type InspectedImage = ImageInfo &
  Partial<Dockerode.ImageInspectInfo> & { readonly Metadata?: { readonly LastTagTime?: string } };

function heldImage(name: string, info: InspectedImage): HeldImage {
  const { RootFS, Config, Created, Metadata, RepoTags, Architecture = '' } = info;
  const origin = originOf(name, info);
  const parts = [RootFS?.Layers, Config?.Entrypoint, Config?.Cmd, Config?.Env].map((list) => list ?? []);
  return {
    name,
    isLocal: origin === 'local',
    ...(origin === 'unknown' && { isOriginUnknown: true }),
    ...(Object.keys(Config?.Volumes ?? {}).length > 0 && { hasVolumes: true }),
    architecture: Architecture,
    content: hash('sha256', JSON.stringify(parts)),
    changedAt: Math.max(...[Created, Metadata?.LastTagTime].map((time) => Date.parse(time ?? '') || 0)),
    digests: (info.RepoDigests ?? []).flatMap((one) =>
      repositoryOf(one) === repositoryOf(name) ? one.split('@').slice(1) : [],
    ),
    clusterTags: (RepoTags ?? []).filter((tag) => tag.startsWith(CLUSTER_IMAGE_PREFIX)),
  };
}

/** The containerd store hides an image's origin, unless the engine records identities. */
function originOf(name: string, info: ImageInfo): ReturnType<typeof imageOrigin> {
  const origin = imageOrigin(name, info);
  return origin === 'unknown' && (info.Identity ?? null) !== null ? 'local' : origin;
}

/** The ids of services, by the names of their anonymous volumes. */
function anonymousVolumes(
  volumes: readonly EngineVolume[],
  tasks: readonly Dockerode.ContainerInfo[],
): Map<string, string> {
  const services = new Map<string, string>();
  for (const { Mounts, Labels } of tasks)
    for (const { Name = '' } of Mounts)
      if (ANONYMOUS.test(Name)) services.set(Name, Labels['com.docker.swarm.service.id'] ?? '');
  for (const volume of volumes) {
    const serviceId = parseAnonymous(volume.Name)?.serviceId;
    if (serviceId !== undefined) services.set(volume.Name, serviceId).set(dataNameOf(volume), serviceId);
  }
  return services;
}

export async function hasEngineVolume(request: EngineRequest, name: string): Promise<boolean> {
  return (await find(request, `/volumes/${encodeURIComponent(name)}`)) !== null;
}

/**
 * Resolves to false while a task's container, which the worker is about to remove, still has the volume.
 * With a `stack`, the volume and such tasks must belong to it. Without one their service may stay, and with it the
 * containers of its ended tasks, so those are removed here.
 */
export async function removeEngineVolume(
  request: EngineRequest,
  nodeId: string,
  { stack, name }: { readonly stack: string | null; readonly name: string },
): Promise<boolean> {
  const containers = JSON.parse(await request('GET', '/containers/json?all=1')) as Dockerode.ContainerInfo[];
  const { volumes } = await engineInventory(request, nodeId, {
    stack: stack ?? '',
    volumes: [name],
    images: [],
  });
  const volume = volumes.find((one) => one.name === name);
  if (volume === undefined) return true;
  const users = containers.filter(({ Mounts }) => Mounts.some(({ Name }) => Name === name));
  const other = users.find((one) => !(stack === null ? isTask(one, nodeId) : isTaskOf(one, nodeId, stack)));
  if (other !== undefined) throw failedPrecondition(`container ${nameOf(other)} uses it`);
  const foreign = stack === null ? null : foreignReason(stack, volume);
  const isHeld = users.some(({ State }) => stack !== null || State !== 'exited');
  // The engine deletes a volume that it named a moment after the container.
  if (isHeld || (foreign !== null && ANONYMOUS.test(name))) return false;
  if (foreign !== null) throw failedPrecondition(foreign);
  for (const { Id } of users) {
    // The worker may be removing it too.
    if ((await request('DELETE', `/containers/${Id}`).catch(() => null)) === null) return false;
  }
  await request('DELETE', `/volumes/${encodeURIComponent(name)}`);
  return true;
}
