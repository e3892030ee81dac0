/**
 * Replaces the relative binds of a project whose directory is not on the node (ADR 100).
 *
 * What is only read becomes a copy for each task. What may be written lives in a volume on its node.
 */
import { join } from 'node:path/posix';
import { hasCode } from '../../base/errors.ts';
import { STACK_LABEL } from '../../model/objects.ts';
import { payloadFields } from '../../model/payloads.ts';
import { mapContainers } from '../../model/pod.ts';
import type { ContainerSpec, Mount, SecretSpec, ServiceSpec } from '../../model/spec.ts';
import {
  BUNDLE_RECORDS,
  BUNDLE_ROOT,
  type BundleEntry,
  directoryEntry,
  parentsOf,
  SENT_PACKED_BYTES_MAX,
  bundleMount,
} from '../../model/stack/bundle.ts';
import {
  BLANK_LABEL,
  inheritedVolumes,
  SENT_LABEL,
  sentVersions,
  sharedBundles,
} from '../../model/stack/sent-files.ts';
import { pathInside } from '../../model/volumes/directories.ts';
import type { StackPlan } from '../../stacks/compose/load-stack.ts';
import { engineVolumes } from '../../stacks/plan/project/ties.ts';
import { isLent, requireInProject, requireNoEarlierData, writtenOnNode } from './refusals.ts';
import { type BindFacts, chooseRoots, heldRoots, type Root, rootOf } from './roots.ts';
import { bundleSecrets, copyVolume, fitsSingleSecrets, type SentSecret, singleSecrets } from './secrets.ts';
import { looksLikeData, seedsOf, untrackedNames } from './seeds.ts';
import { isOnlyRead } from './settled.ts';
import {
  type BindContent,
  bindError,
  type BindUse,
  bindUses,
  isBlank,
  isCovered,
  shownPath,
} from './uses.ts';

/** The engine names a directory after it. */
const VOLUME_NAME_MAX = 255;
const LISTED_MAX = 10;

interface Scene extends BindFacts {
  readonly plan: StackPlan;
  readonly uses: readonly BindUse[];
  readonly roots: readonly Root[];
  readonly bundles: Map<Root, Bundle>;
}

interface Bundle {
  readonly secrets: readonly SentSecret[];
  /** Paths in the project. */
  readonly seeds: readonly string[];
  readonly omitted: readonly string[];
}

interface Treatment {
  readonly use: BindUse;
  readonly mounts: readonly Mount[];
  readonly secrets: readonly SentSecret[];
  readonly text: string;
  readonly isWarning: boolean;
}

/**
 * `lines` warn of the binds that may surprise the user; with `explains`, they describe all binds.
 * Throws for a bind that cannot be replaced safely.
 */
export function replaceBinds(
  plan: StackPlan,
  facts: BindFacts,
): { readonly plan: StackPlan; readonly lines: readonly string[]; readonly roots: readonly Root[] } {
  const uses = bindUses(plan);
  if (facts.isRemote) for (const use of uses) requireInProject(use, facts.filesRoot);
  const scene: Scene = { ...facts, plan, uses, roots: chooseRoots(plan, uses, facts), bundles: new Map() };
  const treatments = uses.flatMap((use) => treat(scene, use) ?? []);
  const lines = Array.from(
    Map.groupBy(
      treatments.filter(({ isWarning }) => isWarning || facts.explains),
      ({ text }) => text,
    ),
    ([text, same]) =>
      `${same.some(({ isWarning }) => isWarning) ? 'warning' : 'note'}: ${listed(same.map(({ use }) => shownPath(use)))}: ${text}`,
  );
  const absolute = [...absoluteSources(plan)];
  if (facts.explains && facts.isRemote && absolute.length > 0)
    lines.push(`note: ${listed(absolute)}: on the node; nothing is sent`);
  return { plan: treatments.length === 0 ? plan : treated(scene, treatments), lines, roots: scene.roots };
}

function listed(names: readonly string[]): string {
  return [...new Set(names)].join(', ');
}

function absoluteSources({ binds }: StackPlan): Set<string> {
  return new Set(binds.flatMap(({ source, isRelative }) => (isRelative ? [] : source)));
}

