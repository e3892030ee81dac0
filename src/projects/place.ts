/** Fits a Compose project, which is written for one machine, to what the nodes hold. */
import { compact } from '../base/compact.ts';
import { escapeValue } from '../base/control-characters.ts';
import { failedPrecondition, SwarmdError, hasCode } from '../base/errors.ts';
import { reportedLevel, supports } from '../base/feature-level.ts';
import type { NodeView } from '../model/api.ts';
import { imagesOfServices, withExactImages, withExactMounts } from '../model/images/resolve.ts';
import { isNodeUp } from '../model/objects.ts';
import { type ConstraintNode, parseConstraint } from '../model/placement/constraint.ts';
import type { ServiceSpec } from '../model/spec.ts';
import { HOME_LABEL, pinsOf } from '../model/stack/project.ts';
import { isPlaceholder } from '../model/volumes/databases.ts';
import { homeAt, pathInside } from '../model/volumes/directories.ts';
import { toDefinition } from '../stacks/compose/definition.ts';
import type { StackPlan } from '../stacks/compose/load-stack.ts';
import { composeRunsText, inventoryQuery } from '../stacks/plan/project/data-checks.ts';
import { withNewDefaults } from '../stacks/plan/project/defaults.ts';
import { volumesAbove } from '../stacks/plan/project/directory-volumes.ts';
import { fitEarlierVersions } from '../compat/stacks/earlier-versions.ts';
import { outdatedServices, withoutBuilds, withoutImages } from '../stacks/plan/project/local-images.ts';
import { fitReachability } from '../stacks/plan/project/reachability.ts';
import { stayWithData } from '../stacks/plan/project/stay-with-data.ts';
import { withCopies } from './binds/copies.ts';
import { withDirectories } from './binds/directories.ts';
import { isVacant } from './binds/earlier-data.ts';
import { outdatedPathWarnings } from './binds/moved-notes.ts';
import { newVolumeLines } from './binds/new-volumes.ts';
import { pathKind } from './binds/path-kind.ts';
import { resolveBinds } from './binds/resolve.ts';
import { bindUses } from './binds/uses.ts';
import { dataOf, isVacantEverywhere } from './risk-facts.ts';
import { rivalServers } from './rival-servers.ts';
import { dataRisks, movedData } from './data-risks.ts';
import { registriesThrough } from './images.ts';
import { forgetDeleted, takeInventory, withoutStaleRecords } from './inventory.ts';
import { clusterLevel } from './level.ts';
import { partOf, type ProjectPlan } from './load.ts';
import { shareImages, withOrigins } from './local-images.ts';
import { mayCall } from './permitted.ts';
import type { ApiCaller, ProjectFiles, ProjectPorts } from './ports.ts';
import { listPushed } from './pushed.ts';
import { reportLines, warnOf } from './report.ts';
import type { RiskFacts } from './risk-facts.ts';

const NO_ROOM =
  "warning: other nodes get no copy of the project's read-only files, because the cluster has no room for more secrets; remove unused secrets and configs";

export interface PlacedPlan extends StackPlan {
  /** The services whose containers have a former image or former files. Their specs may not show that. */
  readonly outdated?: ReadonlySet<string>;
}

interface PlaceOptions extends Pick<RiskFacts, 'chosen' | 'renewed' | 'prunes'> {
  readonly dryRun: boolean;
  /** Changes nothing, but refuses what a deployment would. */
  readonly readOnly: boolean;
  /** The command is about to build the plan's images, so it does not matter what their names mean now. */
  readonly builds: boolean;
  readonly sparesDeployed: boolean;
}

/**
 * Keeps the plan's services with their data, and shares the images that no registry has. Throws, before it changes
 * the stack, if the data is missing, out of reach or in use. A dry run only warns of that. For a remote daemon, relative
 * binds become copies and volumes.
 */
