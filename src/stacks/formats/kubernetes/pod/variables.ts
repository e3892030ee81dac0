/**
 * A container's variables, and the command and arguments that refer to them.
 *
 * In a variable, `$(NAME)` is replaced here if the value is known, and else by the node. So no secret value is ever in a
 * spec. In the command and arguments, which viewers read, it is always left to the node.
 */
import { Buffer } from 'node:buffer';
import { isCommonWord } from '../../../../model/access/masks.ts';
import { SEARCHED_LENGTH_MIN } from '../../../../model/access/value-search.ts';
import type { Field } from '../../field.ts';
import { type PayloadKind, type PayloadReference, sourceText } from '../payloads.ts';
import type { PodContext } from './context.ts';
import { readFieldRef, readResourceFieldRef } from './downward.ts';
import { expand, hasVariable, ORDINAL, type Text, written } from './text.ts';

/** A variable whose value is the content of a secret or config. */
export interface StoredVariable {
  readonly variable: string;
  readonly kind: PayloadKind;
  readonly name: string;
  /** A change of it replaces no task. */
  readonly isKept: boolean;
  /** The value, if it is a ConfigMap's text. */
  readonly text?: string;
}

const DISCOVERY_VARIABLE = /_SERVICE_(?:HOST|PORT)|_PORT(?:_\d+_(?:TCP|UDP|SCTP)|$)/;
/** What Linux usually passes to a program. */
export const EXPANDED_TOTAL_MAX = 2 * 1024 * 1024;
/** Without these, the Go runtime uses the node's capacity by itself. */
const GO_LIMITS = ['GOMAXPROCS', 'GOMEMLIMIT'];

/** Whether the content is UTF-8 that a variable can hold. */
function isText(content: Buffer): boolean {
  return !content.includes(0) && Buffer.from(content.toString()).equals(content);
}

export class Variables {
  readonly #pod: PodContext;
  readonly #container: Field;
  readonly #texts = new Map<string, Text>();
  readonly #stored = new Map<string, StoredVariable>();
  /** The stored variables that a value refers to. */
  readonly #referenced = new Set<string>();
  /** The variables that describe the pod, which is no secret. */
  readonly #downward = new Set<string>();
  /** How the container reads the objects whose change replaces no task. */
  readonly #keptUses: [object: string, ...settings: unknown[]][] = [];
  #expandedLength = 0;