/** Null if the bind stays as it is. */
function treat(scene: Scene, use: BindUse): Treatment | null {
  const { reader, isRemote, plan, deployed } = scene;
  const root = rootOf(scene.roots, use);
  const inner = innerVolumes(scene, use);
  if (!isRemote && root === undefined && inner.length === 0) return null;
  const absolute = absoluteSources(plan);
  const onNode = writtenOnNode(use, deployed, absolute, scene.safePaths);
  if (root !== undefined) {
    if (root.volume.length > VOLUME_NAME_MAX)
      throw bindError(use, 'is too long for the name of a volume', 'Shorten the path, or use a named volume');
    // A node also remembers a bind such as nginx.conf, which only lacks its ":ro".
    const isConfiguration =
      root.isSent && scene.uses.every((one) => rootOf(scene.roots, one) !== root || isOnlyRead(one));
    if (onNode === undefined && root.isNew && !isConfiguration)
      requireNoEarlierData(use, scene.inventory, absolute, scene.safePaths);
    if (onNode === undefined || engineVolumes(deployed).some(({ name }) => name === root.volume))
      return (root.isSent ? asSentVolume : asVolume)(scene, use, root, inner);
    if (!isRemote) return null;
  } else if (!isRemote) {
    const text = `contains ${inner.map(({ source }) => `volume ${source}`).join(', ')} of a remote "up", so the service does not see this machine's files there. To add files, run "swarmd compose cp"`;
    return { use, mounts: [use.mount, ...inner], secrets: [], text, isWarning: true };
  } else if (onNode === undefined || (use.mount.readOnly && !isBlank(reader.kindOf(use))))
    return asCopy(scene, use, inner, onNode);
  throw bindError(
    use,
    `is deployed as ${onNode} on the node, where a service may have written`,
    'To keep those files, write that path in the compose file, or run "swarmd up" there. To send these files instead, add ":ro", or make both copies the same and deploy as an admin',
  );
}

/** A bind of a parent directory shows what services write below it. */
function innerVolumes({ roots, plan }: Scene, use: BindUse): Mount[] {
  return roots.flatMap((root) => {
    const name = pathInside(use.path, root.path);
    if (name === null || name === '' || isCovered(use, name)) return [];
    const options = { noCopy: true, ...(root.isSent && { subpath: BUNDLE_ROOT }) };
    return { ...volumeMount(plan.name, root, use, options), target: join(use.target, name) };
  });
}

function volumeMount(stack: string, root: Root, { mount }: BindUse, options: Mount['volume']): Mount {
  const { target, readOnly } = mount;
  const volume = { ...options, labels: { [STACK_LABEL]: stack } };
  return { type: 'volume', source: root.volume, target, readOnly, volume };
}

/** The numeric user that all writers of the directory have, if any. */
function ownerOf({ uses }: Scene, directory: string): { uid?: number; gid?: number } {
  const writers = uses.filter(({ path, mount }) => !mount.readOnly && pathInside(directory, path) !== null);
  const users = new Set(writers.map(({ container }) => container.user ?? ''));
  const [, uid, gid] = /^([1-9]\d{0,8})(?::(\d{1,9}))?$/.exec([...users].join()) ?? [];
  return uid === undefined ? {} : { uid: Number(uid), ...(gid !== undefined && { gid: Number(gid) }) };
}

function asVolume(scene: Scene, use: BindUse, root: Root, inner: readonly Mount[]): Treatment {
  const subpath = pathInside(root.path, use.path) ?? '';
  const mount = volumeMount(scene.plan.name, root, use, {
    ...(use.mount.readOnly ? { noCopy: true } : ownerOf(scene, root.path)),
    ...(subpath !== '' && { subpath, noCopy: true }),
  });
  const kind = scene.isRemote ? scene.reader.kindOf(use) : 'directory';
  if (kind === 'file')
    throw bindError(
      use,
      `is a file here, but lives on its node, in volume ${root.volume}`,
      'Give the file another path',
    );
  if ((scene.commit !== undefined && !root.isNew) || sendersOf(scene, root).length > 0)
    return withBundle(scene, use, root, [mount, ...inner]);
  const base = { use, mounts: [mount, ...inner], secrets: [] };
  if (root.isNew) {
    const text =
      'empty or missing here, so kept on the node, in a new volume that has only what the image has there';
    return { ...base, text, isWarning: false };
  }
  if (isBlank(kind)) return { ...base, text: KEPT, isWarning: false };
  const text = `kept on the node, in volume ${root.volume}; the files here are not used. To add them, run "swarmd compose cp"`;
  return { ...base, text, isWarning: true };
}

