/**
 * Converts compose files to a stack plan: parse, interpolate, merge, convert. It does no I/O: referenced files come
 * from `readFile`, and variables from `environment`.
 *
 * Invariant: every error names the file, line and key, and a setting that a cluster cannot honor produces a warning.
 */
import type { ConfigSpec, NetworkSpec, SecretSpec, ServiceSpec } from '../model/spec.ts';
import { SwarmdError } from '../base/errors.ts';
import { predefinedNetwork } from '../model/network/predefined-networks.ts';
import { parseConfigSpec, parseNetworkSpec, parseSecretSpec } from '../model/validation/objects.ts';
import { parseServiceSpec } from '../model/validation/service.ts';
import { checkSpec } from './check-specs.ts';
import { composeError } from './compose-error.ts';
import {
  defaultNetwork,
  readNetworks,
  readPayloads,
  readVolumes,
  type DeclaredPayload,
} from './declarations.ts';
import { readCollectingErrors, type CollectedErrors } from './collect-errors.ts';
import type { Declared, LoadContext, NamedObject, ReadFile } from './load-context.ts';
import { dropResets, mergeFiles } from './merge-files.ts';
import { readTreeOf, withIncluded } from './includes.ts';
import {
  checkKeys,
  get,
  isNull,
  mapping,
  optional,
  text,
  type StackWarning,
  type Warnings,
} from './yaml/reader.ts';
import { readService } from './service/service.ts';
import { rootKeys } from './service/keys.ts';
import type { Lookup } from './substitute.ts';
import type { MappingNode, YamlNode } from './yaml/tree.ts';

export interface StackSource {
  /** Name shown in errors. */
  readonly file: string;
  readonly text: string;
}

export interface LoadStackInput {
  /** At least one file; later ones take precedence. */
  readonly sources: readonly StackSource[];
  /** The stack's name; null to use the files' `name`. */
  readonly stack: string | null;
  readonly environment: Lookup;
  readonly readFile: ReadFile;
  /** Absolute directory of the first file; the base of relative paths. */
  readonly directory: string;
  readonly home: string | undefined;
}

/** The objects of a stack. Until `resolveSpec`, network targets are names, and secret and config ids are empty. */
export interface StackPlan {
  readonly name: string;
  readonly services: readonly ServiceSpec[];
  /** The networks to create. */
  readonly networks: readonly NetworkSpec[];
  readonly secrets: readonly SecretSpec[];
  readonly configs: readonly ConfigSpec[];
  /** Names of objects that must exist already. */
  readonly external: {
    readonly networks: readonly string[];
    readonly secrets: readonly string[];
    readonly configs: readonly string[];
  };
  /** Where the files declare secrets and configs (`compose.yml:12: configs.app`), by their names in the cluster. */
  readonly declaredAt: {
    readonly secrets: ReadonlyMap<string, string>;
    readonly configs: ReadonlyMap<string, string>;
  };
  /** Names of the secrets and configs that get a new version when their content changes (file-versions.ts). */
  readonly versioned: { readonly secrets: ReadonlySet<string>; readonly configs: ReadonlySet<string> };
  readonly warnings: readonly StackWarning[];
}

/**
 * Loads a stack. Throws a COMPOSE error that lists all errors found. Its `details.unset` holds the warnings about unset
 * variables, whose empty values may be the cause.
 */
export function loadStack(input: LoadStackInput): StackPlan {
  const all: Warnings = [];
  try {
    return readCollectingErrors((errors) => {
      const warnings: Warnings = [];
      try {
        return readStack(input, errors, warnings);
      } finally {
        all.push(...warnings);
      }
    });
  } catch (error) {
    if (!(error instanceof SwarmdError)) throw error;
    const unset = new Map<string, StackWarning>();
    for (const warning of all)
      if (warning.unsetVariable !== undefined && !unset.has(warning.unsetVariable))
        unset.set(warning.unsetVariable, warning);
    const details = { ...error.details, unset: [...unset.values()] };
    throw new SwarmdError(error.code, error.message, { details, cause: error });
  }
}

function readStack(input: LoadStackInput, errors: CollectedErrors, warnings: Warnings): StackPlan {
  const root = readTree(input, warnings, errors);
  checkKeys(root, '', rootKeys, warnings);
  const stack = input.stack ?? optional(root, '', 'name', text) ?? '';
  checkStackName(stack);
  checkVersion(root);
  const context: LoadContext = {
    stack,
    services: new Set(optional(root, '', 'services', (node, path) => mapping(node, path).entries.keys())),
    warnings,
    environment: input.environment,
    readFile: input.readFile,
    directory: input.directory,
    home: input.home,
  };
  const networks = readNetworks(root, context);
  const secrets = readPayloads(root, 'secrets', context);
  const configs = readPayloads(root, 'configs', context);
  const declared: Declared = { networks, volumes: readVolumes(root, context), secrets, configs };
  const fallback = networks.get('default')?.spec ?? defaultNetwork(stack);
  const fallbackName = networks.get('default')?.name ?? fallback.name;
  const services = readServices(root, context, declared, fallbackName);
  const used = new Set(
    services.flatMap((service) => service.task.networks.map((network) => network.target as string)),
  );
  for (const [key, { name, spec }] of networks)
    if (spec !== undefined && used.has(name)) checkSpec(parseNetworkSpec(spec), root, ['networks', key]);
  checkPayloads(secrets, root, 'secrets');
  checkPayloads(configs, root, 'configs');
  const specs = [...networks.values()].flatMap((network) =>
    network.spec === undefined ? [] : [network.spec],
  );
  if (!networks.has('default')) specs.push(fallback);
  // Predefined node-local networks are referenced as external or through `network_mode`.
  const ofNodes = [...used].flatMap((name) =>
    specs.some((spec) => spec.name === name) ? [] : (predefinedNetwork(name) ?? []),
  );
  return {
    name: stack,
    services,
    networks: [...specs.filter((spec) => used.has(spec.name)), ...ofNodes],
    secrets: ownPayloads(secrets),
    configs: ownPayloads(configs),
    external: {
      networks: externalNames(networks).filter((name) => used.has(name) && predefinedNetwork(name) === null),
      secrets: externalNames(secrets),
      configs: externalNames(configs),
    },
    declaredAt: { secrets: placesOf(secrets), configs: placesOf(configs) },
    versioned: { secrets: unnamed(secrets), configs: unnamed(configs).difference(artifactConfigs(services)) },
    warnings,
  };
}

