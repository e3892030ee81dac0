/** Keeps a project on its images when their tags move. Under Compose only a pull upgrades `postgres:latest`. */
import { repositoryOf, withoutDigest } from '../model/image-reference.ts';
import { clusterDigest } from '../model/images/reference.ts';
import { STACK_IMAGE_LABEL, STACK_LABEL } from '../model/objects.ts';
import { containersOf } from '../model/pod.ts';
import type { ContainerSpec, ServiceSpec } from '../model/spec.ts';
import { bundleOf } from '../model/stack/bundle.ts';
import { INVENTORY_NAMES_MAX, type NodeInventory, pinsOf } from '../model/stack/project.ts';
import { isTemplate } from '../model/task-template.ts';
import { classifyMount } from '../model/volumes/mounts.ts';
import { withImage } from './images.ts';
import { takeInventory } from './inventory.ts';
import { clusterLevel } from './level.ts';
import type { ApiCaller, Reporter } from './ports.ts';
import type { TargetOptions } from './target.ts';

const imageOf = (spec: ServiceSpec): string => spec.task.container.image;
const tagOf = (spec: ServiceSpec): string => spec.labels[STACK_IMAGE_LABEL] ?? '';
const isOfRegistry = (spec: ServiceSpec): boolean =>
  imageOf(spec).includes('@') && clusterDigest(imageOf(spec)) === null;

/** What a tag has meant so far. */
interface Earlier {
  readonly image: string;
  /** `pulled`: a node has the newer image. `gone`: none has this one. `fallback`: the registry has named no image. */
  readonly state: 'deployed' | 'held' | 'pulled' | 'gone' | 'fallback';
  readonly platforms?: ServiceSpec['task']['placement']['platforms'];
}

/** Pins images with `pin`. If `keeps`, a tag gets its newer image only if a node has that. */
export function watchingTags(
  reporter: Reporter,
  pin: TargetOptions['withImages'],
  keeps: boolean,
): TargetOptions['withImages'] {
  return async (api, written, existing) => {
    const services = await pin(api, written, existing);
    const { moved, unknown } = await movedTags(
      api,
      written,
      services,
      existing.map(({ spec }) => spec),
    );
    announce(reporter, [...moved.values()], keeps);
    if (unknown.length > 0)
      reporter.report(
        'warning',
        `cannot tell which version of ${unknown.join(', ')} last ran on the existing volumes or binds; the registry's version may be newer. To choose the version, write an exact tag in the compose file`,
      );
    const held = written.flatMap((spec) => {
      const earlier = moved.get(spec.name);
      const isKept = earlier?.state === 'fallback' || (keeps && earlier?.state === 'held');
      return isKept ? withImage(spec, earlier) : [];
    });
    // The earlier image may have other platforms.
    const resolved = held.length === 0 ? [] : await pin(api, held, []);
    return services.map((spec) => {
      const earlier = moved.get(spec.name);
      if (keeps && earlier?.state === 'deployed') return withImage(spec, earlier);
      return resolved.find(({ name }) => name === spec.name) ?? spec;
    });
  };
}

function announce(reporter: Reporter, moved: readonly Earlier[], keeps: boolean): void {
  for (const [state, group] of Map.groupBy(moved, (one) => one.state)) {
    const images = [...new Set(group.map(({ image }) => image))];
    const tags = [...new Set(images.map(withoutDigest))].join(', ');
    const upgrading = `upgrading to the registry's newer ${tags}`;
    if (state === 'fallback')
      reporter.report('note', `using the version of ${tags} that the project last ran`);
    else if (state === 'pulled') reporter.report('note', `${upgrading}, which a node has pulled`);
    else if (state === 'gone')
      reporter.report(
        'warning',
        `${upgrading}; the project last ran ${images.join(', ')}, which its node no longer has. To keep that version, write it as the image in the compose file`,
      );
    else if (!keeps)
      reporter.report(
        'warning',
        `${upgrading}; to keep the current version, deploy with "swarmd compose up"`,
      );
    else {
      const whose = state === 'held' ? "nodes'" : state;
      reporter.report(
        'note',
        `keeping the ${whose} ${tags}; "up --pull always" upgrades to the registry's newer image`,
      );
    }
  }
}

