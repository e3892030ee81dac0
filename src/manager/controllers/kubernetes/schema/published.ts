/** Kubernetes' published definitions, which tools/kubernetes/schemas.ts writes. They are read on first use. */
import { brotliDecompressSync } from 'node:zlib';
import { readProgramBytes } from '../../../../system/program.ts';

export interface KindName {
  readonly group: string;
  readonly version: string;
  readonly kind: string;
}

/** A schema of OpenAPI v3, as far as Kubernetes uses it. */
export interface Definition {
  readonly $ref?: string;
  readonly allOf?: readonly Definition[];
  readonly oneOf?: readonly Definition[];
  readonly description?: string;
  readonly type?: string;
  readonly format?: string;
  readonly enum?: readonly string[];
  readonly default?: unknown;
  readonly required?: readonly string[];
  readonly properties?: Readonly<Record<string, Definition>>;
  readonly additionalProperties?: Definition;
  readonly items?: Definition;
  readonly 'x-kubernetes-group-version-kind'?: readonly KindName[];
  readonly 'x-kubernetes-list-type'?: string;
  readonly 'x-kubernetes-list-map-keys'?: readonly string[];
  readonly 'x-kubernetes-map-type'?: string;
  readonly 'x-kubernetes-patch-strategy'?: string;
  readonly 'x-kubernetes-patch-merge-key'?: string;
  readonly 'x-kubernetes-preserve-unknown-fields'?: boolean;
}

/** When Kubernetes writes a field in JSON. With `unless-zero`, `false`, 0 and '' mean the same as no value. */
export type Presence = 'always' | 'unless-zero' | 'if-set';

/** A field's number in protobuf comes last, after those of the messages that JSON does not show. */
export type Encoding = readonly [presence: Presence, ...numbers: number[]];

export interface Published {
  /** The name of each kind's definition. */
  readonly kinds: Readonly<Record<string, string>>;
  readonly definitions: Readonly<Record<string, Definition>>;
  /** By definition and field. */
  readonly encodings: Readonly<Record<string, Readonly<Record<string, Encoding>>>>;
}

let loaded: Published | undefined;

export function published(): Published {
  loaded ??= JSON.parse(
    brotliDecompressSync(readProgramBytes('schemas/kubernetes.json.br')).toString(),
  ) as Published;
  return loaded;
}

/** The name of a kind's definition in this very version, if it has one. */
export function definitionOf(
  { group, version, kind }: KindName,
  definitions: Published['definitions'] = published().definitions,
): string | undefined {
  return Object.keys(definitions).find((name) =>
    definitions[name]?.['x-kubernetes-group-version-kind']?.some(
      (one) => one.kind === kind && one.group === group && one.version === version,
    ),
  );
}
