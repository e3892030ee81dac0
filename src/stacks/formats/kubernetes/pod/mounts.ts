/** What a container mounts: volumes, and the files of ConfigMaps and Secrets. */
import type { ConfigId, SecretId } from '../../../../model/ids.ts';
import type { ContainerSpec, FileReference, Mount } from '../../../../model/spec.ts';
import type { Field } from '../../field.ts';
import { NO_API } from '../kinds.ts';
import { nameHash } from '../names.ts';
import type { PayloadKind } from '../payloads.ts';
import type { Storage } from '../storage/volume-source.ts';
import { absolutePath, parentOf } from './paths.ts';
import { expand, hasVariable, template } from './text.ts';
import type { Variables } from './variables.ts';
import { emptyVolume, type PodVolumes, relativePath, type VolumeFile } from './volumes.ts';

interface MountedFile {
  readonly kind: PayloadKind;
  readonly name: string;
  readonly mode: number;
  /** Absolute. */
  readonly path: string;
  readonly directory?: string;
  /** Set if it is mounted by a subPath. */
  readonly onChange?: 'replace' | 'keep';
}

const TOKEN_DIRECTORY = /^(?:\/var)?\/run\/secrets\/kubernetes\.io\/serviceaccount$/;
const PROPAGATIONS = { None: undefined, HostToContainer: 'rslave', Bidirectional: 'rshared' } as const;

export function readMounts(
  container: Field,
  volumes: PodVolumes,
  variables: Variables,
  fsGroup: number | undefined,
): Pick<ContainerSpec, 'mounts' | 'secrets' | 'configs' | 'liveDirectories' | 'keptSources'> {
  const mounts: Mount[] = [];
  const files: MountedFile[] = [];
  const targets = new Set<string>();
  const live = new Map<string, string>();
  const kept = new Map<string, string>();
  const read = (field: Field): void => {
    const target = absolutePath(field.required('mountPath').text());
    if (TOKEN_DIRECTORY.test(target)) return field.withoutEffect(NO_API);
    if (targets.has(target))
      throw field.error(`another volume is mounted at ${target}; change one mountPath`);
    targets.add(target);
    const name = field.required('name');
    const volume = volumes.get(name);
    if (volume === undefined) return;
    const subpath = readSubpath(field, variables);
    if ('storage' in volume) return void mounts.push(readMount(field, volume.storage, target, subpath));
    // The files are read-only, and nothing is mounted below them on the node.
    for (const key of ['readOnly', 'recursiveReadOnly', 'mountPropagation']) field.get(key)?.accept();
    const all = volume.files(subpath === '' ? undefined : subpath);
    const mounted = filesBelow(all, subpath, target);
    const source = template([target]) === target ? volume.source : undefined;
    const isKept = subpath !== '' && volume.isKept && source !== undefined;
    if (isKept) kept.set(target, `${subpath} of ${source}`);
    else if (subpath === '' && source !== undefined) live.set(target, source);
    const onChange = isKept ? 'keep' : 'replace';
    files.push(...(subpath === '' ? mounted : mounted.map((file) => ({ ...file, onChange }) as const)));
    if (mounted.length > 0) return;
    if (subpath !== '' && all.size > 0 && !all.has(subpath))
      field.warn(`the volume has no file "${subpath}", so ${target} is an empty directory`);
    mounts.push({
      ...emptyVolume(`${name.text()}-${nameHash(target)}`),
      target: template([target]),
      readOnly: true,
    });
  };
  for (const field of container.list('volumeMounts')) field.report.attempt(() => read(field));
  // Outside a live directory, that is what a file does by itself.
  const visible = withoutHidden(files, targets).map(({ onChange, ...file }) =>
    onChange === undefined || (onChange === 'replace' && !live.has(file.directory ?? ''))
      ? file
      : { ...file, onChange },
  );
  if (variables.keptSource !== undefined) kept.set('env', variables.keptSource);
  return {
    mounts,
    ...(live.size > 0 && { liveDirectories: Object.fromEntries(live) }),
    ...(kept.size > 0 && { keptSources: Object.fromEntries(kept) }),
    secrets: referencesOf<SecretId>('Secret', visible, variables, fsGroup),
    configs: referencesOf<ConfigId>('ConfigMap', visible, variables, fsGroup),
  };
}