/** The volumes in which a container may find data. */
function volumesOf({ mounts, secrets }: ContainerSpec): string[] {
  const sent = secrets.map(bundleOf);
  return mounts.flatMap((mount) => {
    const { kind, isWritten } = classifyMount(mount);
    const { source = '' } = mount;
    return kind === 'named' && (isWritten || !sent.includes(source)) ? source : [];
  });
}

/** Whether a mount's source may stand for `name`. Placeholders match anything. */
function mayMean(source: string, name: string): boolean {
  if (!isTemplate(source)) return source === name;
  const [start = '', end = ''] = source.split(/\{\{.*\}\}/s);
  return name.startsWith(start) && name.endsWith(end);
}

/** Whether the node has one of the container's volumes, or a bound path that the project may have written. */
function holdsData({ volumes, boundPaths = [] }: NodeInventory, container: ContainerSpec): boolean {
  const overlaps = (a: string, b: string): boolean =>
    mayMean(a, b) || a.startsWith(`${b}/`) || b.startsWith(`${a}/`);
  return (
    volumesOf(container).some((source) => volumes.some(({ name }) => mayMean(source, name))) ||
    container.mounts.some(
      ({ type, source = '' }) => type === 'bind' && boundPaths.some((path) => overlaps(source, path)),
    )
  );
}

/** The names to ask for. A template stands for the matching volumes that the nodes have reported. */
async function volumeNames(api: ApiCaller, sources: readonly string[]): Promise<string[]> {
  const nodes = sources.some(isTemplate) ? await api.call('node.list', {}) : [];
  const reported = nodes
    .flatMap(({ description: { volumes } }) => [...(volumes?.local ?? []), ...(volumes?.other ?? [])])
    .filter((name) => sources.some((source) => mayMean(source, name)));
  return [...new Set([...sources.filter((one) => !isTemplate(one)), ...reported])].slice(
    0,
    INVENTORY_NAMES_MAX,
  );
}

/**
 * `moved`: by service, the other image that its tag has meant: for itself, for a sibling, or else on the nodes.
 * `unknown`: the tags that start on existing data whose nodes tell of no earlier image, unless the user has changed the tag.
 */
