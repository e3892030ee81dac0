/** Reads the `build` sections of services. src/builds/ builds them. */
import { SwarmdError } from '../../../base/errors.ts';
import { imageReferenceProblem } from '../../../model/image-reference.ts';
import type { BuildRecipe, BuildSecret } from '../../../model/images/recipe.ts';
import { composeError } from '../compose-error.ts';
import type { LoadContext } from '../load-context.ts';
import { longBuild } from '../merge-files.ts';
import { absolutePath } from '../paths.ts';
import { payloadVariable } from '../variables.ts';
import { withEntry } from '../yaml/unread.ts';
import {
  bool,
  bytes,
  checkKeys,
  get,
  itemsOf,
  mapping,
  mappingWith,
  nullableMap,
  optional,
  text,
  textList,
  textMap,
  warn,
} from '../yaml/reader.ts';
import type { MappingNode, YamlNode } from '../yaml/tree.ts';
import type { KeyTable } from './keys.ts';
import { compact } from '../../../base/compact.ts';

/** The `build` section of one service. */
export interface ServiceBuild {
  /** The service's key in the file. */
  readonly key: string;
  /** The service's name in the cluster. */
  readonly service: string;
  /** The service's `image`, or else Compose's name for it: `STACK-KEY`. */
  readonly image: string;
  /** Whether the file names the image, so that the service can run without a build. */
  readonly hasImage: boolean;
  readonly file: string;
  readonly line: number;
  /** A faulty section of a service that has an `image` is an error only when it is built. */
  readonly recipe: BuildRecipe | { readonly error: string };
}

const NO_PRIVILEGES = 'builds run without extra privileges';
const NO_ATTESTATIONS = 'cluster images carry no attestations';

const buildKeys: KeyTable = {
  known: [
    'context',
    'dockerfile',
    'dockerfile_inline',
    'args',
    'labels',
    'target',
    'network',
    'platforms',
    'shm_size',
    'no_cache',
    'pull',
    'tags',
    'cache_from',
    'cache_to',
    'extra_hosts',
    'secrets',
    'ssh',
    'additional_contexts',
  ],
  ignored: {
    entitlements: NO_PRIVILEGES,
    privileged: NO_PRIVILEGES,
    isolation: 'it applies only to Windows',
    no_cache_filter: 'use `no_cache`',
    provenance: NO_ATTESTATIONS,
    sbom: NO_ATTESTATIONS,
    ulimits: "builds run with the engine's limits",
  },
};

const USE_MOUNT = 'set it in the Dockerfile, on `RUN --mount=type=secret`';
const secretKeys: KeyTable = {
  known: ['source', 'target'],
  ignored: { uid: USE_MOUNT, gid: USE_MOUNT, mode: USE_MOUNT },
};

/** Whether a build context is a URL or another build's image, and so no path. */
export function isRemoteContext(context: string): boolean {
  return /^(?:[a-z][a-z0-9+.-]*:\/\/|git@|github\.com\/|service:)/.test(context);
}

function defaultImage(stack: string, key: string): string {
  const name = `${stack}-${key}`.toLowerCase();
  return imageReferenceProblem(name) === null ? name : name.replace(/[^a-z0-9]+/g, '-').replace(/-$/, '');
}

function isProcess(service: MappingNode): boolean {
  const runtime = get(service, 'runtime');
  return runtime?.kind === 'scalar' && runtime.text === 'process';
}

/** The service with Compose's name for its image, if it has a `build` and no `image`. */
export function withBuiltImage(key: string, service: MappingNode, stack: string): MappingNode {
  const build = get(service, 'build');
  if (build === undefined || get(service, 'image') !== undefined || isProcess(service)) return service;
  const name = defaultImage(stack, key);
  const value: YamlNode = { kind: 'scalar', text: name, value: name, mark: build.mark, tag: '' };
  return withEntry(service, 'image', { mark: build.mark, value });
}

/** The builds of the services in `deployed` (names in the cluster), in the order of the file. */
export function readBuilds(
  root: MappingNode,
  context: LoadContext,
  deployed: readonly { readonly name: string }[],
): ServiceBuild[] {
  const names = new Set(deployed.map(({ name }) => name));
  const builds: ServiceBuild[] = [];
  for (const [key, { value: service }] of optional(root, '', 'services', mapping)?.entries ?? []) {
    const name = `${context.stack}_${key}`;
    if (service.kind !== 'mapping' || !names.has(name)) continue;
    const node = get(service, 'build');
    if (node === undefined) continue;
    const path = `services.${key}`;
    const { mark } = service.entries.get('build') ?? node;
    if (isProcess(service)) {
      warn(context.warnings, mark, `${path}.build`, 'a process has no image');
      continue;
    }
    const image = optional(service, path, 'image', text);
    let recipe: ServiceBuild['recipe'];
    try {
      recipe = readRecipe(node, `${path}.build`, optional(service, path, 'platform', text), root, context);
    } catch (error) {
      if (image === undefined || !(error instanceof SwarmdError)) throw error;
      recipe = { error: error.message };
    }
    builds.push({
      key,
      service: name,
      image: image ?? defaultImage(context.stack, key),
      hasImage: image !== undefined,
      file: mark.file,
      line: mark.line,
      recipe,
    });
  }
  return builds;
}