function checkPayloads(
  payloads: ReadonlyMap<string, DeclaredPayload>,
  root: MappingNode,
  section: 'secrets' | 'configs',
): void {
  const parse = section === 'secrets' ? parseSecretSpec : parseConfigSpec;
  for (const [key, { spec }] of payloads)
    if (spec !== undefined) checkSpec(parse(spec), root, [section, key]);
}

function placesOf(payloads: ReadonlyMap<string, DeclaredPayload>): ReadonlyMap<string, string> {
  return new Map([...payloads.values()].map(({ name, place }) => [name, place]));
}

function unnamed(payloads: ReadonlyMap<string, DeclaredPayload>): ReadonlySet<string> {
  return new Set([...payloads.values()].filter(({ isNamed }) => !isNamed).map(({ name }) => name));
}

/** Configs used as artifacts are not versioned, because tasks look them up by name. */
function artifactConfigs(services: readonly ServiceSpec[]): ReadonlySet<string> {
  const artifacts = services.flatMap(({ task }) => task.container.artifacts ?? []);
  return new Set(artifacts.flatMap(({ source }) => /^config:(.*)$/.exec(source)?.[1] ?? []));
}

function ownPayloads(payloads: ReadonlyMap<string, DeclaredPayload>): (SecretSpec & ConfigSpec)[] {
  return [...payloads.values()].flatMap((payload) => (payload.spec === undefined ? [] : [payload.spec]));
}

function externalNames(objects: ReadonlyMap<string, NamedObject>): string[] {
  return [...objects.values()].filter((object) => object.external).map((object) => object.name);
}

/** Parses, interpolates and merges the files, including those that they reference, into one mapping. */
export function readTree(input: LoadStackInput, warnings: Warnings, errors: CollectedErrors): MappingNode {
  const { readFile, environment, directory, home, sources } = input;
  const reader = { readFile, environment, directory, home, warnings, errors };
  let merged: YamlNode | null = null;
  for (const source of sources) {
    const tree = readTreeOf(source.file, source.text, reader);
    merged = merged === null ? tree : mergeFiles(merged, tree);
  }
  if (merged === null)
    throw new SwarmdError('INVALID_ARGUMENT', 'no compose file was given; name one with -c');
  return mapping(dropResets(withIncluded(mapping(merged, ''), reader)), '');
}

/** Accepts `version` 2.x, 3.x or none, as in the Compose specification. */
function checkVersion(root: MappingNode): void {
  const node = get(root, 'version');
  if (node === undefined) return;
  const version = node.kind === 'scalar' ? node.text : '';
  if (/^3(\.[0-9]+)?$/.test(version) || /^2(\.[0-9]+)?$/.test(version)) return;
  throw composeError(
    node.mark,
    `version "${version}" is not a Compose file version; remove the key or write "3.8"`,
  );
}

function checkStackName(stack: string): void {
  if (/^[a-zA-Z0-9][a-zA-Z0-9_.-]*$/.test(stack) && stack.length <= 63) return;
  if (stack === '') {
    const advice = 'pass it after the files (-c compose.yml NAME), or set `name:` in one of them';
    throw new SwarmdError('INVALID_ARGUMENT', `the stack has no name; ${advice}`);
  }
  throw new SwarmdError(
    'INVALID_ARGUMENT',
    `invalid stack name "${stack}": use up to 63 letters, digits, "-", "_" and ".", starting with a letter or digit`,
  );
}

function readServices(
  root: MappingNode,
  context: LoadContext,
  declared: Declared,
  defaultNetworkName: string,
): ServiceSpec[] {
  const node = get(root, 'services');
  if (node === undefined) {
    throw composeError(root.mark, '`services` is missing or empty; a stack needs at least one service');
  }
  const specs: ServiceSpec[] = [];
  for (const [name, entry] of mapping(node, 'services').entries) {
    if (name.startsWith('x-')) continue;
    if (!/^[a-zA-Z0-9][a-zA-Z0-9_-]*$/.test(name))
      throw composeError(
        entry.mark,
        `services.${name}: a service name may contain only letters, digits, "-" and "_"`,
      );
    if (isNull(entry.value))
      throw composeError(entry.mark, `services.${name} is empty; it needs at least an \`image\``);
    const service = mapping(entry.value, `services.${name}`);
    const spec = readService(name, { ...service, mark: entry.mark }, context, declared, defaultNetworkName);
    checkSpec(parseServiceSpec(spec), root, ['services', name], spec.task);
    specs.push(spec);
  }
  return specs.sort((a, b) => (a.name < b.name ? -1 : a.name > b.name ? 1 : 0));
}