export async function keepWithData(
  ports: ProjectPorts,
  loaded: ProjectPlan,
  { dryRun, readOnly, builds, chosen, renewed, prunes, sparesDeployed }: PlaceOptions,
): Promise<PlacedPlan> {
  const { api, files, registries = registriesThrough(api) } = ports;
  const isRemote = ports.onNode === undefined;
  // Only a preview describes the decisions that ask nothing of the user.
  const explains = dryRun || readOnly;
  const { name: stack, inactive } = loaded;
  const level = await clusterLevel(api);
  const { checkout, namingFile } = loaded;
  const checkoutMarks =
    supports(level, 'checkouts') && checkout && namingFile
      ? ports.checkoutMarks?.(checkout.directory, namingFile)
      : undefined;
  const marked = compact({ checkoutMarks });
  const [connected, nodes, deployed, tasks, networks, pushed, taken] = await Promise.all([
    files.native || !isRemote ? api.call('info', {}) : undefined,
    api.call('node.list', {}),
    api.call('service.list', { stack }),
    api.call('task.list', { service: null, node: null, stack }),
    api.call('network.list', { stack }),
    listPushed(api, imagesOfServices(loaded.services), stack),
    inventoryFor(api, { ...loaded, ...marked }, level, isRemote),
  ]);
  const specs = deployed.map(({ spec }) => spec);
  const here = connected?.nodeId ?? defaultNode(nodes, specs);
  const paths = {
    inventory: taken,
    nodes,
    local: isRemote ? undefined : here,
    kindOf: (path: string) => pathKind(files, path),
  };
  const resolved = await resolveBinds(api, loaded, {
    ...paths,
    files,
    deployed: specs,
    level,
    commit: ports.commit,
    explains,
  });
  const { plan: replaced, lines, roots, inventory: found } = resolved;
  const own = nodes.find(
    (node) => node.id === paths.local && supports(Math.min(level, reportedLevel(node)), 'projectDirectories'),
  );
  const copied = withCopies(replaced, {
    files,
    home: own && homeAt(own),
    deployed: specs,
    inactive,
  });
  const isFull =
    found.isShortOfRoom === true && copied.plan !== replaced && !(await hasRoomForFiles(api, copied.plan));
  const plan = isFull ? replaced : copied.plan;
  if (isFull || explains) reportLines(ports, isFull ? [NO_ROOM] : copied.lines);
  const refuse = (error: SwarmdError): never => {
    // A bind without a copy may be the cause.
    if (!isFull && !explains) reportLines(ports, copied.lines);
    throw error;
  };
  if (!isRemote) warnOf(ports, outdatedPathWarnings(files, plan.services));
  const { relativeBinds } = plan;
  const conflicts = nodes.flatMap((node) => (node.id === here ? bindConflicts(plan, node) : []));
  if (conflicts.length > 0) refuse(new SwarmdError('COMPOSE', conflicts.join('\n')));
  const built = plan.builds.map(({ image }) => image);
  const named = withoutImages(withoutBuilds(withoutStaleRecords(found), pushed, stack), builds ? built : []);
  // A worker's image must not pass for the user's own.
  const trusted = connected?.nodeId ?? defaultNode(nodes.filter(isManager), specs);
  const known = { inventory: named, here: trusted, nodes, deployed, tasks, pushed };
  const isInRegistry = (image: string): Promise<boolean> => registries.has(image);
  const held = await withOrigins(known, isInRegistry);
  const sharing = { isDryRun: dryRun, readOnly, isInRegistry };
  const shared = await shareImages(ports, plan.services, { ...known, inventory: held }, sharing);
  const inventory = withoutImages(held, [...built, ...shared.names, ...pushed.flatMap(({ names }) => names)]);
  const bound = new Set(relativeBinds.map(({ service }) => service));
  const facts = { nodes, inventory, deployed, tasks, here, bound, inactive: inactive?.services ?? [] };
  const { services, errors, warnings, notes } = stayWithData(stack, plan.services, facts);
  const hasAnswered = found.nodes.some(({ nodeId, isCurrent }) => nodeId === here && isCurrent);
  if (!dryRun && !hasAnswered && (await mayCall(api, 'engine.read')) && (await ports.isRunByCompose?.(stack)))
    throw failedPrecondition(composeRunsText(stack, 'this node'));
  const data = {
    stack,
    services: supports(level, 'projectDirectories')
      ? withDirectories({ ...plan, services }, paths)
      : services,
    inactive: facts.inactive,
    deployed: specs,
    ids: new Map(deployed.map(({ id, spec }) => [spec.name, id])),
    chosen: chosen.filter((name) => !sparesDeployed || specs.every((one) => one.name !== name)),
    renewed,
    prunes,
    built: builds ? built : [],
    inventory: found,
    isVacant: (path: string) => (isRemote ? isVacantEverywhere(found, path) : isVacant(files, path)),
    kindOf(path: string) {
      if (checkout && pathInside(path, checkout.directory) !== null) return 'other';
      if (isRemote) return undefined;
      return files.native?.tracked?.(path).some((name) => !isPlaceholder(name))
        ? 'other'
        : paths.kindOf(path);
    },
  };
  const risks = dataRisks(data);
  const rivals = await rivalServers(data, {
    nodes,
    services: async () =>
      (await api.call('service.list', { stack: null })).flatMap((one) => (one.pendingDelete ? [] : one.spec)),
    inventory: (other, server) => takeInventory(api, inventoryQuery(other, [server]), level),
  });
  const refusals = [...errors, ...risks.errors, ...rivals];
  if (!dryRun && refusals.length > 0) refuse(failedPrecondition(refusals.map(escapeValue).join('\n')));
  warnOf(ports, [...refusals.map((text) => `would be refused: ${text}`), ...warnings, ...risks.warnings]);
  reportLines(ports, [...lines, ...newVolumeLines(roots, services, found, explains)]);
  if (explains) for (const note of [...bindNotes(plan), ...notes]) ports.report('note', note);
  await forgetDeleted(ports, found, dryRun, readOnly);
  const all = plan.external.networks.length > 0 ? await api.call('network.list', { stack: null }) : networks;
  const reachable = fitReachability({ ...plan, services }, facts, all);
  const fitted = fitEarlierVersions({ ...plan, services: reachable.services }, { ...facts, networks, level });
  warnOf(ports, [...reachable.warnings, ...fitted.warnings]);
  const exact = withNewDefaults(fitted.plan.services, { ...facts, inventory: held }, level).map((spec) => {
    const images = shared.byService.get(spec.name) ?? [];
    return withExactImages(withExactMounts(spec, images), images);
  });
  const described = supports(level, 'projectDirectories')
    ? withDirectories({ ...plan, services: exact }, paths)
    : exact;
  // An empty directory would be in the way of the data's return.
  const moved = movedData(data);
  const binds = fitted.plan.binds.filter(({ source }) =>
    moved.every(({ path }) => pathInside(path, source) === null),
  );
  return { ...fitted.plan, ...marked, binds, services: described, outdated: outdatedServices(known) };
}

