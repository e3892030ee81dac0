/** The volumes of a pod. Each is read when a container first mounts it, so that an unused one asks for nothing. */
import { Buffer } from 'node:buffer';
import { didYouMean } from '../../../../base/nearest-name.ts';
import type { Mount } from '../../../../model/spec.ts';
import type { Field } from '../../field.ts';
import { NO_API } from '../kinds.ts';
import { fitName } from '../names.ts';
import { type PayloadKind, payloadKey, sourceText } from '../payloads.ts';
import { readQuantity } from '../quantities.ts';
import { type Claim, localVolume, readClaimTemplate } from '../storage/claims.ts';
import { readStorage, type Storage } from '../storage/volume-source.ts';
import type { PodContext } from './context.ts';
import { readFieldRef, readResourceFieldRef } from './downward.ts';
import { readVolumeGroup } from './security.ts';
import { ORDINAL, plainText, template } from './text.ts';
import { replicaStem } from '../../../../model/kubernetes/claims.ts';
import { readClaimPolicy } from '../storage/policy.ts';
import { passOverAnnotations } from '../annotations.ts';

/** A file of a ConfigMap, a Secret or the downward API. */
export interface VolumeFile {
  readonly kind: PayloadKind;
  readonly mode: number;
  /** Declares its secret or config, and returns the name; undefined if it is optional and missing. */
  readonly declare: () => string | undefined;
}

/** Files by their relative paths. With `only`, the keys of an object outside the files need not be known. */
type Files = (only?: string) => ReadonlyMap<string, VolumeFile>;

/** One source of a volume of files. */
interface FileSource {
  readonly files: Files;
  /** `ConfigMap app`; absent if it never has files. */
  readonly name?: string;
  /** What the pod says of it. A change of that is one of the pod, unlike a change of the object. */
  readonly settings?: unknown;
  readonly isKept?: boolean;
}

export interface FileVolume {
  readonly files: Files;
  /** Stands for its sources and their settings; absent if it never has files. */
  readonly source: string | undefined;
  /** A change of the files that are mounted by a subPath replaces no task. */
  readonly isKept: boolean;
}

export type Volume = { readonly storage: Storage } | FileVolume;

const FILE_MODE = 0o644;
/** The permissions of a claim's directory without `fsGroup`, as the provisioners of local volumes set them. */
const OPEN_MODE = 0o777;
const SETGID = 0o2000;

export class PodVolumes {
  /** The claims that containers mount. */
  readonly claims = new Set<Claim>();
  readonly #pod: PodContext;
  readonly #fsGroup: number | undefined;
  readonly #group: Mount['group'];
  readonly #declared = new Map<string, Field>();
  readonly #read = new Map<string, Volume | undefined>();

  constructor(pod: PodContext, fsGroup: number | undefined) {
    this.#pod = pod;
    this.#fsGroup = fsGroup;
    this.#group = readVolumeGroup(pod.spec.get('securityContext'), fsGroup);
    for (const field of pod.spec.list('volumes')) this.#declared.set(field.required('name').text(), field);
    if (pod.manifest.kind !== 'StatefulSet') return;
    for (const field of pod.manifest.field.required('spec').list('volumeClaimTemplates')) {
      const name = field.required('metadata').required('name').text();
      readClaimTemplate(field);
      readClaimPolicy(field, pod.stack.cluster?.level);
      const own = { stack: pod.stack.name, key: replicaStem(name, pod.manifest.key) };
      const { stack, key } = pod.manifest.claims?.stems.get(name) ?? own;
      const storage = localVolume(key + template([ORDINAL]), { name: stack });
      this.#read.set(name, { storage: this.#grouped(this.#owned(storage)) });
    }
  }