const KEPT = 'kept on the node, in a volume';

/** The binds whose files go into the root's volume. One that services have filled gets only what git has, and directories. */
function sendersOf(scene: Scene, root: Root): BindUse[] {
  const { uses, roots, reader, commit, isRemote, marksBlank } = scene;
  return uses.filter((use) => {
    if (rootOf(roots, use) !== root) return false;
    if (root.isSent) return !isBlank(reader.kindOf(use));
    if (!isRemote || !marksBlank) return false;
    const kind = reader.kindOf(use);
    return kind === 'skeleton' || (!isBlank(kind) && (commit !== undefined || canSendTracked(scene, use)));
  });
}

/** The service has its volume without them, so files that cannot be sent fail nothing. */
function canSendTracked(scene: Scene, use: BindUse): boolean {
  const tracked = scene.reader.tracked(use);
  try {
    return tracked.size > 0 && contentOf(scene, use, tracked).entries.length > 0;
  } catch (error) {
    if (hasCode(error, 'COMPOSE')) return false;
    throw error;
  }
}

function contentOf({ reader, roots }: Scene, use: BindUse, only?: ReadonlySet<string>): BindContent {
  const inner = roots.flatMap(({ path }) => pathInside(use.path, path) || []);
  const content = reader.read(use, (name) => isCovered(use, name) || inner.includes(name), only);
  // The engine cannot create a mount point in a read-only volume.
  for (const name of inner)
    if (!content.mountPoints.some((one) => one.name === name)) content.mountPoints.push(directoryEntry(name));
  return content;
}

/**
 * Whether the root's volume should have no committed files. Only a commit decides that of a volume in use.
 *
 * A volume that is deployed with neither a bundle nor the label keeps its files. The commit that removes them may
 * restart nothing, so they would vanish only with some later, unrelated change.
 */
function isBlankRoot({ marksBlank, commit, deployed, bundles, uses }: Scene, root: Root): boolean {
  if (root.isSent || !marksBlank || (bundles.get(root)?.secrets.length ?? 0) > 0) return false;
  if (root.isNew) return true;
  const versions = deployed.flatMap((spec) => sentVersions(spec).get(root.volume) ?? []);
  if (commit === undefined) return versions.length > 0 && versions.every((version) => version === '');
  if (versions.length === 0 && engineVolumes(deployed).some(({ name }) => name === root.volume)) return false;
  return bundles.get(root)?.secrets.length === 0 && uses.some(({ path }) => path === root.path);
}

/** Whether the node may have files of an earlier commit in the root's volume. */
function hasCommittedFiles({ commit, deployed }: Scene, { volume }: Root): boolean {
  return commit?.followsCommit === true && deployed.some(({ task }) => sharedBundles(task).has(volume));
}

/** Whether a commit takes over a volume with files that may never have been in git. */
function inheritsFiles({ commit, deployed }: Scene, { isSent, volume }: Root): boolean {
  return commit?.followsCommit === false && (isSent || deployed.flatMap(inheritedVolumes).includes(volume));
}

