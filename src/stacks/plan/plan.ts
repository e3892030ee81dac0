/** Plans a whole deployment: which objects to create, update, keep and remove. */
import { ok, type Result, refuse } from '../../base/result.ts';
import { keepRetries } from '../../compat/stacks/earlier-retries.ts';
import type { Service } from '../../model/objects.ts';
import type { ConfigSpec, NetworkSpec, SecretSpec, ServiceSpec } from '../../model/spec.ts';
import type { StackDefinition } from '../../model/stack/definition.ts';
import { isReplacedTraefik } from '../../model/stack/traefik-labels.ts';
import { isJob } from '../../model/workload/service-mode.ts';
import { traitsOf } from '../../model/workload/traits.ts';
import { keepAutoUpdates } from './auto-updates.ts';
import {
  type ExistingObjects,
  planPrerequisites,
  planServices,
  type ServiceChange,
  servicesToPrune,
} from './diff.ts';
import { chooseVersions, type StackFile, unusedFiles } from './file-versions.ts';
import { formerPayloadsIn, keepFormerPayloads, keepFormerValues } from '../../compat/stacks/former-values.ts';
import { lostLabelRoutes, strandedServices } from './label-routes.ts';
import type { IdsByName } from './resolve.ts';
import { replaceBridges } from './project/bridges.ts';
import { isSentTo } from '../../model/stack/sent-files.ts';
import { keepUnreadPolicies } from '../../compat/stacks/volume-policies.ts';
import { keepVolumeGenerations } from './project/volume-generations.ts';
import { heirOf } from './renames.ts';
import { withDeployedOwners } from './sent-owners.ts';

export interface PlanOptions {
  /** The services whose stated replica count replaces what autoscaling has chosen. */
  readonly rescaled?: ReadonlySet<string> | undefined;
  /** Changes a service once its secrets and configs have their versions, so it may name other versions. */
  readonly amend?: ((spec: ServiceSpec) => ServiceSpec) | undefined;
  readonly prune: boolean;
  /** The definition is an earlier revision: it is restored exactly, even if a service must be replaced for that. */
  readonly isRevision: boolean;
  /** An id for an object to create. */
  newId(): string;
}

/** A network, secret or config to create. */
export interface NewObject<Spec> {
  readonly id: string;
  readonly spec: Spec;
}

export interface DeploymentPlan {
  /** The definition, with each secret and config named after its version. */
  readonly definition: StackDefinition;
  readonly networks: readonly NewObject<NetworkSpec>[];
  readonly secrets: readonly NewObject<SecretSpec>[];
  readonly configs: readonly NewObject<ConfigSpec>[];
  /** The ids of the existing and the new objects. */
  readonly ids: IdsByName;
  readonly services: readonly ServiceChange[];
  readonly removed: readonly Service[];
  /** Those of `removed` that are created again, because they get or lose a schedule. */
  readonly converted: readonly Service[];
  /** The other versions of each secret and config, newest first, by `KIND/NAME`. */
  readonly otherVersions: ReadonlyMap<string, readonly StackFile[]>;
  /** The versions to prune unless a task still has them. */
  readonly superseded: readonly StackFile[];
  readonly warnings: readonly string[];
}