  /** The volume that `name` names; undefined if it is refused. */
  get(name: Field): Volume | undefined {
    const key = name.text();
    if (this.#read.has(key)) return this.#read.get(key);
    const field = this.#declared.get(key);
    if (field === undefined) {
      const hint = didYouMean(key, [...this.#declared.keys(), ...this.#read.keys()]);
      throw name.error(`the pod has no volume "${key}"; add it under volumes.${hint}`);
    }
    this.#declared.delete(key);
    this.#read.set(
      key,
      field.report.attempt(() => this.#readVolume(key, field)),
    );
    return this.#read.get(key);
  }

  reportUnused(): void {
    for (const field of this.#declared.values()) field.notApplicable('no container mounts it');
  }

  #readVolume(name: string, field: Field): Volume {
    const { stack, manifest } = this.#pod;
    const files = this.#readFiles(name, field);
    if (files !== undefined) return files;
    const claimed = field.get('persistentVolumeClaim');
    if (claimed !== undefined) {
      const claimName = claimed.required('claimName');
      const claim = this.#pod.claims.use(manifest, claimName.text(), claimName);
      this.claims.add(claim);
      const readOnly = (claimed.get('readOnly')?.boolean() ?? false) || claim.storage.readOnly;
      const storage = {
        ...(claim.local === undefined ? claim.storage : this.#owned(claim.storage)),
        readOnly,
      };
      const isLocal =
        claim.isLocalVolume === true || (claim.local !== undefined && storage.type === 'volume');
      return { storage: isLocal && !readOnly ? this.#grouped(storage) : storage };
    }
    const image = field.get('image');
    if (image !== undefined) {
      image.get('pullPolicy')?.notApplicable("the image is pulled like the container's");
      return { storage: { type: 'image', source: image.required('reference').text(), readOnly: true } };
    }
    const repository = field.get('gitRepo');
    if (repository !== undefined)
      throw repository.error('swarmd clones no repository; clone it into an emptyDir with an init container');
    const ephemeral = field.get('ephemeral');
    if (ephemeral !== undefined) {
      const claim = ephemeral.required('volumeClaimTemplate');
      readClaimTemplate(claim);
      passOverAnnotations({ field: claim });
    }
    const emptyDir = field.get('emptyDir');
    // A volume without a source is an emptyDir.
    if ((ephemeral ?? emptyDir) !== undefined || hasOnlyName(field))
      return { storage: this.#taskVolume(name, emptyDir) };
    return { storage: readStorage(field, stack) };
  }

  #owned(storage: Storage): Storage {
    if (storage.type !== 'volume') return storage;
    const gid = this.#fsGroup;
    const owner = gid === undefined ? { mode: OPEN_MODE } : { gid, mode: SETGID | 0o775 };
    return { ...storage, volume: { ...storage.volume, ...owner } };
  }

  #grouped(storage: Storage): Storage {
    return this.#group === undefined ? storage : { ...storage, group: this.#group };
  }

  #taskVolume(name: string, emptyDir: Field | undefined): Storage {
    const limit = emptyDir?.get('sizeLimit');
    const isInMemory = (emptyDir?.get('medium')?.text() ?? '') !== '';
    if (!isInMemory) limit?.withoutEffect('disk space is neither reserved nor limited');
    const sizeBytes = isInMemory && limit !== undefined ? readQuantity(limit) : 0;
    const storage = emptyVolume(name);
    const gid = this.#fsGroup;
    const volume = {
      ...storage.volume,
      ...(isInMemory && { memory: sizeBytes === 0 ? {} : { sizeBytes } }),
      ...(gid !== undefined && { gid, mode: SETGID | OPEN_MODE }),
    };
    return { ...storage, volume };
  }

  #readFiles(name: string, field: Field): FileVolume | undefined {
    const projected = field.get('projected');
    const owner = projected ?? field.get('configMap') ?? field.get('secret') ?? field.get('downwardAPI');
    if (owner === undefined) return undefined;
    const mode = readMode(owner.get('defaultMode')) ?? FILE_MODE;
    const parts = (projected?.list('sources') ?? [field]).map((source) =>
      this.#readSource(name, source, mode),
    );
    const named = parts.filter((part) => part.name !== undefined);
    const settings = [mode, this.#fsGroup, named.map((part) => part.settings)];
    return {
      files: (only) =>
        new Map(parts.flatMap(({ files }) => [...files(parts.length === 1 ? only : undefined)])),
      source:
        named.length === 0
          ? undefined
          : sourceText(
              named.flatMap((part) => part.name ?? []),
              settings,
            ),
      isKept: named.length > 0 && named.every(({ isKept }) => isKept !== false),
    };
  }

  #readSource(volume: string, source: Field, mode: number): FileSource {
    const secret = source.get('secret');
    const object = secret ?? source.get('configMap');
    if (object !== undefined)
      return this.#readObject(secret === undefined ? 'ConfigMap' : 'Secret', object, mode);
    for (const key of ['serviceAccountToken', 'clusterTrustBundle', 'podCertificate'])
      source.get(key)?.ignore(`${NO_API}, so the file is missing`);
    const items = source.get('downwardAPI')?.list('items') ?? [];
    const read = items.flatMap((item) => this.#readDownward(volume, item, mode));
    const files = new Map(read.map(({ path, file }) => [path, file]));
    if (files.size === 0) return { files: () => files };
    // The labels and annotations of a workload's pods are part of its template.
    const isBare = this.#pod.manifest.kind === 'Pod';
    const settings = read.map(({ path, file, text }) => [path, file.mode, isBare ? '' : text]);
    return { files: () => files, name: 'the downward API', settings, isKept: false };
  }

  #readObject(kind: PayloadKind, origin: Field, mode: number): FileSource {
    const { payloads, manifest } = this.#pod;
    const name = (origin.get('secretName') ?? origin.required('name')).text();
    const isOptional = origin.get('optional')?.boolean() ?? false;
    if (name === 'kube-root-ca.crt') {
      origin.withoutEffect(NO_API);
      return { files: () => new Map() };
    }
    const reference = { kind, namespace: manifest.namespace, name, isOptional, origin };
    const fileOf = (key: string, item?: Field): VolumeFile => ({
      kind,
      mode: readMode(item?.get('mode')) ?? mode,
      declare: () => payloads.declare({ ...reference, origin: item ?? origin }, key),
    });
    const items = new Map(
      origin.list('items').map((item) => [readPath(item), fileOf(item.required('key').text(), item)]),
    );
    let all: Map<string, VolumeFile> | undefined;
    const files: Files = (only) => {
      if (items.size > 0) return items;
      if (only !== undefined && !payloads.isInFiles(reference)) return new Map([[only, fileOf(only)]]);
      all ??= new Map(payloads.keys(reference).map((key) => [key, fileOf(key)]));
      return all;
    };
    const keys = origin.list('items').map((item) => item.required('key').text());
    const settings = [name, isOptional, keys, Array.from(items, ([path, file]) => [path, file.mode])];
    return { files, name: `${kind} ${name}`, settings, isKept: payloads.isKept(reference, manifest) };
  }

  #readDownward(
    volume: string,
    item: Field,
    mode: number,
  ): { path: string; file: VolumeFile; text: string }[] {
    const { stack, key } = this.#pod;
    const resource = item.get('resourceFieldRef');
    const text =
      resource === undefined
        ? readFieldRef(item.required('fieldRef'), this.#pod, 'file')
        : readResourceFieldRef(resource, this.#pod);
    if (text === undefined) {
      item.ignore('the container has no such limit, so the file is missing; add the limit');
      return [];
    }
    const path = readPath(item);
    const plain = plainText(text);
    const declare = (): string =>
      stack.payload(
        'configs',
        payloadKey(`${key}.${volume}`, path, stack),
        Buffer.from(plain ?? template(text)),
        item,
        plain === undefined,
      );
    const file: VolumeFile = { kind: 'ConfigMap', mode: readMode(item.get('mode')) ?? mode, declare };
    return [{ path, file, text: template(text) }];
  }
}

/** A task volume, which starts empty. */
export function emptyVolume(name: string): Storage {
  return {
    type: 'volume',
    source: fitName(name, 128),
    readOnly: false,
    volume: { noCopy: true, scope: 'task' },
  };
}

function hasOnlyName({ node }: Field): boolean {
  if (node.kind !== 'mapping') return false;
  return node.entries
    .entries()
    .every(([key, { value }]) => key === 'name' || (value.kind === 'scalar' && value.value === null));
}

function readMode(field: Field | undefined): number | undefined {
  const mode = field?.integer();
  if (field === undefined || mode === undefined || mode <= 0o777) return mode;
  throw field.error(`${mode} is decimal, and above 0777; write an octal mode with a leading 0, such as 0644`);
}

/** A path below a volume, without `.` and empty parts. */
export function relativePath(path: string, field: Field): string {
  const parts = path.split('/').filter((part) => part !== '' && part !== '.');
  if (path.startsWith('/') || parts.includes('..')) throw field.error('must be a relative path without ..');
  return parts.join('/');
}

function readPath(item: Field): string {
  const field = item.required('path');
  if (field.text().startsWith('..')) throw field.error('must be a relative path that does not start with ..');
  return relativePath(field.text(), field);
}
