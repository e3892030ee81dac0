/**
 * The keys of Secrets and ConfigMaps. Each key that something uses becomes one secret or config of the stack.
 *
 * An object that is not in the files is looked for in the cluster, where its key `KEY` is the secret or config `NAME.KEY`.
 * No message quotes a value.
 */
import { Buffer } from 'node:buffer';
import { didYouMean } from '../../../base/nearest-name.ts';
import { FILE_OBJECT_NAME_LENGTH_MAX } from '../../../model/validation/names.ts';
import type { Field } from '../field.ts';
import type { Report } from '../report.ts';
import type { StackBuilder } from '../stack-builder.ts';
import { idOf } from './manifests.ts';
import { fitName, nameHash } from './names.ts';
import type { Manifest } from './objects.ts';

export type PayloadKind = 'Secret' | 'ConfigMap';

/** A use of a Secret or ConfigMap. */
export interface PayloadReference {
  readonly kind: PayloadKind;
  readonly namespace: string;
  readonly name: string;
  /** A missing object or key is passed over, instead of being refused. */
  readonly isOptional?: boolean;
  readonly origin: Field;
}

interface Entry {
  readonly content: Buffer;
  readonly field: Field;
}

interface PayloadObject {
  readonly manifest: Manifest;
  readonly entries: ReadonlyMap<string, Entry>;
  isUsed: boolean;
}

const LISTS = { Secret: 'secrets', ConfigMap: 'configs' } as const;
const WORDS = { Secret: 'secret', ConfigMap: 'config' } as const;
/** Room for the suffix of later versions, such as `.v1000`. */
const VERSION_LENGTH = 6;

const instances = new WeakMap<StackBuilder, Payloads>();

/** The Secrets and ConfigMaps of a stack. They are read at the first call, which reports their errors. */
export function payloadsOf(manifests: readonly Manifest[], stack: StackBuilder): Payloads {
  return instances.getOrInsertComputed(stack, () => new Payloads(manifests, stack));
}

/** The name within the stack of the secret or config that holds `key` of `owner`. */
export function payloadKey(owner: string, key: string, stack: StackBuilder): string {
  const lengthMax = FILE_OBJECT_NAME_LENGTH_MAX - VERSION_LENGTH - stack.fullName('').length;
  // Key `c` of `a.b` must differ from key `b.c` of `a`.
  return fitName(`${owner}.${key}`, lengthMax, `${owner}${owner.includes('.') ? '/' : '.'}${key}`);
}

/** `ConfigMap app (1x2y3z4)`: the objects that a container reads, and a digest of how it reads them. */
export function sourceText(names: readonly string[], settings: unknown): string {
  return `${[...new Set(names)].join(', ')} (${nameHash(JSON.stringify(settings))})`;
}

export class Payloads {
  readonly #stack: StackBuilder;
  readonly #objects = new Map<string, PayloadObject>();
  /** By the report of their user, whose rights decide. */
  readonly #borrowed = new Map<Report, Map<string, PayloadObject | undefined>>();
  /** The keys of the cluster's objects, by `KIND/NAME`. */
  readonly #clusterKeys = new Map<string, Set<string>>();

  constructor(manifests: readonly Manifest[], stack: StackBuilder) {
    this.#stack = stack;
    for (const manifest of manifests) {
      if (manifest.kind !== 'Secret' && manifest.kind !== 'ConfigMap') continue;
      this.#objects.set(idOf(manifest), { manifest, entries: readEntries(manifest), isUsed: false });
    }
    for (const kind of ['Secret', 'ConfigMap'] as const) {
      for (const name of stack.cluster?.[LISTS[kind]] ?? []) {
        // Both the object's name and its key may have dots.
        for (const { index } of name.matchAll(/\./g))
          this.#clusterKeys
            .getOrInsert(`${kind}/${name.slice(0, index)}`, new Set())
            .add(name.slice(index + 1));
      }
    }
  }

  isInFiles(reference: PayloadReference): boolean {
    return this.#use(reference) !== undefined;
  }

