/**
 * Converts compose files to a stack plan: parse, interpolate, merge, convert. It does no I/O: referenced files come
 * from `readFile`, and variables from `environment`.
 *
 * Invariant: every error names the file, line and key, and a setting that a cluster cannot honor produces a warning.
 */
import { BRIDGE_LABEL, keyOf } from '../../model/stack/compose-names.ts';
import type { PlannedManifests } from '../../model/stack/manifests.ts';
import { type PasswordField, STACK_NAME, STACK_NAME_RULE } from '../../model/stack/definition.ts';
import type { ConfigSpec, NetworkSpec, SecretSpec, ServiceSpec } from '../../model/spec.ts';
import type {
  FormerPayload,
  FormerValue,
  StackDefinition,
  StackObjectKind,
} from '../../model/stack/definition.ts';
import { SwarmdError } from '../../base/errors.ts';
import { builtinNetwork } from '../../model/network/predefined-networks.ts';
import { containersOf } from '../../model/pod.ts';
import { parseConfigSpec, parseNetworkSpec, parseSecretSpec } from '../../model/validation/objects.ts';
import { parseServiceSpec } from '../../model/validation/service.ts';
import { type FilledPassword, passwordFieldsOf } from '../plan/password-fields.ts';
import { checkSpec } from './check-specs.ts';
import { composeError } from './compose-error.ts';
import {
  defaultNetwork,
  readNetworks,
  readPayloads,
  readVolumes,
  type DeclaredNetwork,
  type DeclaredPayload,
  placeOf,
} from './declarations.ts';
import { readCollectingErrors, type CollectedErrors } from './collect-errors.ts';
import type { Declared, LoadContext, NamedObject, ReadFile, ReadMode, StackBind } from './load-context.ts';
import { dropUnset } from './merge-files.ts';
import { parseDocuments, resolveDocuments } from './includes.ts';
import { formerPayloadsOf, formerValuesOf } from '../../compat/compose/values.ts';
import { tracked, warnOfUnread } from './yaml/unread.ts';
import { interpolateTree } from './interpolate.ts';
import { activeProfiles, neededServices, unneededPayloads, withProfiles } from './profiles.ts';
import {
  checkKeys,
  get,
  isNull,
  mapping,
  optional,
  text,
  warn,
  type StackWarning,
  type Warnings,
} from './yaml/reader.ts';
import { readBuilds, type ServiceBuild, withBuiltImage } from './service/build.ts';
import { withExtraNames } from './service/extra-names.ts';
import { withDependencies } from './service/depends-on.ts';
import { readService } from './service/service.ts';
import { rootKeys } from './service/keys.ts';
import type { Lookup } from './substitute.ts';
import type { MappingNode, YamlNode } from './yaml/tree.ts';
import { readClassicPlacement } from './service/classic-placement.ts';
import { linkSharingServices, type ReadService, withNamesAtOwners } from './service/sharing.ts';
import { withAuthServices } from './service/auth-services.ts';
import { withSelectedPorts } from './service/selector.ts';
import { withProjectNetworking } from './project/networks.ts';
import { withTraefikMark } from '../../model/stack/traefik-labels.ts';
import { writtenData } from '../../model/volumes/written-data.ts';
import { isJob } from '../../model/workload/service-mode.ts';
import { withTraefikRoutes } from './traefik/translate.ts';
import { applyVolumePolicies } from './volume-policies.ts';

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
  /** The name to use if neither `stack` nor the files give one. */
  readonly fallbackName?: string;
  /** The active profiles; `*` is all of them. If there are none, COMPOSE_PROFILES in `environment` applies. */
  readonly profiles?: readonly string[];
  /** The keys of the services that a command names. Those that they do not need may lack files and external objects. */
  readonly selected?: readonly string[];
  /** The command deploys no service, so any secret or config may be missing. */
  readonly startsNothing?: boolean;
  /** Whether a project's containers are named as by Compose 1: `shop_web_1`. */
  readonly hasV1Names?: boolean;
  readonly environment: Lookup;
  /** The variables as 0.1.0 read them, if some come from files. */
  readonly formerEnvironment?: Lookup;
  /** Warnings about the files of those variables, for the caller to report. */
  readonly notes?: readonly string[];
  /** Whether the files have Compose's meaning, as for `up`, and not Swarm's. */
  readonly isProject?: boolean;
  /** Whether Traefik's labels become routes. */
  readonly traefikLabels?: boolean;
  readonly readFile: ReadFile;
  readonly readMode?: ReadMode | undefined;
  /** Absolute directory of the first file; the base of relative paths. */
  readonly directory: string;
  readonly home: string | undefined;
}

