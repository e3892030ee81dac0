/**
 * Writes schemas/kubernetes.json.br: Kubernetes' published definitions, cut to the kinds that the API serves.
 *
 *   node tools/kubernetes/schemas.ts OPENAPI SOURCES
 *
 * OPENAPI has the OpenAPI v3 documents of a kube-apiserver, in files of any name. For each path that the script misses:
 *   kubectl get --raw /openapi/v3/apis/apps/v1 > OPENAPI/apps.json
 * SOURCES has checkouts of github.com/kubernetes/api and apimachinery at the same release (v0.34.3 for 1.34.3). The tags
 * of their structs say what OpenAPI does not: a field's number in protobuf, and whether its zero value is left out.
 */
import { globSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { brotliCompressSync } from 'node:zlib';
import {
  type Definition,
  definitionOf,
  type Encoding,
  type KindName,
  type Presence,
  type Published,
} from '../../src/manager/controllers/kubernetes/schema/published.ts';
import {
  apiVersionOf,
  otherVersions,
  resources,
  reviews,
} from '../../src/manager/controllers/kubernetes/schema/resources.ts';

const [openApiDirectory, sources] = process.argv.slice(2);
if (openApiDirectory === undefined || sources === undefined)
  throw new Error('usage: schemas.ts OPENAPI SOURCES');

const all: Record<string, Definition> = {};
for (const file of globSync(join(openApiDirectory, '*.json')).toSorted()) {
  const document = JSON.parse(readFileSync(file, 'utf8')) as {
    components: { schemas: Record<string, Definition> };
  };
  Object.assign(all, document.components.schemas);
}

const definitions = new Map<string, Definition>();

function keep(name: string): void {
  if (definitions.has(name)) return;
  const definition = all[name] as Definition;
  definitions.set(name, definition);
  for (const [, other] of JSON.stringify(definition).matchAll(/"#\/components\/schemas\/([^"]+)"/g))
    keep(other as string);
}

/** Returns the name of its definition. */
function keepKind(type: KindName): string {
  const name = definitionOf(type, all);
  if (name === undefined) throw new Error(`no document has ${type.kind} of ${apiVersionOf(type)}`);
  keep(name);
  return name;
}

const builtIn = resources.filter(({ group }) => group !== 'gateway.networking.k8s.io');
const kinds: Record<string, string> = {};
for (const one of [
  ...builtIn,
  ...reviews,
  { kind: 'Scale', group: 'autoscaling', version: 'v1' },
  { kind: 'Eviction', group: 'policy', version: 'v1' },
  { kind: 'DeleteOptions', group: '', version: 'v1' },
])
  kinds[one.kind] = keepKind(one);

for (const one of otherVersions) keepKind(one);

const FIELD = /^\t(\w+)(?: +(\S+))? +`.*?json:"([^"]*)".*?protobuf:"\w+,(\d+)/gm;

/** The fields of a struct by their names in JSON, with those of the structs that it embeds. */
function encodingsOf(source: string, struct: string, outer: readonly number[] = []): [string, Encoding][] {
  const body = new RegExp(`^type ${struct} struct \\{$(.*?)^\\}`, 'ms').exec(source)?.[1] ?? '';
  // Among them is `metav1.ObjectMeta`, which has a name in JSON.
  const fields = body.replaceAll(/^\tmetav1\./gm, '\t').matchAll(FIELD);
  return Array.from(fields).flatMap(([, field = '', type = '', tag = '', number]): [string, Encoding][] => {
    const [name = '', ...options] = tag.split(',');
    const numbers = [...outer, Number(number)];
    if (name === '') return encodingsOf(source, field, numbers);
    const omitted: Presence = options.includes('omitempty') ? 'unless-zero' : 'always';
    return [[name, [type.startsWith('*') ? 'if-set' : omitted, ...numbers]]];
  });
}

const encodings: Record<string, Record<string, Encoding>> = {};
for (const [name, { properties }] of definitions) {
  if (properties === undefined) continue;
  const parts = name.split('.').slice(2);
  const source = readFileSync(join(sources, ...parts.slice(0, -1), 'types.go'), 'utf8');
  const fields = Object.fromEntries(encodingsOf(source, parts.at(-1) as string));
  const missing = Object.keys(properties).filter(
    (key) => !(key in fields) && !/^(kind|apiVersion)$/.test(key),
  );
  if (missing.length > 0) throw new Error(`${name} has no tags for ${missing.join(', ')}`);
  encodings[name] = fields;
}

// Only responses have these, so they need no encodings.
for (const one of [...builtIn, ...otherVersions]) keepKind({ ...one, kind: `${one.kind}List` });
for (const kind of ['Status', 'WatchEvent', 'APIVersions', 'APIGroupList', 'APIResourceList'])
  keepKind({ kind, group: '', version: 'v1' });
keep('io.k8s.apimachinery.pkg.version.Info');

const published: Published = { kinds, definitions: Object.fromEntries(definitions), encodings };
const target = new URL('../../schemas/kubernetes.json.br', import.meta.url);
writeFileSync(target, brotliCompressSync(JSON.stringify(published)));
