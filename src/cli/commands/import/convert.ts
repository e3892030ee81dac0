/** Turns a swarm into stacks. Whatever is changed or omitted on the way gets a note. */
import { compareTexts } from '../../../base/order.ts';
import { networkFromDocker } from '../../../http/docker/convert/network.ts';
import { serviceSpecFromDocker } from '../../../http/docker/convert/service-spec.ts';
import { DockerError } from '../../../http/docker/errors.ts';
import type { ConfigId, NetworkId } from '../../../model/ids.ts';
import { STACK_LABEL } from '../../../model/objects.ts';
import type { ConfigSpec, Mount, NetworkSpec, ServiceSpec } from '../../../model/spec.ts';
import { isNamedVolume } from '../../../model/volumes/mounts.ts';
import { exportStack } from '../../../stacks/compose/export/export-stack.ts';
import { type ExportedStack, runningStack } from '../../../stacks/compose/export/running-stack.ts';
import { placeService } from './placement.ts';
import type { Swarm } from './read-swarm.ts';

export interface ImportedStack extends ExportedStack {
  /** The compose file. */
  readonly text: string;
  /** The names of its services in the swarm. */
  readonly formerNames: readonly string[];
}

export interface ImportedSwarm {
  readonly stacks: readonly ImportedStack[];
  readonly networks: readonly NetworkSpec[];
  readonly configs: readonly ConfigSpec[];
  readonly notes: Notes;
}

interface Notes {
  readonly omitted: string[];
  readonly changes: string[];
  readonly data: string[];
}

/** Docker's own allocation, which it shows among a network's options. */
const VXLAN_OPTION = 'com.docker.network.driver.overlay.vxlanid_list';

export function convertSwarm(swarm: Swarm): ImportedSwarm {
  const notes: Notes = { omitted: [], changes: [], data: [] };
  const services = convertServices(swarm, notes);
  const networks = convertNetworks(swarm, notes);
  const configs = swarm.configs.map(
    ({ ID, Spec: { Name = '', Labels = {}, Data = '', Templating } = {} }) => {
      const spec: ConfigSpec = {
        name: Name,
        labels: Labels,
        data: Data,
        ...(Templating?.Name === 'golang' && { templating: 'golang' }),
      };
      return { id: ID as ConfigId, spec };
    },
  );
  const stacks = [...Map.groupBy(services, ({ stack }) => stack)].map(([name, members]): ImportedStack => {
    const used = new Set<string>(
      members.flatMap(({ spec }) => spec.task.networks.map(({ target }) => target)),
    );
    const fallback = networkFromDocker({ Name: `${name}_default`, Labels: { [STACK_LABEL]: name } });
    const isKnown = swarm.networks.values().some(({ Name }) => Name === fallback.name);
    const stack = runningStack(name, {
      services: members.map(({ spec }) => ({ spec, pendingDelete: false })),
      networks: (isKnown ? networks : [...networks, fallback])
        .filter((spec) => used.has(spec.name))
        .map((spec) => ({ id: spec.name as NetworkId, spec })),
      configs,
    });
    const { text, warnings } = exportStack(stack);
    notes.changes.push(...warnings.map((warning) => `${name}.yml: ${warning}`));
    return { ...stack, text, formerNames: members.map(({ formerName }) => formerName) };
  });
  return { stacks, networks, configs: configs.map(({ spec }) => spec), notes };
}

/** The result of `convert`; nothing but a note if it needs what swarmd lacks. */
function ifSupported<T>(subject: string, notes: Notes, convert: () => T): T[] {
  try {
    return [convert()];
  } catch (error) {
    if (!(error instanceof DockerError)) throw error;
    notes.omitted.push(`${subject}: ${error.message}`);
    return [];
  }
}

interface Member {
  readonly stack: string;
  readonly formerName: string;
  readonly spec: ServiceSpec;
}

