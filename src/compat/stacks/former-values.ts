/**
 * Keeps the values that a deployed service got from an earlier release's reading of the same files, such as a password
 * with its quotes (ADR 49). Nothing is stored: a value is kept for as long as the service has it.
 *
 * Invariant: a warning never contains a value.
 */
import { mapContainers, podContainers } from '../../model/pod.ts';
import type { ContainerSpec, SecretSpec, ServiceSpec } from '../../model/spec.ts';
import type { FormerPayload, FormerValue, StackDefinition } from '../../model/stack/definition.ts';
import { type FileKind, type FileObject, FileVersions } from '../../stacks/plan/file-versions.ts';

export interface KeptValues {
  readonly definition: StackDefinition;
  readonly warnings: readonly string[];
}

/** Replaces each value of the definition whose former reading is what the existing service has. */
export function keepFormerValues(
  { formerValues = [], ...definition }: StackDefinition,
  existing: readonly { readonly spec: ServiceSpec }[],
): KeptValues {
  const warnings: string[] = [];
  if (formerValues.length === 0) return { definition, warnings };
  const deployed = new Map(existing.map(({ spec }) => [spec.name, spec]));
  const kept = Map.groupBy(
    formerValues.filter((former) => isDeployed(former, deployed.get(former.service))),
    ({ service }) => service,
  );
  const services = definition.services.map((spec) => {
    const own = kept.get(spec.name);
    if (own === undefined) return spec;
    warnings.push(...own.map(warningOf));
    const task = mapContainers(spec.task, (container, name) =>
      own.filter((former) => (former.container ?? '') === name).reduce(withValue, container),
    );
    return { ...spec, task };
  });
  return { definition: { ...definition, services }, warnings };
}

/** Each former payload with the newest version of its secret or config, for the caller to compare. */
export function formerPayloadsIn(
  definition: StackDefinition,
  existing: Readonly<Record<`${FileKind}s`, readonly FileObject[]>>,
): (FormerPayload & { readonly object: FileObject })[] {
  const indexes = new Map<FileKind, FileVersions>();
  return (definition.formerPayloads ?? []).flatMap((former) => {
    const { kind, name } = former;
    const index = indexes.getOrInsertComputed(
      kind,
      () => new FileVersions(definition, kind, existing[`${kind}s`]),
    );
    const object = index.of(name)[0] ?? index.named(name);
    return object === undefined ? [] : [{ ...former, object }];
  });
}

/** Gives the secrets and configs the `kept` payloads: those of {@link formerPayloadsIn} that their objects have. */
export function keepFormerPayloads(definition: StackDefinition, kept: readonly FormerPayload[]): KeptValues {
  const payloads = new Map(kept.map(({ kind, name, data }) => [`${kind}/${name}`, data]));
  const specs = (kind: FileKind): SecretSpec[] =>
    definition[`${kind}s`].map((spec) => ({
      ...spec,
      data: payloads.get(`${kind}/${spec.name}`) ?? spec.data,
    }));
  return {
    definition: { ...definition, secrets: specs('secret'), configs: specs('config'), formerPayloads: [] },
    warnings: kept.map(({ kind, name, origin }) =>
      keptWarning(origin, `${kind} ${name}`, 'content', PLAINLY),
    ),
  };
}

const PLAINLY = 'write it without quotes, comments or "$"';

/** The warning about a value that `owner` keeps. `advice` is how to write it so that both readings agree. */
export function keptWarning(origin: string, owner: string, what: string, advice: string): string {
  return `${origin}: ${owner} keeps its deployed ${what}, which swarmd 0.1.0 read differently than Compose does; to take the new reading, ${advice}`;
}

function isDeployed(
  { container: name, field = 'env', variable, value }: FormerValue,
  spec?: ServiceSpec,
): boolean {
  if (spec === undefined) return false;
  const container =
    name === undefined
      ? spec.task.container
      : podContainers(spec.task).find((one) => one.name === name)?.container;
  if (container === undefined) return false;
  switch (field) {
    case 'env':
      return container.env.includes(`${variable}=${value}`);
    case 'labels':
      return container.labels[variable] === value;
    case 'command':
    case 'args':
      return JSON.stringify(container[field]) === value;
    case 'mounts':
      return container.mounts.some(({ source, target }) => target === variable && source === value);
  }
}

function withValue(container: ContainerSpec, { field = 'env', variable, value }: FormerValue): ContainerSpec {
  switch (field) {
    case 'env': {
      const others = container.env.filter((line) => line !== variable && !line.startsWith(`${variable}=`));
      return { ...container, env: [...others, `${variable}=${value}`].sort() };
    }
    case 'labels':
      return { ...container, labels: { ...container.labels, [variable]: value } };
    case 'command':
    case 'args':
      // The text equals the JSON of the deployed words, so it is a list of strings.
      return { ...container, [field]: JSON.parse(value) as string[] };
    case 'mounts': {
      const mounts = container.mounts.map((one) =>
        one.target === variable ? { ...one, source: value } : one,
      );
      return { ...container, mounts };
    }
  }
}

function warningOf({ service, container, field = 'env', variable, origin }: FormerValue): string {
  const texts = {
    env: [`value of ${variable}`, `${PLAINLY}, or under \`environment\``],
    labels: [`label ${variable}`, `${PLAINLY}, or under \`labels\``],
    command: [variable, 'write it as a list of quoted strings'],
    args: [variable, 'write it as a list of quoted strings'],
    mounts: [`volume at ${variable}`, 'write its name or absolute path without variables'],
  } as const;
  const [what, advice] = texts[field];
  const owner = container === undefined ? service : `${service} (${container})`;
  return keptWarning(origin, owner, what, advice);
}