/** The objects of a stack. Until `resolveSpec`, network targets are names, and secret and config ids are empty. */
export interface StackPlan
  extends Pick<StackDefinition, 'name' | 'services' | 'secrets' | 'configs' | 'external'> {
  /** Names of the services that are omitted because none of their profiles is active. */
  readonly disabledServices: readonly string[];
  /** Names of the services that are omitted because the command names others. */
  readonly unselectedServices?: readonly string[];
  /** The bind mounts of all services. */
  readonly binds: readonly StackBind[];
  /** Those with a relative source, which is a path of the machine that read the files. */
  readonly relativeBinds: readonly StackBind[];
  readonly builds: readonly ServiceBuild[];
  /** The networks to create. */
  readonly networks: readonly NetworkSpec[];
  /** Where the files declare each object (`compose.yml:12: configs.app`), by its name in the cluster. */
  readonly declaredAt: Readonly<
    Record<`${StackObjectKind}s`, ReadonlyMap<string, string>> & { volumes?: ReadonlyMap<string, string> }
  >;
  /** Names of the secrets and configs that get a new version when their content changes (file-versions.ts). */
  readonly versioned: { readonly secrets: ReadonlySet<string>; readonly configs: ReadonlySet<string> };
  /** Values that 0.1.0 read differently; a deployed service keeps them (compat/stacks/former-values.ts). */
  readonly formerValues: readonly FormerValue[];
  readonly formerPayloads: readonly FormerPayload[];
  readonly passwordFields?: readonly PasswordField[];
  readonly warnings: readonly StackWarning[];
  /** See `StackTarget.checkout`. */
  readonly checkoutMarks?: readonly string[];
  /** Its files are Kubernetes manifests or Marathon definitions, to which the flags for compose files do not apply. */
  readonly isTranslated?: true;
  /** Set if the managers derive the services. The plan then has only those, and its warnings. */
  readonly manifests?: PlannedManifests;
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
  const { root: tree, stack, environment, disabled, passwords } = readTree(input, warnings, errors);
  const root = tracked(tree);
  checkKeys(root, '', rootKeys, warnings);
  checkStackName(stack);
  checkVersion(root, warnings);
  const context = contextOf(input, { root, stack, environment, disabled, passwords }, warnings);
  const networks = readNetworks(root, context);
  const started = input.startsNothing === true ? new Set<string>() : context.needed;
  const secrets = readPayloads(root, 'secrets', context, unneededPayloads(tree, 'secrets', started));
  const configs = readPayloads(root, 'configs', context, unneededPayloads(tree, 'configs', started));
  const declared: Declared = { networks, volumes: readVolumes(root, context), secrets, configs };
  const fallback = networks.get('default')?.spec ?? defaultNetwork(stack, context.isProject);
  const fallbackName = networks.get('default')?.name ?? fallback.name;
  const { services, binds, places } = readServices(root, context, declared, fallbackName, disabled.size > 0);
  const used = networksOf(services);
  const joined = networksOf(services.filter(({ name }) => started?.has(keyOf(stack, name)) ?? true));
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
    specs.some((spec) => spec.name === name) ? [] : (builtinNetwork(name) ?? []),
  );
  const builds = readBuilds(root, context, services);
  warnOfUnread(root, warnings);
  const passwordFields = passwordFieldsOf({ services, configs: ownPayloads(configs) }, passwords);
  return {
    name: stack,
    services: input.traefikLabels === true ? services.map(withTraefikMark) : services,
    builds,
    formerValues: formerValuesOf(tree, services, context),
    formerPayloads: formerPayloadsOf(tree, declared, context),
    ...(passwordFields.length > 0 && { passwordFields }),
    disabledServices: [...disabled.keys()].map((key) => `${stack}_${key}`),
    binds,
    relativeBinds: binds.filter(({ isRelative }) => isRelative),
    networks: [...specs.filter((spec) => used.has(spec.name)), ...ofNodes],
    secrets: ownPayloads(secrets),
    configs: ownPayloads(configs),
    external: {
      networks: externalNames(networks).filter((name) => joined.has(name) && builtinNetwork(name) === null),
      secrets: externalNames(secrets),
      configs: externalNames(configs),
    },
    declaredAt: {
      services: places,
      networks: placesOf(networks),
      secrets: placesOf(secrets),
      configs: placesOf(configs),
      volumes: placesOf(declared.volumes),
    },
    versioned: { secrets: unnamed(secrets), configs: unnamed(configs).difference(artifactConfigs(services)) },
    warnings,
  };
}

