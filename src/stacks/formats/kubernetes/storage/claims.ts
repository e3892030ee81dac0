/** PersistentVolumeClaims, and the PersistentVolumes in the files that they bind. An unbound claim is a local volume. */
import { formerId, type ObjectName, type ClaimPlace } from '../../../../model/kubernetes/objects.ts';
import type { Field } from '../../field.ts';
import type { StackBuilder } from '../../stack-builder.ts';
import { matchesLabels, readLabelSelector } from '../label-selector.ts';
import { acceptServerMetadata } from '../manifests.ts';
import type { Manifest } from '../objects.ts';
import { type NodeTerms, readNodeTerms } from '../placement/node-selector.ts';
import { template } from '../pod/text.ts';
import { readQuantity } from '../quantities.ts';
import { readNodePath, readStorage, type Storage } from './volume-source.ts';
import { CLAIM, volumeAt } from '../../../../model/kubernetes/claims.ts';
import { readClaimPolicy } from './policy.ts';
import { STACK_LABEL } from '../../../../model/meta.ts';

const PLAIN_VOLUME = "the volume is a directory on a node's disk, without a class or a size";

export interface Claim {
  readonly storage: Storage;
  /** Its PersistentVolume is `local`, which unlike a `hostPath` gets a pod's `fsGroup`. */
  readonly isLocalVolume?: boolean;
  /** The nodes that have its PersistentVolume. */
  readonly nodes?: NodeTerms;
  /** Set if its data is in a volume or directory of one name on whichever node uses it. */
  readonly local?: { readonly origin: Field; readonly isForOneNode: boolean };
}

interface PersistentVolume extends Claim {
  readonly manifest: Manifest;
  readonly bytes: number;
  readonly className: string;
  /** `NAMESPACE/NAME` of the claim that it is kept for. */
  readonly keptFor: string | undefined;
}

const CLASS_ANNOTATION = 'volume.beta.kubernetes.io/storage-class';

export class Claims {
  /** @see Translated.bindings */
  readonly bindings = new Map<Manifest, string>();
  /** @see Translated.impliedClaims */
  readonly implied: (ObjectName & { readonly key: string })[] = [];
  /** By `NAMESPACE/NAME`. */
  readonly #manifests = new Map<string, Manifest>();
  /** The PersistentVolume that each claim waits for. */
  readonly #awaited = new Map<string, string>();
  readonly #stack: StackBuilder;
  readonly #claims = new Map<string, Claim>();
  /** The keys of the claims' volumes. */
  readonly #keys = new Set<string>();
  readonly #unused = new Map<string, Field>();
  /** The PersistentVolumes that no claim has bound, by name. */
  readonly #free = new Map<string, PersistentVolume>();
  readonly #byClass: Map<string, PersistentVolume[]>;
  readonly #byClaim: Map<string | undefined, PersistentVolume[]>;