  /** Whether a change of the object replaces no pod of `user`. One that `stack deploy` changes does. */
  isKept(reference: PayloadReference, user: Manifest): boolean {
    return !(this.#use(reference)?.manifest ?? user).isFromFiles;
  }

  /** The content of a key of an object in the files. It declares nothing. */
  content(reference: PayloadReference, key: string): Buffer | undefined {
    return this.#use(reference)?.entries.get(key)?.content;
  }

  /** Declares a key, and returns the name of its secret or config; undefined if it is optional and missing. */
  declare(reference: PayloadReference, key: string): string | undefined {
    const object = this.#use(reference);
    if (object === undefined) return this.#declareExternal(reference, key);
    const { kind, name, origin } = reference;
    const entry = object.entries.get(key);
    if (entry === undefined) {
      if (reference.isOptional === true) return undefined;
      const keys = [...object.entries.keys()];
      if (this.#stack.isStored) {
        origin.waitFor(`the key "${key}" of ${kind} ${name}`, didYouMean(key, keys).trim());
        return undefined;
      }
      const { file, line } = object.manifest.field.mark;
      const hint =
        didYouMean(key, keys) || (keys.length > 0 ? ` It has ${keys.slice(0, 8).join(', ')}.` : '');
      throw origin.error(
        `${kind} ${name} (${file}:${line}) has no key "${key}"; add the key, or correct its name.${hint}`,
      );
    }
    const fitted = payloadKey(object.manifest.key, key, this.#stack);
    return this.#stack.payload(LISTS[kind], fitted, entry.content, entry.field);
  }

  /** All keys of the object, for a use of it as a whole. */
  keys(reference: PayloadReference): string[] {
    const object = this.#use(reference);
    if (object !== undefined) return [...object.entries.keys()];
    const { kind, name, origin } = reference;
    const keys = this.#clusterKeys.get(`${kind}/${name}`);
    if (keys !== undefined) return [...keys].sort();
    if (reference.isOptional === true) return [];
    const word = WORDS[kind];
    if (this.#stack.isStored) {
      origin.waitFor(`${kind} ${name}`);
      return [];
    }
    if (this.#stack.cluster !== undefined) {
      throw origin.error(
        `${kind} ${name} is neither in the files nor in the cluster; add it to the files, or create each of its keys: swarmd ${word} create ${name}.KEY FILE`,
      );
    }
    origin.warn(
      `${kind} ${name} is not in the files, so its keys are left out here; a deployment takes them from the cluster's ${word}s ${name}.KEY`,
    );
    return [];
  }

  /** Reports the objects that nothing has used. */
  reportUnused(): void {
    for (const { manifest, isUsed } of this.#objects.values())
      if (!isUsed && !this.#stack.isStored) manifest.field.notApplicable('nothing in the files uses it');
  }

  #use(reference: PayloadReference): PayloadObject | undefined {
    const object = this.#objects.get(idOf(reference)) ?? this.#borrow(reference);
    if (object !== undefined) object.isUsed = true;
    return object;
  }

  /** The object of another stack in the same namespace, unless the cluster has keys of that name. */
  #borrow(reference: PayloadReference): PayloadObject | undefined {
    const { kind, name, origin } = reference;
    const borrowed = this.#borrowed.getOrInsertComputed(origin.report, () => new Map());
    return borrowed.getOrInsertComputed(idOf(reference), () => {
      const found = this.#stack.cluster?.borrow?.(reference, origin);
      if (found === undefined || this.#clusterKeys.has(`${kind}/${name}`)) return undefined;
      origin.note(`it is the ${kind} ${name} of stack ${found.stack}`);
      return { manifest: found.manifest, entries: readEntries(found.manifest), isUsed: true };
    });
  }

  #declareExternal({ kind, name, origin, isOptional }: PayloadReference, key: string): string | undefined {
    const external = fitName(`${name}.${key}`, FILE_OBJECT_NAME_LENGTH_MAX);
    const dot = external.indexOf('.');
    const { cluster } = this.#stack;
    const exists =
      dot < 0
        ? cluster?.[LISTS[kind]].includes(external)
        : this.#clusterKeys.get(`${kind}/${external.slice(0, dot)}`)?.has(external.slice(dot + 1));
    if (exists !== true && isOptional === true) return undefined;
    if (exists !== true && this.#stack.isStored) {
      origin.waitFor(`${kind} ${name}`, `deploy it, or run: swarmd ${WORDS[kind]} create ${external} FILE`);
      return undefined;
    }
    if (exists !== true && cluster !== undefined) {
      throw origin.error(
        `${kind} ${name} is not in the files, and the cluster lacks its key "${key}"; add the ${kind} to the files, or run: swarmd ${WORDS[kind]} create ${external} FILE`,
      );
    }
    return this.#stack.external(LISTS[kind], external, origin);
  }
}

/** A key whose value is refused stays, so that its users report no second error. */
function readEntries({ kind, field }: Manifest): Map<string, Entry> {
  const entries = new Map<string, Entry>();
  const read = (section: string, decode: (value: Field) => Buffer): void => {
    for (const [key, value] of field.report.attempt(() => membersOf(field, section)) ?? []) {
      const content = field.report.attempt(() => {
        if (!/^[\w.-]+$/.test(key) || key === '.' || key.startsWith('..'))
          throw value.error("invalid key: use letters, digits, '-', '_' and '.'");
        if (kind === 'Secret' && /^!(?!!)./.test(value.node.tag))
          throw value.error('YAML reads the start of this value as a tag; put the value in quotes');
        return decode(value);
      });
      entries.set(key, { content: content ?? Buffer.from('?'), field: value });
    }
  };
  const plain = (value: Field): Buffer => Buffer.from(value.text());
  read(kind === 'Secret' ? 'data' : 'binaryData', (value) => decodeBase64(value, kind));
  read(kind === 'Secret' ? 'stringData' : 'data', plain);
  // Every version of a secret or config is immutable, and a Secret's type only names the keys that it must have.
  field.get('immutable')?.accept();
  const type = kind === 'Secret' ? field.get('type') : undefined;
  if (/kubernetes\.io\/(?:service-account-)?token$/.test(type?.text() ?? ''))
    type?.withoutEffect('swarmd neither issues nor accepts such tokens');
  return entries;
}

function membersOf(object: Field, section: string): [key: string, value: Field][] {
  const members = object.get(section);
  if (members?.node.kind === 'scalar') throw members.error('must be a mapping of keys to values');
  return members?.entries() ?? [];
}

function decodeBase64(value: Field, kind: string): Buffer {
  const text = value.text().replace(/[\r\n]/g, '');
  if (text.length % 4 === 0 && /^[A-Za-z0-9+/]*={0,2}$/.test(text)) return Buffer.from(text, 'base64');
  const plainSection = kind === 'Secret' ? 'stringData' : 'data';
  throw value.error(`invalid base64; encode the value, or write it as it is under ${plainSection}`);
}
