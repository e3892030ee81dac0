/** The files of one container: its sandbox directory, fetched artifacts, volumes and secrets. */
import type { SecretId } from '../../../model/ids.ts';
import type { Artifact, ContainerSpec, FileReference, Mount } from '../../../model/spec.ts';
import { unpacksByName } from '../../../model/workload/volumes.ts';
import type { Field } from '../field.ts';
import type { StackBuilder } from '../stack-builder.ts';
import { maskUrl } from '../../../model/access/masks.ts';
import { filled, literal } from './values.ts';
import { compact, omitEmptyList } from '../../../base/compact.ts';

export const SANDBOX = '/mnt/mesos/sandbox';

/** A volume without the place at which it is mounted. */
export type Source = Omit<Mount, 'target' | 'readOnly'>;

export function taskVolume(name: string): Source {
  return { type: 'volume', source: name, volume: { scope: 'task', noCopy: true, mode: 0o777 } };
}

/** Volume names allow fewer characters than paths. */
export function volumeKey(text: string): string {
  return text.replace(/[^\w.-]+/g, '-').replace(/^[-._]+/, '');
}

/** The volume of one slot, which stays on its node. */
export function persistentVolume(settings: Field, key: string, stack: StackBuilder): Source {
  settings.notApplicable('the size and kind of a volume are not chosen; each task gets a local one');
  const source = stack.fullName(`${volumeKey(key)}-{{.Task.Slot}}`);
  return { type: 'volume', source, volume: { noCopy: true, labels: stack.labels } };
}

export function externalVolume(external: Field, { labels }: StackBuilder): Source {
  const provider = external.get('provider');
  if (provider !== undefined && provider.text() !== 'dvdi')
    throw provider.error(`swarmd has no ${provider.text()} volumes; use a Docker volume driver through dvdi`);
  const { 'dvdi/driver': driver, ...rest } = external.get('options')?.textMap() ?? {};
  if (driver === undefined) throw external.error('needs the option dvdi/driver');
  const size = external.get('size')?.text();
  const options = Object.entries({ ...rest, ...(size && { size }) });
  const driverOptions = Object.fromEntries(
    options.map(([key, value]) => [key.replace(/^dvdi\//, ''), value]),
  );
  const volume = options.length === 0 ? { labels, driver } : { labels, driver, driverOptions };
  return { type: 'volume', source: literal(external.required('name').text()), volume };
}

/** Resolves a name in `secrets` to the cluster's secret: the source `/db/password` is `db.password`. */
export type SecretFinder = (reference: Field) => string;

export function secretFinder(owner: Field, stack: StackBuilder): SecretFinder {
  const sources = new Map(
    owner
      .get('secrets')
      ?.entries()
      .map(([name, one]) => [name, one.required('source')]),
  );
  return (reference) => {
    const source = sources.get(reference.text());
    if (source === undefined) throw reference.error(`'${reference.text()}' is not one of \`secrets\``);
    return stack.external('secrets', source.text().replace(/^\/+/, '').replaceAll('/', '.'), source);
  };
}

export function secretReference(name: string, target: string): FileReference<SecretId> {
  return { id: '' as SecretId, name, file: { name: target, uid: '0', gid: '0', mode: 0o444 } };
}

function readArtifact(item: Field): Artifact {
  const settings = item.node.kind === 'scalar' ? undefined : item;
  const uri = settings?.required('uri') ?? item;
  const source = uri.text();
  if (!/^(?:https?:\/\/|file:\/\/|\/)/i.test(source))
    throw uri.error(`cannot fetch '${maskUrl(source)}': use an http or https address, or a path on the node`);
  settings?.get('cache')?.accept();
  const executable = settings?.get('executable')?.boolean() === true ? true : undefined;
  const unpack = settings?.get('extract')?.boolean() === false ? false : undefined;
  const name = (filled(settings, 'destPath') ?? filled(settings, 'outputFile'))?.text();
  // Mesos unpacks an archive into the sandbox itself, whatever its name is to be.
  const isUnpacked = (executable ?? unpack) === undefined && ARCHIVE.test(name ?? source);
  const artifact = compact({ source, target: isUnpacked ? undefined : name, unpack, executable });
  return (executable ?? unpack) === undefined && unpacksByName({ source, unpack: true })
    ? { ...artifact, unpack: true }
    : artifact;
}

const ARCHIVE = /\.(?:tar|tgz|tbz2|txz|zip|tar\.(?:gz|bz2|xz))(?:[?#].*)?$/i;

export class Sandbox {
  readonly #isProcess: boolean;
  readonly #volume: string;
  readonly #artifacts: readonly Artifact[];
  readonly #mounts: Mount[] = [];
  readonly #secrets: FileReference<SecretId>[] = [];
  #isUsed: boolean;

  /** @param volume the name of the task volume that holds a container's sandbox. */
  constructor(isProcess: boolean, volume: string, fetched: readonly Field[]) {
    this.#isProcess = isProcess;
    this.#volume = volume;
    this.#artifacts = fetched.map(readArtifact);
    this.#isUsed = fetched.length > 0;
  }

  /** Whether anything is in it. */
  get isUsed(): boolean {
    return this.#isUsed;
  }

  /** Makes the directory exist although it starts empty. */
  use(): void {
    this.#isUsed = true;
  }

  mount(source: Source, path: string, readOnly: boolean): void {
    this.#mounts.push({ ...source, target: literal(this.#resolve(path)), readOnly });
  }

  addSecret(name: string, path: string): void {
    this.#secrets.push(secretReference(name, this.#resolve(path)));
  }

  /** A host path. A relative one is in the sandbox, where it is a fetched file or else an empty directory. */
  hostPath(path: string): Source {
    if (path.startsWith('/'))
      return { type: 'bind', source: literal(path), bind: { createMountpoint: true } };
    if (this.#isProcess || this.#artifacts.length === 0)
      return taskVolume(`${this.#volume}-${volumeKey(path)}`);
    const subpath = path.replace(/^\.(?:\/|$)/, '');
    const volume = compact({ scope: 'task' as const, noCopy: true, subpath: literal(subpath) || undefined });
    return { type: 'volume', source: this.#volume, volume };
  }

  settings(): Pick<ContainerSpec, 'mounts' | 'secrets' | 'artifacts' | 'artifactsDirectory'> {
    const hasVolume = this.#isUsed && !this.#isProcess;
    const own = hasVolume ? [{ ...taskVolume(this.#volume), target: SANDBOX, readOnly: false }] : [];
    return compact({
      mounts: [...own, ...this.#mounts],
      secrets: this.#secrets,
      artifacts: omitEmptyList(this.#artifacts),
      artifactsDirectory: hasVolume && this.#artifacts.length > 0 ? SANDBOX : undefined,
    });
  }

  /** The sandbox of a process is its working directory. */
  #resolve(path: string): string {
    if (path.startsWith('/')) return path;
    this.#isUsed = true;
    const relative = path.replace(/^\.\//, '');
    return this.#isProcess ? relative : `${SANDBOX}/${relative}`;
  }
}