  constructor(manifests: readonly Manifest[], stack: StackBuilder) {
    this.#stack = stack;
    for (const [id, key] of stack.cluster?.formerKeys ?? []) if (id.startsWith(CLAIM)) this.#keys.add(key);
    const each = (kind: string, read: (manifest: Manifest) => unknown): void => {
      for (const one of manifests) if (one.kind === kind) one.field.report.attempt(() => read(one));
    };
    each('PersistentVolume', (one) => this.#free.set(one.name, readPersistentVolume(one, stack)));
    const volumes = [...this.#free.values()].sort((a, b) => a.bytes - b.bytes);
    this.#byClass = Map.groupBy(
      volumes.filter(({ keptFor }) => keptFor === undefined),
      ({ className }) => className,
    );
    this.#byClaim = Map.groupBy(volumes, ({ keptFor }) => keptFor);
    // A claim that names its volume goes first, so that no other takes it.
    for (const isNamed of [true, false]) {
      each(CLAIM, (one) => {
        if ((volumeNameOf(one) !== '') === isNamed) this.#read(one);
      });
    }
  }

  /** The claim that a pod names at `origin`. For a pod from files, a missing one is a local volume, unless it had another. */
  use({ namespace, isFromFiles, claims }: Manifest, name: string, origin: Field): Claim {
    const id = `${namespace}/${name}`;
    const found = claims?.named.get(name);
    if (found) return this.#useFound(found, origin);
    const manifest = this.#manifests.get(id);
    const awaited = manifest === undefined ? undefined : this.#awaited.get(id);
    const former = this.#stack.cluster?.formerKeys?.get(formerId({ kind: CLAIM, namespace, name }));
    this.#unused.delete(id);
    if (awaited !== undefined) origin.waitFor(awaited);
    else if (manifest !== undefined) this.bindings.getOrInsert(manifest, '');
    else if (!isFromFiles || former === '' || found === null) {
      origin.waitFor(`PersistentVolumeClaim ${name}`);
      return { storage: localVolume(name, this.#stack) };
    }
    return this.#claims.getOrInsertComputed(id, () => {
      const key = former ?? (this.#keys.has(name) ? `${namespace}-${name}` : name);
      this.#keys.add(key);
      this.implied.push({ kind: CLAIM, namespace, name, key });
      const storage = localVolume(template([key]), this.#stack);
      const effect =
        former === undefined
          ? `becomes the volume ${storage.source}, which starts empty`
          : `stays the volume ${storage.source}`;
      origin.warn(`the claim ${name} is not in the files; it ${effect}`);
      return { storage, local: { origin, isForOneNode: true } };
    });
  }

  reportUnused(): void {
    if (this.#stack.isStored) return;
    for (const field of this.#unused.values()) field.notApplicable('no pod in the files uses it');
    for (const { manifest } of this.#free.values())
      manifest.field.ignore(
        "no PersistentVolumeClaim in the files binds it; claim templates get volumes on the nodes' disks",
      );
  }

  #useFound(volume: ClaimPlace | Manifest, origin: Field): Claim {
    if ('kind' in volume) return readPersistentVolume(volume, this.#stack);
    return this.#claims.getOrInsertComputed(volumeAt(volume), () => ({
      storage: localVolume(template([volume.key]), { name: volume.stack }),
      local: { origin, isForOneNode: true },
    }));
  }

  #read(manifest: Manifest): void {
    const { namespace, name, key, field } = manifest;
    const id = `${namespace}/${name}`;
    this.#keys.add(key);
    const storage = localVolume(key, this.#stack);
    // A claim that is refused stays, so that its pods report nothing more.
    this.#claims.set(id, { storage });
    this.#unused.set(id, field);
    const spec = field.required('spec');
    const volume = manifest.boundTo === '' ? undefined : this.#bind(id, manifest, spec);
    const awaited = volume === undefined ? awaitedVolume(manifest) : undefined;
    const isForOneNode = readClaimSpec(spec, volume !== undefined || awaited !== undefined);
    this.#manifests.set(id, manifest);
    if (readClaimPolicy(field, this.#stack.cluster?.level) !== undefined && (volume ?? awaited) !== undefined)
      throw field.error('a claim with a PersistentVolume cannot have a policy; remove the annotation');
    if (volume !== undefined) {
      this.#free.delete(volume.manifest.name);
      this.bindings.set(manifest, volume.manifest.name);
    } else if (awaited !== undefined) {
      this.#awaited.set(id, awaited);
      spec.waitFor(awaited);
    }
    const local = { origin: field, isForOneNode };
    if (volume?.storage.type === 'bind' && volume.nodes === undefined) {
      volume.manifest.field.warn(
        'each node has its own directory, and a task that moves leaves its data behind; add a nodeAffinity',
      );
      this.#claims.set(id, { ...volume, local });
    } else this.#claims.set(id, volume ?? { storage, local });
  }

  /** The volume that the claim names or that is kept for it; otherwise the smallest that fits. */
  #bind(id: string, manifest: Manifest, spec: Field): PersistentVolume | undefined {
    const name = volumeNameOf(manifest);
    if (name !== '') return this.#free.get(name);
    const className = classOf(manifest.field, spec);
    const stated = spec.get('selector');
    const selector = stated === undefined ? [] : readLabelSelector(stated);
    const request = spec.get('resources', 'requests', 'storage');
    const bytes = request === undefined ? 0 : readQuantity(request);
    const fits = (one: PersistentVolume): boolean =>
      this.#free.has(one.manifest.name) &&
      // A claim from files may have data in a local volume already.
      (one.manifest.isFromFiles || !manifest.isFromFiles) &&
      one.bytes >= bytes &&
      matchesLabels(selector, one.manifest.labels);
    return this.#byClaim.get(id)?.[0] ?? this.#byClass.get(className)?.find(fits);
  }
}

function volumeNameOf({ boundTo, field }: Manifest): string {
  return boundTo ?? field.get('spec', 'volumeName')?.text() ?? '';
}

/**
 * What an unbound claim waits for, because its pods must not start on an empty volume that they would lose later. A claim
 * from files has its PersistentVolume beside it, or none.
 */
function awaitedVolume(manifest: Manifest): string | undefined {
  const { boundTo, isFromFiles, field } = manifest;
  if (boundTo === '' || (boundTo === undefined && isFromFiles)) return undefined;
  const name = volumeNameOf(manifest);
  if (name !== '') return `PersistentVolume ${name}`;
  const isStatic =
    field.get('spec', 'selector') !== undefined || field.get('spec', 'storageClassName')?.text() === '';
  return isStatic ? `a PersistentVolume that fits the claim ${manifest.name}` : undefined;
}

function classOf(object: Field, spec: Field): string {
  const annotation = object.get('metadata', 'annotations', CLASS_ANNOTATION);
  return (spec.get('storageClassName') ?? annotation)?.text() ?? '';
}

/** The volume `key` of the stack. Like every volume in Kubernetes, it hides what the image has at its path. */
export function localVolume(key: string, { name: stack }: Pick<StackBuilder, 'name'>): Storage {
  const volume = { noCopy: true, labels: { [STACK_LABEL]: stack } };
  return { type: 'volume', source: volumeAt({ stack, key }), readOnly: false, volume };
}

/** Reads the template of a StatefulSet's claims, or of an ephemeral volume, except its annotations. */
export function readClaimTemplate(field: Field): void {
  for (const key of ['apiVersion', 'kind', 'status']) field.get(key)?.accept();
  const metadata = field.get('metadata');
  if (metadata !== undefined) acceptServerMetadata(metadata);
  for (const key of ['labels', 'namespace']) metadata?.get(key)?.accept();
  readClaimSpec(field.required('spec'), false);
}

/** Returns whether the claim is for one node at a time. */
function readClaimSpec(spec: Field, isBound: boolean): boolean {
  refuseBlockMode(spec);
  for (const key of ['resources', 'storageClassName', 'selector', 'volumeAttributesClassName']) {
    if (isBound) spec.get(key)?.accept();
    else spec.get(key)?.withoutEffect(PLAIN_VOLUME);
  }
  const volumeName = spec.get('volumeName');
  if (!isBound && volumeName !== undefined && volumeName.text() !== '')
    volumeName.ignore(
      "this PersistentVolume is not in the files; the claim becomes an empty volume on a node's disk",
    );
  for (const key of ['dataSource', 'dataSourceRef']) spec.get(key)?.ignore('the volume starts empty');
  return !(spec.get('accessModes')?.texts() ?? []).some((mode) => mode.endsWith('Many'));
}

function refuseBlockMode(spec: Field): void {
  const mode = spec.get('volumeMode');
  if (mode?.choiceIfSet(['Filesystem', 'Block']) === 'Block')
    throw mode.error('volumes are directories, not block devices; use Filesystem');
}

function readPersistentVolume(manifest: Manifest, stack: StackBuilder): PersistentVolume {
  const spec = manifest.field.required('spec');
  refuseBlockMode(spec);
  spec.get('accessModes')?.accept();
  const reclaim = spec.get('persistentVolumeReclaimPolicy');
  if (reclaim?.text() !== 'Retain') reclaim?.withoutEffect('swarmd never deletes the data');
  const local = spec.get('local');
  local?.get('fsType')?.notApplicable('the path must be mounted on the node');
  const storage: Storage =
    local === undefined
      ? readStorage(spec, stack, spec.get('mountOptions')?.texts())
      : { type: 'bind', source: readNodePath(local), readOnly: false };
  const capacity = spec.get('capacity', 'storage');
  const claim = spec.get('claimRef');
  claim?.accept();
  const required = spec.get('nodeAffinity', 'required');
  return {
    manifest,
    storage,
    isLocalVolume: local !== undefined,
    ...(required !== undefined && { nodes: readNodeTerms(required) }),
    bytes: capacity === undefined ? Number.MAX_SAFE_INTEGER : readQuantity(capacity),
    className: classOf(manifest.field, spec),
    keptFor: claim && `${claim.get('namespace')?.text() ?? 'default'}/${claim.get('name')?.text()}`,
  };
}