function bindNotes({ relativeBinds }: StackPlan): string[] {
  return Array.from(
    Map.groupBy(relativeBinds, ({ service }) => service),
    ([service, binds]) => {
      const sources = [...new Set(binds.map(({ source }) => source))].join(', ');
      return `${service} mounts ${sources}, so it stays on this node`;
    },
  );
}

const isManager = ({ managerStatus }: NodeView): boolean => managerStatus !== undefined;

/**
 * The default node of a deployment from git or the dashboard: a node that the project uses already, or else
 * the oldest manager that is up. It does not depend on which manager leads.
 */
function defaultNode(nodes: readonly NodeView[], deployed: readonly ServiceSpec[]): string {
  const known = new Set<string>(nodes.map(({ id }) => id));
  const used = [...deployed.flatMap(pinsOf), ...deployed.flatMap(({ labels }) => labels[HOME_LABEL] ?? [])];
  const managers = nodes.filter(isManager).toSorted((a, b) => a.meta.createdAt - b.meta.createdAt);
  return used.find((id) => known.has(id)) ?? (managers.find(isNodeUp) ?? managers[0])?.id ?? '';
}

/** Only the managers know which of the secrets and configs they have already. */
async function hasRoomForFiles(api: ApiCaller, plan: StackPlan): Promise<boolean> {
  const external = { networks: [], secrets: [], configs: [] };
  const definition = toDefinition({ ...partOf(plan, []), networks: [], external });
  try {
    await api.call('stack.plan', { stack: plan.name, definition, revision: null, prune: false });
    return true;
  } catch (error) {
    if (hasCode(error, 'FAILED_PRECONDITION')) return false;
    throw error;
  }
}

function inventoryFor(
  api: ApiCaller,
  loaded: StackPlan,
  level: number,
  asksForPaths = false,
): ReturnType<typeof takeInventory> {
  const { name: stack } = loaded;
  const query = inventoryQuery(stack, loaded.services);
  // A node that does not answer is only searched for the volumes that the query names.
  const ofBinds = bindUses(loaded).flatMap(({ path }) => volumesAbove(stack, path));
  const volumes = [...new Set([...query.volumes, ...ofBinds])];
  const paths = [...new Set(dataOf(loaded.services))].filter((one) => one.startsWith('/'));
  const hostPaths = asksForPaths && paths.length > 0 && supports(level, 'formerUses') ? paths : undefined;
  const optional = compact({ checkout: loaded.checkoutMarks, hostPaths });
  return takeInventory(api, { ...query, volumes, ...optional }, level);
}

/** The plan with the files that an `up` from a laptop would send. */
export async function withSentFiles(
  api: ApiCaller,
  files: ProjectFiles,
  loaded: StackPlan,
): Promise<StackPlan> {
  const level = await clusterLevel(api);
  const { plan } = await resolveBinds(api, loaded, {
    deployed: (await api.call('service.list', { stack: loaded.name })).map(({ spec }) => spec),
    inventory: await inventoryFor(api, loaded, level),
    nodes: await api.call('node.list', {}),
    local: undefined,
    kindOf: (path) => pathKind(files, path),
    files,
    level,
  });
  return plan;
}

/** An error for each service whose relative binds are on `node`, while one of its constraints excludes that node. */
function bindConflicts({ services, relativeBinds }: StackPlan, node: ConstraintNode): string[] {
  const binds = Map.groupBy(relativeBinds, ({ service }) => service);
  return services.flatMap(({ name, task }) => {
    const [bind] = binds.get(name) ?? [];
    if (bind === undefined) return [];
    const unmet = task.placement.constraints.find((text) => {
      const constraint = parseConstraint(text);
      return constraint.ok && !constraint.value.holds(node);
    });
    if (unmet === undefined) return [];
    return `${bind.origin}: ${bind.source} is on this node (${node.description.hostname}), which the constraint ${unmet} excludes. Use a config, a named volume or an absolute path on the nodes, or change the constraint`;
  });
}