function networksOf(services: readonly ServiceSpec[]): Set<string> {
  return new Set(services.flatMap(({ task }) => task.networks.map(({ target }) => target)));
}

function contextOf(
  input: LoadStackInput,
  { root, stack, environment }: StackTree,
  warnings: Warnings,
): LoadContext {
  return {
    stack,
    isProject: input.isProject === true,
    hasV1Names: input.hasV1Names === true,
    services: new Set(optional(root, '', 'services', (node, path) => mapping(node, path).entries.keys())),
    warnings,
    environment,
    formerEnvironment: input.formerEnvironment ?? input.environment,
    readFile: input.readFile,
    readMode: input.readMode,
    ...(input.selected && { needed: neededServices(root, input.selected) }),
    directory: input.directory,
    home: input.home,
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

function placesOf(
  objects: ReadonlyMap<string, Pick<DeclaredNetwork, 'name' | 'place'>>,
): ReadonlyMap<string, string> {
  return new Map([...objects.values()].map(({ name, place }) => [name, place]));
}

function unnamed(payloads: ReadonlyMap<string, DeclaredPayload>): ReadonlySet<string> {
  return new Set([...payloads.values()].filter(({ isNamed }) => !isNamed).map(({ name }) => name));
}

/** Configs used as artifacts are not versioned, because tasks look them up by name. */
function artifactConfigs(services: readonly ServiceSpec[]): ReadonlySet<string> {
  const artifacts = services.flatMap(({ task }) => containersOf(task).flatMap((one) => one.artifacts ?? []));
  return new Set(artifacts.flatMap(({ source }) => /^config:(.*)$/.exec(source)?.[1] ?? []));
}

function ownPayloads(payloads: ReadonlyMap<string, DeclaredPayload>): (SecretSpec & ConfigSpec)[] {
  return [...payloads.values()].flatMap((payload) => (payload.spec === undefined ? [] : [payload.spec]));
}

function externalNames(
  objects: ReadonlyMap<string, NamedObject & { readonly isUnneeded?: boolean }>,
): string[] {
  return [...objects.values()]
    .filter(({ external, isUnneeded }) => external && !isUnneeded)
    .map((object) => object.name);
}

/** The files as one mapping. */
export interface StackTree {
  readonly root: MappingNode;
  /** The stack's name; '' if it has none. */
  readonly stack: string;
  /** The caller's variables, and COMPOSE_PROJECT_NAME. */
  readonly environment: Lookup;
  /** The profiles of each service that was removed from `root`. */
  readonly disabled: ReadonlyMap<string, readonly string[]>;
  readonly passwords: readonly FilledPassword[];
}

/** Parses, interpolates and merges the files, including those that they reference, and applies the profiles. */
export function readTree(input: LoadStackInput, warnings: Warnings, errors: CollectedErrors): StackTree {
  const { readFile, directory, home, sources } = input;
  if (sources.length === 0)
    throw new SwarmdError('INVALID_ARGUMENT', 'no compose file was given; name one with -c');
  const files = sources.flatMap((source) => parseDocuments(source.file, source.text, errors));
  const stack = chooseName(input, files);
  const environment: Lookup = (name) =>
    input.environment(name) ?? (name === 'COMPOSE_PROJECT_NAME' && stack !== '' ? stack : undefined);
  const { formerEnvironment = input.environment, isProject = false } = input;
  const passwords: FilledPassword[] = [];
  const variables = { environment, formerEnvironment, isProject, passwords };
  const reader = { ...variables, readFile, directory, home, warnings, errors, includers: [] };
  const whole = mapping(dropUnset(resolveDocuments(files, reader)), '');
  const tree = {
    ...withProfiles(whole, activeProfiles(input.profiles, environment)),
    stack,
    environment,
    passwords,
  };
  if (input.traefikLabels !== true) return tree;
  return { ...tree, root: withTraefikRoutes(tree.root, contextOf(input, tree, warnings)) };
}

/** The last `name` that is not empty. It is read first, because the rest of the files may refer to it. */
function nameIn(files: readonly MappingNode[], environment: Lookup): string | undefined {
  const read = (node: YamlNode, path: string): string =>
    text(interpolateTree(node, { environment, formerEnvironment: environment }, [], path), path);
  return files.map((file) => optional(file, '', 'name', read) ?? '').findLast((name) => name !== '');
}

/** The name that {@link loadStack} would give the stack. Nothing else is interpolated or validated. */
export function readStackName(input: LoadStackInput): string {
  const files = readCollectingErrors((errors) =>
    input.sources.flatMap(({ file, text }) => parseDocuments(file, text, errors)),
  );
  const stack = chooseName(input, files);
  checkStackName(stack);
  return stack;
}

function chooseName(input: LoadStackInput, files: readonly MappingNode[]): string {
  return input.stack ?? nameIn(files, input.environment) ?? input.fallbackName ?? '';
}

/** `version` is obsolete in the Compose specification, which covers 2.x and 3.x. */
function checkVersion(root: MappingNode, warnings: Warnings): void {
  const node = get(root, 'version');
  if (node === undefined || (node.kind === 'scalar' && /^[23](\.[0-9]+)?$/.test(node.text))) return;
  warn(warnings, node.mark, 'version', 'ignored: there is no such Compose file version; remove the key');
}

/** Throws INVALID_ARGUMENT unless a stack can have this name. */
export function checkStackName(stack: string): void {
  if (STACK_NAME.test(stack)) return;
  if (stack === '') {
    const advice = 'pass it after the files (-c compose.yml NAME), or set `name:` in one of them';
    throw new SwarmdError('INVALID_ARGUMENT', `the stack has no name; ${advice}`);
  }
  throw new SwarmdError('INVALID_ARGUMENT', `invalid stack name "${stack}": ${STACK_NAME_RULE}`);
}

function readServices(
  root: MappingNode,
  context: LoadContext,
  declared: Declared,
  defaultNetworkName: string,
  hasDisabled: boolean,
): Pick<StackPlan, 'services' | 'binds'> & { readonly places: ReadonlyMap<string, string> } {
  const node = get(root, 'services');
  if (node === undefined) {
    throw composeError(root.mark, '`services` is missing or empty; a stack needs at least one service');
  }
  const read: ReadService[] = [];
  const binds: StackBind[] = [];
  for (const [name, entry] of mapping(node, 'services').entries) {
    if (name.startsWith('x-')) {
      warn(
        context.warnings,
        entry.mark,
        `services.${name}`,
        'not deployed: a name that starts with "x-" is an extension',
      );
      continue;
    }
    if (!/^[a-zA-Z0-9][a-zA-Z0-9_.-]*$/.test(name))
      throw composeError(
        entry.mark,
        `services.${name}: a service name may contain only letters, digits, "-", "_" and "."`,
      );
    if (isNull(entry.value))
      throw composeError(entry.mark, `services.${name} is empty; it needs at least an \`image\``);
    const service = withBuiltImage(name, mapping(entry.value, `services.${name}`), context.stack);
    const own: Required<LoadContext>['binds'] = [];
    const plain = readService(
      name,
      { ...service, mark: entry.mark },
      { ...context, binds: own },
      declared,
      defaultNetworkName,
    );
    const spec =
      context.isProject === true
        ? withProjectNetworking(
            withBridgeMark(plain, service),
            service,
            `services.${name}`,
            context,
            declared,
          )
        : plain;
    checkSpec(parseServiceSpec(spec), root, ['services', name], spec.task);
    read.push({ key: name, node: { ...service, mark: entry.mark }, spec });
    binds.push(...own.map((bind) => ({ service: spec.name, ...bind })));
  }
  readClassicPlacement(read, context);
  linkSharingServices(read, context);
  applyVolumePolicies(read, declared, root, { ...context, hasDisabled });
  const specs = withSelectedPorts(withDependencies(read, context), mapping(node, 'services'), context);
  const named = withAuthServices(
    withNamesAtOwners(withExtraNames(specs, mapping(node, 'services'), context)),
    context.stack,
  );
  const places = new Map(
    read.map(({ key, node, spec }) => [spec.name, placeOf(node.mark, `services.${key}`)]),
  );
  return { services: named.sort((a, b) => (a.name < b.name ? -1 : a.name > b.name ? 1 : 0)), binds, places };
}

/** A new label would run a deployed job again. */
function withBridgeMark(spec: ServiceSpec, service: MappingNode): ServiceSpec {
  const mode = get(service, 'network_mode');
  if (mode?.kind !== 'scalar' || !['bridge', 'default'].includes(mode.text)) return spec;
  return isJob(spec) || writtenData(spec.task).size === 0
    ? spec
    : { ...spec, labels: { ...spec.labels, [BRIDGE_LABEL]: 'true' } };
}