/** All binds of a root get the same bundle, which has only what one of them shows. */
function bundleFor(scene: Scene, root: Root): Bundle {
  const { reader, commit } = scene;
  const uses = sendersOf(scene, root).sort((a, b) => a.path.length - b.path.length);
  const byName = new Map<string, BundleEntry>();
  const omitted: string[] = [];
  for (const use of uses) {
    const isSkeleton = reader.kindOf(use) === 'skeleton';
    const isPartial = !root.isSent && commit === undefined && !isSkeleton;
    const content = contentOf(scene, use, isPartial ? reader.tracked(use) : undefined);
    const owner = { ...ownerOf(scene, root.path), ...ownerOf(scene, use.path) };
    const moved = (one: BundleEntry): BundleEntry => ({
      ...one,
      ...owner,
      name: join('/', pathInside(root.path, use.path) ?? '', one.name).slice(1),
    });
    for (const one of content.mountPoints.map(moved)) byName.getOrInsert(one.name, one);
    // A placeholder only stands for its directory, which a database would refuse with it.
    const entries = content.entries.filter(({ type }) => !isSkeleton || type === 'directory');
    for (const one of entries.map(moved)) byName.set(one.name, one);
    omitted.push(...content.omitted.map((name) => join(use.path, name)));
  }
  const [first = scene.uses.find((use) => use.path === root.path && hasCommittedFiles(scene, root))] = uses;
  if (first === undefined) return { secrets: [], seeds: [], omitted };
  if (!root.isSent && byName.has(BUNDLE_RECORDS))
    throw bindError(first, `has ${BUNDLE_RECORDS}, where the node keeps its records`, 'Remove it from git');
  // After `git rm -r conf`, an empty bundle makes the node remove the files. As a seed, its root replaces nothing.
  if (uses.length === 0) byName.set('', directoryEntry(''));
  // A laptop's ./data has what its own containers wrote, but what git tracks is meant to be deployed.
  const named = commit === undefined && root.isSent ? uses.filter(looksLikeData) : [];
  const untracked = named.flatMap((use) =>
    untrackedNames(pathInside(root.path, use.path) ?? '', reader.tracked(use), byName.keys()),
  );
  const seeds = uses.length === 0 ? [''] : seedsOf(untracked, [...byName.values()]);
  const ofData = new Set(seeds);
  const entries = Array.from(byName.values(), (one) => ({
    ...one,
    isSeed: [...parentsOf(one.name), one.name].some((name) => ofData.has(name)),
  }));
  const secrets = bundleSecrets(scene.plan.name, first, root.volume, entries);
  return { secrets, seeds: seeds.map((name) => join('/', root.path, name).slice(1)), omitted };
}

function asSentVolume(scene: Scene, use: BindUse, root: Root, inner: readonly Mount[]): Treatment {
  const subpath = join(BUNDLE_ROOT, pathInside(root.path, use.path) ?? '');
  const mount = volumeMount(scene.plan.name, root, use, { noCopy: true, subpath });
  return withBundle(scene, use, root, [mount, ...inner]);
}

function withBundle(scene: Scene, use: BindUse, root: Root, mounts: readonly Mount[]): Treatment {
  const { secrets, seeds, omitted } = scene.bundles.getOrInsertComputed(root, () => bundleFor(scene, root));
  const base = { use, secrets, mounts };
  if (secrets.length === 0 && (inheritsFiles(scene, root) || hasCommittedFiles(scene, root))) {
    const text = `not in this commit, but volume ${root.volume} keeps any files that were deployed earlier. If you do not need them, delete them with "swarmd compose exec"`;
    return { ...base, text, isWarning: true };
  }
  if (isBlank(scene.reader.kindOf(use))) return { ...base, text: KEPT, isWarning: false };
  if (seeds.some((seed) => pathInside(seed, use.path) !== null)) {
    const text = `treated as data and ${KEPT}. Only the first "up" copies the files; later edits here are not used. If the service only reads them, add ":ro"`;
    return { ...base, text, isWarning: true };
  }
  const below = (paths: readonly string[]): string =>
    listed(paths.flatMap((path) => pathInside(use.path, path) ?? []).slice(0, LISTED_MAX));
  const differences = [
    below(seeds) && `only the first "up" copies the data in ${below(seeds)}`,
    below(omitted) && `it lacks ${below(omitted)}`,
  ].filter((text) => text !== '');
  const text = [
    'sent into a volume on the node',
    ...(differences.length > 0
      ? differences
      : ['what a service writes stays there, and is never overwritten']),
  ].join('; ');
  return { ...base, text, isWarning: differences.length > 0 };
}