/** `existing` must have the payloads of secrets and configs. Fails with the reasons why it cannot be deployed. */
export function planDeployment(
  requested: StackDefinition,
  existing: ExistingObjects,
  { prune, isRevision, newId, rescaled, amend = (spec) => spec }: PlanOptions,
): Result<DeploymentPlan, readonly string[]> {
  const guarded = keepUnreadPolicies(requested, isRevision ? [] : existing.services);
  if (guarded.problems.length > 0) return refuse(guarded.problems);
  const lost = isRevision ? [] : lostLabelRoutes(requested, existing.services);
  if (lost.length > 0) return refuse(lost);
  const withData = keepVolumeGenerations(guarded.definition, isRevision ? [] : existing.services);
  const spanning = replaceBridges(withData, existing);
  const former = keepFormerValues(spanning.definition, existing.services);
  const payloads = formerPayloadsIn(requested, existing).filter(
    ({ object, data }) => object.spec.data === data,
  );
  const whole = keepFormerPayloads(former.definition, payloads);
  const {
    definition: versioned,
    others,
    problems,
  } = chooseVersions(
    isRevision ? whole.definition : withDeployedOwners(whole.definition, existing),
    existing,
    {
      hasPayload: (_kind, { spec }, { data }) => spec.data === data,
      isRevision,
    },
  );
  const stated = keepRetries(versioned.services, isRevision ? [] : existing.services);
  const definition = { ...versioned, services: stated.map(amend) };
  const needed = planPrerequisites(definition, existing);
  if (needed.problems.length + problems.length > 0) return refuse([...needed.problems, ...problems]);
  const withIds = <Spec>(specs: readonly Spec[]): NewObject<Spec>[] =>
    specs.map((spec) => ({ id: newId(), spec }));
  const created = {
    networks: withIds(needed.networks),
    secrets: withIds(needed.secrets),
    configs: withIds(needed.configs),
  };
  const idsOf = <Id extends string>(kinds: keyof typeof created): Map<string, Id> =>
    new Map([...existing[kinds], ...created[kinds]].map(({ id, spec }) => [spec.name, id as Id]));
  const ids: IdsByName = {
    networks: idsOf('networks'),
    secrets: idsOf('secrets'),
    configs: idsOf('configs'),
  };
  const orphans = isRevision ? [] : servicesToPrune(definition, existing.services);
  const heirs = heirsOf(prune ? [] : orphans, definition, existing.services);
  const converted = isRevision ? [] : servicesToConvert(definition, existing.services);
  const removed = isRevision
    ? servicesToReplace(definition, existing.services)
    : [
        ...orphans.filter(
          (one) => prune || heirs.has(one) || isReplacedTraefik(one.spec, definition.services),
        ),
        ...converted,
      ];
  const leaving = new Set(removed);
  const staying = existing.services.filter((one) => !leaving.has(one));
  const stranded = isRevision ? [] : strandedServices(definition, staying, removed);
  if (stranded.length > 0) return refuse(stranded);
  const services = planServices(definition, staying, ids, rescaled);
  if (services.problems.length > 0) return refuse(services.problems);
  const kept = isRevision ? { changes: services.changes, warnings: [] } : keepAutoUpdates(services.changes);
  // Only along with new files: a removal alone would make a revision of an unchanged project.
  const sent = needed.secrets.some((spec) => isSentTo(definition.name, spec))
    ? formerSentFiles(definition, existing)
    : [];
  const outdated = new Map(
    [...(prune ? [...others.values()].flat() : []), ...sent].map((one) => [one.object.id, one]),
  );
  return ok({
    definition,
    ...created,
    ids,
    services: kept.changes,
    removed,
    converted,
    otherVersions: others,
    superseded: unusedFiles([...outdated.values()], existing.services, []),
    warnings: [
      ...spanning.warnings,
      ...former.warnings,
      ...whole.warnings,
      ...needed.notes,
      ...kept.warnings,
      ...converted.map(conversionText),
      ...Array.from(
        heirs,
        ([{ spec }, heir]) =>
          `${spec.name} is removed: it has left the file, and ${heir} takes over its data`,
      ),
    ],
  });
}

/** The names of the services that take over the data of orphans. */
function heirsOf(
  orphans: readonly Service[],
  { services }: StackDefinition,
  existing: readonly Service[],
): Map<Service, string> {
  const deployed = existing.flatMap(({ spec, pendingDelete }) => (pendingDelete ? [] : spec));
  return new Map(
    orphans.flatMap((orphan) => {
      const heir = heirOf(orphan.spec, services, deployed);
      return heir === undefined ? [] : [[orphan, heir.name]];
    }),
  );
}

/** The sent files that the definition no longer has, under any name. */
function formerSentFiles(
  { name, secrets, external }: StackDefinition,
  existing: ExistingObjects,
): StackFile[] {
  const declared = new Set([...secrets.map((spec) => spec.name), ...external.secrets]);
  return existing.secrets
    .filter(({ spec }) => isSentTo(name, spec) && !declared.has(spec.name))
    .map((object) => ({ kind: 'secret', object }));
}

/** The stack's services that a revision does not have, or has in another mode: a mode cannot be updated. */
function servicesToReplace(definition: StackDefinition, existing: readonly Service[]): Service[] {
  const modes = new Map(definition.services.map(({ name, mode }) => [name, mode.kind]));
  const all = servicesToPrune({ ...definition, services: [] }, existing);
  return all.filter(({ spec }) => modes.get(spec.name) !== spec.mode.kind);
}

/** The services that a schedule turns into jobs, or that stop being jobs without it. */
function servicesToConvert(definition: StackDefinition, existing: readonly Service[]): Service[] {
  const stated = new Map(definition.services.map((spec) => [spec.name, spec]));
  return servicesToReplace(definition, existing).filter(({ spec: before }) => {
    const spec = stated.get(before.name);
    if (spec === undefined || !traitsOf(spec).changesModeWithSchedule) return false;
    return isJob(spec) !== isJob(before) && (spec.schedule ?? before.schedule) !== undefined;
  });
}

function conversionText({ spec: { name, schedule } }: Service): string {
  return schedule === undefined
    ? `${name} is removed and created again, to run on its schedule`
    : `${name} is removed and created again without its schedule, so it starts now`;
}