  constructor(container: Field, pod: PodContext) {
    this.#pod = pod;
    this.#container = container;
    const { report } = container;
    if (pod.isIndexed && pod.manifest.kind !== 'StatefulSet') this.#set('JOB_COMPLETION_INDEX', [ORDINAL]);
    for (const source of container.list('envFrom')) report.attempt(() => this.#readSource(source));
    for (const entry of container.list('env')) report.attempt(() => this.#readEntry(entry));
  }

  get stored(): StoredVariable[] {
    return [...this.#stored.values()];
  }

  /** Stands for the sources of the variables that a task keeps; undefined if there are none. */
  get keptSource(): string | undefined {
    const uses = this.#keptUses;
    return uses.length === 0
      ? undefined
      : sourceText(
          uses.map(([object]) => object),
          uses,
        );
  }

  /** `env`, `command`, `args` and `expandVariables` of the container's spec. */
  settings(): { env: string[]; command?: string[]; args?: string[]; expandVariables?: true } {
    const inCommand = (name: string): Text | undefined => this.valueOf(name) && [{ variable: name }];
    const [command = [], args = []] = ['command', 'args'].map((key) =>
      (this.#container.get(key)?.allItems() ?? []).map((word) => this.#expand(word, inCommand)),
    );
    const isExpanded = [...command, ...args, ...this.#texts.values()].some(hasVariable);
    const word = (text: Text): string => written(text, { isTemplate: false, isExpanded });
    const names = [...this.#texts.keys()].sort();
    return {
      env: names.map(
        (name) => `${name}=${written(this.#texts.get(name) ?? [], { isTemplate: true, isExpanded })}`,
      ),
      ...(command.length > 0 && { command: command.map(word) }),
      ...(args.length > 0 && { args: args.map(word) }),
      ...(isExpanded && { expandVariables: true }),
    };
  }

  /** What `$(name)` stands for after the entries read so far. */
  valueOf(name: string): Text | undefined {
    const text = this.#texts.get(name);
    if (text !== undefined) return text;
    const isDiscovered =
      /^[A-Z0-9_]+$/.test(name) &&
      DISCOVERY_VARIABLE.test(name) &&
      this.#pod.spec.get('enableServiceLinks')?.boolean() !== false;
    return this.#stored.has(name) || isDiscovered ? [{ variable: name }] : undefined;
  }

  /**
   * Like {@link valueOf}, for a probe or path, where nodes expand nothing. Viewers do not get the values of variables, so
   * a second variable keeps the copy hidden when the first is changed or removed. Call it before {@link settings}.
   */
  copyOf(name: string): Text | undefined {
    const text = this.valueOf(name)?.map((part) =>
      typeof part !== 'string' && 'variable' in part ? (this.#stored.get(part.variable)?.text ?? part) : part,
    );
    if (text === undefined || hasVariable(text) || this.#downward.has(name)) return text;
    const plain = text.filter((part) => typeof part === 'string').join('');
    if (plain.length >= SEARCHED_LENGTH_MIN && !isCommonWord(plain))
      this.#set(`SWARMD_COPY_OF_${name}`, text);
    return text;
  }

  /** A short file can repeat a long value in any number of others. */
  #expand(field: Field, lookUp: (name: string) => Text | undefined): Text {
    if (this.#expandedLength > EXPANDED_TOTAL_MAX) return [];
    const text = expand(field, lookUp);
    for (const part of text) this.#expandedLength += typeof part === 'string' ? part.length : 16;
    if (this.#expandedLength > EXPANDED_TOTAL_MAX)
      throw field.error('with this, the variables and the command are larger than 2 MiB together');
    return text;
  }

  #set(name: string, text: Text): void {
    this.#texts.set(name, text);
    for (const part of text)
      if (typeof part !== 'string' && 'variable' in part) this.#referenced.add(part.variable);
    this.#retire(name);
  }

  /** Drops the secret or config behind `name`. If a value refers to it, it stays under another name. */
  #retire(name: string): void {
    const stored = this.#stored.get(name);
    if (stored === undefined) return;
    this.#stored.delete(name);
    if (!this.#referenced.delete(name)) return;
    let variable = `${name}_`;
    while (this.#stored.has(variable) || this.#texts.has(variable)) variable += '_';
    const isUse = (part: Text[number]): boolean =>
      typeof part !== 'string' && 'variable' in part && part.variable === name;
    for (const [user, text] of this.#texts) {
      if (!text.some(isUse)) continue;
      this.#texts.set(
        user,
        text.map((part) => (isUse(part) ? { variable } : part)),
      );
      this.#stored.set(variable, { ...stored, variable });
      this.#referenced.add(variable);
    }
  }

  #readSource(source: Field): void {
    const prefix = source.get('prefix')?.text() ?? '';
    const secret = source.get('secretRef');
    const field = secret ?? source.get('configMapRef');
    if (field === undefined) throw source.error('needs configMapRef or secretRef');
    const reference = this.#referenceTo(secret === undefined ? 'ConfigMap' : 'Secret', field, prefix);
    for (const key of this.#pod.payloads.keys(reference)) this.#readKey(prefix + key, reference, key);
  }

  #readEntry(entry: Field): void {
    const name = entry.required('name').text();
    if (!/^[ -<>-~]+$/.test(name)) throw entry.error(`invalid variable name "${name}"`);
    const value = entry.get('value');
    const from = entry.get('valueFrom');
    if (from === undefined)
      this.#set(name, value === undefined ? [''] : this.#expand(value, (other) => this.valueOf(other)));
    else if ((value?.text() ?? '') !== '') throw entry.error('has both value and valueFrom; remove one');
    else this.#readValueFrom(name, from);
  }

  #readValueFrom(name: string, from: Field): void {
    const secret = from.get('secretKeyRef');
    const keyed = secret ?? from.get('configMapKeyRef');
    const field = from.get('fieldRef');
    const resource = from.get('resourceFieldRef');
    if (keyed === undefined) this.#downward.add(name);
    if (keyed !== undefined) {
      const key = keyed.required('key').text();
      this.#readKey(
        name,
        this.#referenceTo(secret === undefined ? 'ConfigMap' : 'Secret', keyed, name, key),
        key,
      );
    } else if (field !== undefined) this.#set(name, readFieldRef(field, this.#pod, 'variable'));
    else if (resource !== undefined) {
      const text = readResourceFieldRef(resource, this.#pod, this.#container);
      if (text !== undefined) this.#set(name, text);
      else if (GO_LIMITS.includes(name)) resource.notApplicable('the container has no such limit');
      else resource.ignore(`the container has no such limit, so ${name} is not set; add the limit`);
    } else if (from.get('fileKeyRef') !== undefined)
      throw from.error('a variable cannot be read from a volume; have the command read the file');
    else throw from.error('needs secretKeyRef, configMapKeyRef, fieldRef or resourceFieldRef');
  }

  #readKey(variable: string, reference: PayloadReference, key: string): void {
    const { payloads, manifest } = this.#pod;
    const isKept = payloads.isKept(reference, manifest);
    const content = reference.kind === 'ConfigMap' ? payloads.content(reference, key) : undefined;
    const text = content !== undefined && isText(content) ? content.toString() : undefined;
    if (text !== undefined && !isKept) {
      this.#set(variable, [text]);
      return;
    }
    const name = payloads.declare(reference, key);
    if (name === undefined) return;
    this.#texts.delete(variable);
    this.#retire(variable);
    this.#stored.set(variable, {
      variable,
      kind: reference.kind,
      name,
      isKept,
      ...(text !== undefined && { text }),
    });
  }

  /** @param settings what else the container says of this use. */
  #referenceTo(kind: PayloadKind, origin: Field, ...settings: readonly string[]): PayloadReference {
    const { payloads, manifest } = this.#pod;
    const isOptional = origin.get('optional')?.boolean() ?? false;
    const name = origin.required('name').text();
    const reference = { kind, namespace: manifest.namespace, name, isOptional, origin };
    if (payloads.isKept(reference, manifest))
      this.#keptUses.push([`${kind} ${name}`, isOptional, ...settings]);
    return reference;
  }
}
