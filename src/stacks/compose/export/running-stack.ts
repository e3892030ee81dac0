/** Selects what an export needs from the objects of a cluster. */
import { type Config, type Network, type Service, STACK_LABEL } from '../../../model/objects.ts';
import { containersOf, mapContainers } from '../../../model/pod.ts';
import type { ConfigSpec, ContainerSpec, NetworkSpec, ServiceSpec, TaskSpec } from '../../../model/spec.ts';
import type { NetworkId } from '../../../model/ids.ts';
import { homeOfFiles, withoutCopies } from '../../../model/stack/file-copies.ts';
import { PIN } from '../../../model/stack/project.ts';

/** A stack whose services refer to other objects by name. The networks and configs are its own, not external ones. */
export interface ExportedStack {
  readonly name: string;
  readonly services: readonly ServiceSpec[];
  readonly networks: readonly NetworkSpec[];
  readonly configs: readonly ConfigSpec[];
  /** The secrets whose content the file is to hold. The others are external. */
  readonly inlineSecrets?: readonly ConfigSpec[];
}

export interface ClusterObjects {
  readonly services: readonly Pick<Service, 'spec' | 'pendingDelete'>[];
  /** All networks, because services refer to external ones by id too. */
  readonly networks: readonly Pick<Network, 'id' | 'spec'>[];
  /** Those of the stack need their data. */
  readonly configs: readonly Pick<Config, 'id' | 'spec'>[];
}

/** A compose file cannot state the copies of binds, so it keeps the service with the originals. */
function pinnedToFiles(spec: TaskSpec): TaskSpec {
  const [home, plain] = [homeOfFiles(spec), withoutCopies(spec)];
  if (home === undefined) return plain;
  const constraints = [...new Set([...plain.placement.constraints, PIN + home.nodeId])];
  return { ...plain, placement: { ...plain.placement, constraints } };
}

/** The stack as it runs. Versions of configs that no service uses are omitted. */
export function runningStack(name: string, objects: ClusterObjects): ExportedStack {
  const isOwn = ({ labels }: Pick<ServiceSpec, 'labels'>): boolean => labels[STACK_LABEL] === name;
  const names = new Map<string, string>(
    [...objects.networks, ...objects.configs].map(({ id, spec }) => [id, spec.name]),
  );
  const withNames = (container: ContainerSpec): ContainerSpec => {
    const id = container.privileges?.credentialSpec?.config;
    if (id === undefined) return container;
    return {
      ...container,
      privileges: { ...container.privileges, credentialSpec: { config: names.get(id) ?? id } },
    };
  };
  const services = objects.services
    .filter(({ spec, pendingDelete }) => isOwn(spec) && !pendingDelete)
    .map(({ spec }) => {
      const networks = spec.task.networks.map((one) => ({
        ...one,
        target: (names.get(one.target) ?? one.target) as NetworkId,
      }));
      return { ...spec, task: { ...mapContainers(pinnedToFiles(spec.task), withNames), networks } };
    });
  const used = new Set(
    services
      .flatMap(({ task }) => containersOf(task))
      .flatMap(({ configs, privileges }) => [
        ...configs.map((use) => use.name),
        privileges?.credentialSpec?.config,
      ]),
  );
  for (const { maintenance } of services.flatMap(({ routes = [] }) => routes))
    used.add(maintenance?.page?.name);
  return {
    name,
    services,
    networks: objects.networks.map(({ spec }) => spec).filter(isOwn),
    configs: objects.configs.map(({ spec }) => spec).filter((spec) => isOwn(spec) && used.has(spec.name)),
  };
}