/** As a template; '' for the whole volume. */
function readSubpath(mount: Field, variables: Variables): string {
  const expression = mount.get('subPathExpr');
  const plain = mount.get('subPath');
  if (expression === undefined) return plain === undefined ? '' : relativePath(plain.text(), plain);
  const text = expand(expression, (name) => variables.copyOf(name));
  if (hasVariable(text)) throw expression.error('a path cannot depend on a secret; use another variable');
  return relativePath(template(text), expression);
}

function readMount(field: Field, storage: Storage, path: string, subpath: string): Mount {
  const readOnly = (field.get('readOnly')?.boolean() ?? false) || storage.readOnly;
  const mount = { ...storage, target: template([path]), readOnly };
  const stated = field.get('mountPropagation');
  const bindPropagation =
    PROPAGATIONS[stated?.choiceIfSet(['None', 'HostToContainer', 'Bidirectional']) ?? 'None'];
  const isRecursive =
    field.get('recursiveReadOnly')?.choiceIfSet(['Disabled', 'IfPossible', 'Enabled']) === 'Enabled';
  if (storage.type === 'bind') {
    // The grant of a read-only path allows no change of it.
    const { group: _group, ...ungrouped } = mount;
    return {
      ...(readOnly ? ungrouped : mount),
      source: absolutePath(`${template([storage.source ?? ''])}/${subpath}`),
      ...(bindPropagation !== undefined && { bindPropagation }),
      ...(subpath !== '' && { bind: { createMountpoint: true } }),
      ...(isRecursive && readOnly && { bind: { ...storage.bind, readOnlyForceRecursive: true } }),
    };
  }
  if (bindPropagation !== undefined) stated?.ignore('mounts propagate only through a hostPath');
  if (subpath === '') return mount;
  if (storage.type === 'image') throw field.error('an image is mounted as a whole; remove subPath');
  return { ...mount, volume: { ...storage.volume, subpath } };
}

/** The one file at `subpath`, or the directory of those below it. */
function filesBelow(files: ReadonlyMap<string, VolumeFile>, subpath: string, target: string): MountedFile[] {
  const mounted = (
    { kind, mode, declare }: VolumeFile,
    place: Pick<MountedFile, 'path' | 'directory'>,
  ): MountedFile[] => {
    const name = declare();
    return name === undefined ? [] : [{ kind, name, mode, ...place }];
  };
  const single = files.get(subpath);
  if (single !== undefined) return mounted(single, { path: target });
  const prefix = subpath === '' ? '' : `${subpath}/`;
  return [...files].flatMap(([path, file]) =>
    path.startsWith(prefix)
      ? mounted(file, { path: `${target}/${path.slice(prefix.length)}`, directory: target })
      : [],
  );
}

/** Drops the files that a deeper mount covers, and puts a single file into the directory of files that it lies in. */
function withoutHidden(files: readonly MountedFile[], targets: ReadonlySet<string>): MountedFile[] {
  const directories = new Set(files.map(({ directory }) => directory));
  const mountOf = (path: string): string =>
    path === '/' || targets.has(path) ? path : mountOf(parentOf(path));
  return files.flatMap((file) => {
    if (file.directory !== undefined) return mountOf(file.path) === file.directory ? [file] : [];
    const directory = mountOf(parentOf(file.path));
    return [directories.has(directory) ? { ...file, directory } : file];
  });
}

/** In the order of their names, as a compose file gives them. IDs are filled in when the stack is deployed. */
function referencesOf<Id extends SecretId | ConfigId>(
  kind: PayloadKind,
  files: readonly MountedFile[],
  variables: Variables,
  fsGroup: number | undefined,
): FileReference<Id>[] {
  const id = '' as Id;
  const ofFile = ({ name, mode, path, directory, onChange }: MountedFile): FileReference<Id> => ({
    id,
    name,
    file: {
      name: directory === undefined ? path : path.slice(directory.length + 1),
      uid: '0',
      gid: String(fsGroup ?? 0),
      mode: fsGroup === undefined ? mode : mode | 0o440,
    },
    ...(directory !== undefined && { directory }),
    ...(onChange !== undefined && { onChange }),
  });
  const ofVariables = variables.stored
    .filter((one) => one.kind === kind)
    .map(({ name, variable, isKept }) => ({
      id,
      name,
      file: { name: variable, uid: '0', gid: '0', mode: 0o444 },
      variable: true,
      ...(isKept && { onChange: 'keep' as const }),
    }));
  return [...files.filter((file) => file.kind === kind).map(ofFile), ...ofVariables].sort((a, b) =>
    a.name < b.name ? -1 : Number(a.name > b.name),
  );
}