function readRecipe(
  node: YamlNode,
  path: string,
  servicePlatform: string | undefined,
  root: MappingNode,
  context: LoadContext,
): BuildRecipe {
  const build = mappingWith(longBuild(node), path, buildKeys, context.warnings);
  const read = <T>(key: string, reader: (value: YamlNode, at: string) => T): T | undefined =>
    optional(build, path, key, reader);
  const located = (place: string): string => (isRemoteContext(place) ? place : absolutePath(context, place));
  if (get(build, 'dockerfile') !== undefined && get(build, 'dockerfile_inline') !== undefined)
    throw composeError(build.mark, `${path} has both \`dockerfile\` and \`dockerfile_inline\`; keep one`);
  // An argument without a value takes the variable's, or else the Dockerfile's default.
  const args = [...(read('args', nullableMap) ?? [])].flatMap(([name, written]) => {
    const value = written ?? context.environment(name);
    return value === undefined ? [] : [[name, value] as const];
  });
  const contexts = Object.entries(read('additional_contexts', textMap) ?? {});
  return {
    context: located(read('context', text) ?? '.'),
    dockerfile: read('dockerfile', text) || 'Dockerfile',
    args: Object.fromEntries(args),
    labels: read('labels', textMap) ?? {},
    noCache: read('no_cache', bool) ?? false,
    pull: read('pull', bool) ?? false,
    tags: read('tags', textList) ?? [],
    cacheFrom: read('cache_from', textList) ?? [],
    cacheTo: read('cache_to', textList) ?? [],
    extraHosts: read('extra_hosts', readHosts) ?? [],
    secrets: read('secrets', (list, at) => readSecrets(list, at, root, context)) ?? [],
    ssh: Object.entries(read('ssh', textMap) ?? {}).map(([id, key]) =>
      key === '' ? id : `${id}=${absolutePath(context, key)}`,
    ),
    additionalContexts: Object.fromEntries(contexts.map(([name, place]) => [name, located(place)])),
    ...compact({
      dockerfileInline: read('dockerfile_inline', text),
      target: read('target', text) || undefined,
      network: read('network', text) || undefined,
      shmBytes: read('shm_size', bytes),
      platform:
        read('platforms', (list, at) => readPlatform(list, at, servicePlatform, context)) ?? servicePlatform,
    }),
  };
}

/** A cluster image has one platform: the service's, the only one listed, or else that of the engine. */
function readPlatform(
  node: YamlNode,
  path: string,
  servicePlatform: string | undefined,
  context: LoadContext,
): string | undefined {
  const platforms = textList(node, path);
  if (platforms.length <= 1) return servicePlatform ?? platforms[0];
  const built = servicePlatform ?? 'the platform of the engine that builds it';
  warn(context.warnings, node.mark, path, `the image is built only for ${built}`);
  return servicePlatform;
}

function readHosts(node: YamlNode, path: string): string[] {
  if (node.kind === 'sequence') return textList(node, path).map((entry) => entry.replace('=', ':'));
  return [...mapping(node, path).entries].flatMap(([host, { value }]) => {
    const at = `${path}.${host}`;
    const addresses = value.kind === 'sequence' ? textList(value, at) : [text(value, at)];
    return addresses.map((address) => `${host}:${address}`);
  });
}

function readSecrets(node: YamlNode, path: string, root: MappingNode, context: LoadContext): BuildSecret[] {
  const declared = optional(root, '', 'secrets', mapping);
  return itemsOf(node, path).map(([item, at]) => {
    if (item.kind === 'mapping') checkKeys(item, at, secretKeys, context.warnings);
    const source = item.kind === 'mapping' ? (optional(item, at, 'source', text) ?? '') : text(item, at);
    const id = (item.kind === 'mapping' ? optional(item, at, 'target', text) : undefined) ?? source;
    const secret = declared === undefined ? undefined : optional(declared, 'secrets', source, mapping);
    if (secret === undefined)
      throw composeError(item.mark, `${at}: secret "${source}" is not declared under \`secrets\``);
    const file = optional(secret, `secrets.${source}`, 'file', text);
    if (file !== undefined) return { id, file: absolutePath(context, file) };
    const value = payloadVariable(secret, context.environment);
    if (value !== undefined) return { id, value };
    throw composeError(
      item.mark,
      `${at}: a build can use secret "${source}" only if it has a \`file\`, or an \`environment\` variable that is set`,
    );
  });
}