function asCopy(scene: Scene, use: BindUse, inner: readonly Mount[], onNode: string | undefined): Treatment {
  const { plan, reader } = scene;
  const { readOnly } = use.mount;
  if (isLent(use, plan.services))
    throw bindError(use, 'cannot be passed on to another container as a copy', 'Give each its own bind');
  if (isBlank(reader.kindOf(use))) {
    const text = 'no files here, so the service gets an empty directory. Check the path';
    return {
      use,
      mounts: [{ type: 'tmpfs', target: use.target, readOnly: true }],
      secrets: [],
      text,
      isWarning: true,
    };
  }
  const { entries, mountPoints, omitted } = contentOf(scene, use);
  const isSmall = fitsSingleSecrets(entries);
  // People create an empty file so that the engine does not make a directory of what the service will write.
  const isData = looksLikeData(use) || (!readOnly && entries[0]?.type === 'file' && entries[0].data === '');
  if (!scene.hasBundles && (isData || !isSmall))
    throw bindError(
      use,
      'cannot be sent until all nodes are upgraded: they take only a few small, read-only files',
    );
  const left = onNode ?? rootOf(heldRoots(plan.name, scene), use)?.volume;
  const differences = [
    ...(readOnly ? [] : ['writing to it fails until all nodes are upgraded']),
    ...(omitted.length === 0 ? [] : [`it lacks ${listed(omitted)}`]),
    ...(left === undefined ? [] : [`${left} stays on the node, and is no longer mounted there`]),
  ];
  const base = {
    use,
    text: ['sent as a read-only copy', ...differences].join('; '),
    isWarning: differences.length > 0,
  };
  if (isSmall) return { ...base, mounts: inner, secrets: singleSecrets(plan.name, use, entries) };
  const source = copyVolume(use);
  return {
    ...base,
    mounts: [bundleMount(source, use.mount), ...inner],
    secrets: bundleSecrets(plan.name, use, source, [...entries, ...mountPoints]),
  };
}

function treated(scene: Scene, treatments: readonly Treatment[]): StackPlan {
  const { plan, roots } = scene;
  const secrets = new Map<string, SecretSpec>();
  const labels = { [STACK_LABEL]: plan.name, [SENT_LABEL]: 'true' };
  let totalBytes = 0;
  for (const { use, secrets: sent } of treatments) {
    for (const { reference, content } of sent.filter((one) => !secrets.has(one.reference.name))) {
      const { name } = reference;
      secrets.set(name, { name, labels, ...payloadFields(content.toString('base64')) });
      totalBytes += content.length;
    }
    if (totalBytes > SENT_PACKED_BYTES_MAX)
      throw bindError(
        use,
        `is too large to send: the limit is ${SENT_PACKED_BYTES_MAX / 2 ** 20} MiB for the project, after compression`,
      );
  }
  const change = (container: ContainerSpec): ContainerSpec => {
    const own = treatments.filter(({ use }) => use.container === container);
    return {
      ...container,
      mounts: container.mounts.flatMap((one) => own.find(({ use }) => use.mount === one)?.mounts ?? one),
      secrets: [
        ...container.secrets,
        ...new Set(own.flatMap((one) => one.secrets.map(({ reference }) => reference))),
      ],
    };
  };
  const blank = roots.filter((root) => isBlankRoot(scene, root));
  const labelsOf = (spec: ServiceSpec): ServiceSpec['labels'] => {
    const own = treatments.flatMap(({ use }) => (use.service.name === spec.name ? [rootOf(roots, use)] : []));
    const volumes = blank.filter((root) => own.includes(root)).map(({ volume }) => volume);
    return volumes.length === 0 ? spec.labels : { ...spec.labels, [BLANK_LABEL]: volumes.join() };
  };
  const gone = treatments.flatMap(({ use, mounts }) => (mounts.includes(use.mount) ? [] : use.bind));
  const binds = plan.binds.filter(
    ({ service, source }) => !gone.some((one) => one.service === service && one.source === source),
  );
  return {
    ...plan,
    services: plan.services.map((spec) => ({
      ...spec,
      labels: labelsOf(spec),
      task: mapContainers(spec.task, change),
    })),
    secrets: [...plan.secrets, ...secrets.values()],
    versioned: { ...plan.versioned, secrets: plan.versioned.secrets.union(secrets) },
    binds,
    relativeBinds: binds.filter(({ isRelative }) => isRelative),
  };
}