async function movedTags(
  api: ApiCaller,
  written: readonly ServiceSpec[],
  services: readonly ServiceSpec[],
  deployed: readonly ServiceSpec[],
): Promise<{ moved: Map<string, Earlier>; unknown: string[] }> {
  const byTag = Map.groupBy(deployed.filter(isOfRegistry), tagOf);
  const deployedTags = new Map(deployed.map((spec) => [spec.name, tagOf(spec)]));
  const open = services.flatMap((spec) => {
    const { image, pullPolicy } = spec.task.container;
    if (image === '' || pullPolicy !== undefined || withoutDigest(image) !== tagOf(spec)) return [];
    if (!isOfRegistry(spec))
      return image.includes('@') || deployedTags.get(spec.name) === tagOf(spec)
        ? []
        : { spec, old: undefined };
    const users = byTag.get(tagOf(spec)) ?? [];
    const old = users.find(({ name }) => name === spec.name) ?? users[0];
    return old !== undefined && imageOf(old) === image ? [] : { spec, old };
  });
  const moved = new Map<string, Earlier>();
  // Only the images of main containers are kept.
  const sidecars = written
    .filter((spec) => !deployedTags.has(spec.name))
    .flatMap(({ task }) => containersOf(task).slice(1))
    .filter(({ image, pullPolicy }) => image !== '' && !image.includes('@') && pullPolicy === undefined);
  const stack = services[0]?.labels[STACK_LABEL];
  if (stack === undefined || open.length + sidecars.length === 0) return { moved, unknown: [] };
  const containers = [...open.map(({ spec }) => spec.task.container), ...sidecars];
  const volumes = await volumeNames(api, containers.flatMap(volumesOf));
  const images = [...new Set(open.flatMap(({ spec }) => [imageOf(spec), tagOf(spec)]))];
  const { nodes } = await takeInventory(api, { stack, volumes, images }, await clusterLevel(api));
  const pulled = new Set(nodes.flatMap((node) => node.images.map(({ name }) => name)));
  const holdersOf = (container: ContainerSpec): NodeInventory[] =>
    nodes.filter((node) => holdsData(node, container));
  const unknown = new Set(sidecars.filter((one) => holdersOf(one).length > 0).map(({ image }) => image));
  for (const { spec, old } of open) {
    if (!isOfRegistry(spec)) {
      const fallback = fallbackOf(spec, nodes);
      if (fallback !== undefined) moved.set(spec.name, fallback);
      continue;
    }
    const isPulled = pulled.has(imageOf(spec));
    const earlier: Earlier | undefined = old
      ? {
          image: imageOf(old),
          platforms: old.task.placement.platforms,
          state: isPulled ? 'pulled' : 'deployed',
        }
      : onNodes(spec, nodes, isPulled);
    if (earlier !== undefined && earlier.image !== imageOf(spec)) {
      moved.set(spec.name, earlier);
      continue;
    }
    const holders = holdersOf(spec.task.container);
    const isNewTag =
      (deployedTags.get(spec.name) ?? tagOf(spec)) !== tagOf(spec) || ranRepository(spec, holders);
    if (holders.length > 0 && !isNewTag && onNodes(spec, holders, isPulled) === undefined)
      unknown.add(tagOf(spec));
  }
  return { moved, unknown: [...unknown].sort() };
}

/** Whether the project has run some tag of the service's repository on these nodes. */
function ranRepository(spec: ServiceSpec, nodes: readonly NodeInventory[]): boolean {
  return nodes.some(({ usedImages = [] }) =>
    usedImages.some(({ image }) => repositoryOf(image) === repositoryOf(tagOf(spec))),
  );
}

/** For a tag without a digest: the image that the project last ran, unless an engine has a later or a local image of that name. */
function fallbackOf(spec: ServiceSpec, nodes: readonly NodeInventory[]): Earlier | undefined {
  const tagged = nodes.flatMap(({ images }) => images.filter(({ name }) => name === tagOf(spec)));
  if (tagged.some(({ isLocal, isOriginUnknown }) => isLocal || isOriginUnknown)) return undefined;
  const latest = onNodes(spec, nodes, false)?.image;
  const used = nodes
    .flatMap(({ usedImages = [] }) => usedImages)
    .find(({ image, isHeld }) => isHeld && image === latest);
  return used && { image: used.image, state: 'fallback' };
}

/** What the project ran or an engine has tagged, whichever is later. The node with the service's data comes first. */
function onNodes(spec: ServiceSpec, nodes: readonly NodeInventory[], isPulled: boolean): Earlier | undefined {
  const tag = tagOf(spec);
  const found: (Earlier & { readonly at: number; readonly isHome: boolean })[] = [];
  for (const { nodeId, images, usedImages = [] } of nodes) {
    const isHome = pinsOf(spec).includes(nodeId);
    const used = usedImages.find(({ image }) => withoutDigest(image) === tag);
    if (used !== undefined) {
      const state = used.isHeld ? 'held' : 'gone';
      found.push({ image: used.image, state: isPulled ? 'pulled' : state, at: used.usedAt, isHome });
    }
    const { digests = [], changedAt = 0 } =
      images.find(({ name, isLocal }) => name === tag && !isLocal) ?? {};
    const references = digests.map((digest) => `${tag}@${digest}`);
    const image = references.find((one) => one === imageOf(spec)) ?? references[0];
    if (image !== undefined) found.push({ image, state: 'held', at: changedAt, isHome });
  }
  return found.toSorted((a, b) => Number(b.isHome) - Number(a.isHome) || b.at - a.at)[0];
}