function convertServices(swarm: Swarm, notes: Notes): Member[] {
  const tasks = Map.groupBy(swarm.tasks, ({ ServiceID }) => ServiceID);
  const taken = new Set(swarm.services.map(({ Spec }) => Spec?.Labels?.[STACK_LABEL]?.toLowerCase()));
  return swarm.services
    .flatMap(({ ID, Spec = {} }) =>
      ifSupported(`service ${Spec.Name}`, notes, () =>
        placeService(serviceSpecFromDocker(Spec), tasks.get(ID) ?? [], swarm),
      ),
    )
    .sort((a, b) => compareTexts(a.spec.name, b.spec.name))
    .map(({ spec, changes, data }) => {
      const {
        name: formerName,
        labels: { [STACK_LABEL]: label = '' },
      } = spec;
      const isInStack = label !== '' && formerName.startsWith(`${label}_`);
      const stack = isInStack ? label : takeName(formerName.toLowerCase(), taken);
      const name = isInStack ? formerName : `${stack}_${formerName}`;
      if (!isInStack)
        notes.changes.push(
          `${formerName}: it was in no stack, and becomes ${name} in ${stack}.yml; its old name remains a DNS alias`,
        );
      notes.changes.push(...changes.map((note) => `${formerName}: ${note}`));
      notes.data.push(...data.map((note) => `${formerName}: ${note}`));
      return { stack, formerName, spec: asMember(spec, stack, name, swarm) };
    });
}

function takeName(wanted: string, taken: Set<string | undefined>): string {
  let name = wanted;
  for (let count = 2; taken.has(name); count++) name = `${wanted}-${count}`;
  taken.add(name);
  return name;
}

/** The service with the name, labels and aliases that a compose file gives it, and with its networks by name. */
function asMember(spec: ServiceSpec, stack: string, name: string, swarm: Swarm): ServiceSpec {
  const label = { [STACK_LABEL]: stack };
  const alias = name.slice(stack.length + 1);
  const { container } = spec.task;
  const networks = spec.task.networks.map((attachment) => {
    const target = (swarm.networks.get(attachment.target)?.Name ?? attachment.target) as NetworkId;
    const aliases = target === 'host' ? [] : [...attachment.aliases.filter((one) => one !== alias), alias];
    return { ...attachment, target, aliases };
  });
  if (networks.length === 0) networks.push({ target: `${stack}_default` as NetworkId, aliases: [alias] });
  const mounts = container.mounts.map((mount): Mount => {
    const { source, volume } = mount;
    return {
      ...mount,
      // The data must not follow a new name of the service.
      ...(source !== undefined && {
        source: source.replaceAll(/\{\{-?\s*\.Service\.Name\s*-?\}\}/g, () => spec.name),
      }),
      // An external volume cannot have a driver or options, without which it would be created locally.
      ...(isNamedVolume(mount) &&
        (volume?.driver ?? volume?.driverOptions) !== undefined && {
          volume: { ...volume, labels: { ...volume?.labels, ...label } },
        }),
    };
  });
  return {
    ...spec,
    name,
    labels: { ...spec.labels, ...label },
    task: {
      ...spec.task,
      networks,
      container: { ...container, mounts, labels: { ...container.labels, ...label } },
    },
  };
}

/** An overlay keeps its subnet only if the user chose it: one from Docker's pool could be taken in the new cluster. */
function convertNetworks(swarm: Swarm, notes: Notes): NetworkSpec[] {
  // Only tasks show a network as it was requested.
  const requested = new Map(
    swarm.tasks
      .flatMap(({ NetworksAttachments = [] }) => NetworksAttachments)
      .map(({ Network }) => [Network?.ID, Network?.Spec?.IPAMOptions?.Configs ?? []]),
  );
  return [...swarm.networks].flatMap(([id, network]) => {
    const { [VXLAN_OPTION]: _allocated, ...Options } = network.Options ?? {};
    const ranges = network.IPAM?.Config ?? [];
    const Config = ranges.filter(
      ({ Subnet }) => network.Driver !== 'overlay' || requested.get(id)?.some((one) => one.Subnet === Subnet),
    );
    if (!requested.has(id) && Config.length < ranges.length)
      notes.changes.push(
        `network ${network.Name}: it gets a new subnet instead of ${ranges.map(({ Subnet }) => Subnet).join(', ')}`,
      );
    // What comes from a config-only network is true of the node that answered, and of no other.
    const own = network.ConfigFrom?.Network
      ? { Options: {}, IPAM: {}, EnableIPv6: false }
      : { Options, IPAM: { ...network.IPAM, Config } };
    return ifSupported(`network ${network.Name}`, notes, () => networkFromDocker({ ...network, ...own }));
  });
}
