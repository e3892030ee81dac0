/** The files of an import: the stacks, the configs outside them, and the checklist of what a person must do. */
import { escapeValue } from '../../../base/control-characters.ts';
import { shellWord } from '../../../base/shell-word.ts';
import { registryOf } from '../../../model/image-reference.ts';
import { predefinedNetwork } from '../../../model/network/predefined-networks.ts';
import { STACK_LABEL } from '../../../model/objects.ts';
import type { ConfigSpec, NetworkSpec } from '../../../model/spec.ts';
import type { ImportedStack, ImportedSwarm } from './convert.ts';
import type { Swarm } from './read-swarm.ts';

export const CHECKLIST = 'CHECKLIST.txt';

type Step = readonly [instruction: string, items: readonly string[]];

/** Contents by file name. */
export function importFiles(swarm: Swarm, imported: ImportedSwarm): Map<string, string | Buffer> {
  const { stacks } = imported;
  const configs = imported.configs.filter(({ name }) => isExternal(stacks, 'configs', name));
  const checklist = steps(swarm, imported, configs)
    .filter(([, items]) => items.length > 0)
    .map(
      ([instruction, items], index) =>
        `${index + 1}. ${instruction}\n\n${items.map((item) => `     ${escapeValue(item)}\n`).join('')}`,
    );
  return new Map<string, string | Buffer>([
    ...stacks.map(({ name, text }) => [fileName(name, 'yml'), text] as const),
    ...configs.map(({ name, data }) => [fileName(name, 'config'), Buffer.from(data, 'base64')] as const),
    [CHECKLIST, checklist.join('\n')],
  ]);
}

function fileName(name: string, extension: string): string {
  return `${encodeURIComponent(name)}.${extension}`;
}

function steps(
  swarm: Swarm,
  { stacks, networks, notes }: ImportedSwarm,
  configs: readonly ConfigSpec[],
): Step[] {
  const containers = stacks.flatMap(({ services }) => services.map(({ task }) => task.container));
  const usedSecrets = new Set(containers.flatMap(({ secrets }) => secrets.map(({ name }) => name)));
  const secrets = swarm.secrets.flatMap(({ Spec }) =>
    Spec !== undefined && usedSecrets.has(Spec.Name ?? '') ? [Spec] : [],
  );
  const creations = [
    ...networks
      .filter(({ name }) => predefinedNetwork(name) === null && isExternal(stacks, 'networks', name))
      .map(networkCommand),
    ...configs.map(({ name, labels, templating }) => payloadCommand('config', name, labels, templating)),
    ...secrets.map(({ Name = '', Labels, Templating }) =>
      payloadCommand('secret', Name, Labels, Templating?.Name),
    ),
  ];
  return [
    ['Replace what could NOT be imported.', notes.omitted],
    [
      'Review what differs from the swarm. Check each file with "swarmd stack config -c FILE".',
      [...notes.changes, ...sharedHostnames(swarm)],
    ],
    [
      'Save the value of each secret in this directory. Docker shows it only inside a running container:\n   docker exec CONTAINER cat /run/secrets/TARGET',
      secrets.map(({ Name = '' }) => fileName(Name, 'secret')),
    ],
    [
      'Back up the data. Nothing is copied: reuse these machines, or copy it once the old service has stopped.\n   Move older copies away, so that no task starts on one.',
      notes.data,
    ],
    [
      'Stop the old services BEFORE you deploy, and wait until "docker ps" shows them on no node: two writers can corrupt a volume.\n   Named volumes stay. Anonymous ones are DELETED, also those of an image\'s VOLUME, which this list cannot see.',
      stacks.map(({ formerNames }) => command('docker service rm', ...formerNames)),
    ],
    [
      'Create the swarmd cluster, with the same host names. Add all nodes before you deploy.\n   On a machine that you reuse, run "docker swarm leave" first, which ends the Swarm tasks that are left there.',
      swarm.nodes.map(({ ID, Description, Spec }) => `${Description?.Hostname ?? ID} (${Spec?.Role})`),
    ],
    ['Set the labels and availability of the nodes.', swarm.nodes.flatMap(nodeCommand)],
    ['Create what the files refer to as external.', creations],
    [
      'Log in where images are private. Docker does not return the credentials of its services.',
      [...new Set(containers.map(({ image }) => registryOf(image)))].map((registry) =>
        command('docker login', registry),
      ),
    ],
    ['Deploy.', deployCommands(stacks)],
  ];
}

type Kind = 'networks' | 'configs';

function uses({ services }: ImportedStack, kind: Kind, name: string): boolean {
  return services.some(({ task }) =>
    kind === 'networks'
      ? task.networks.some(({ target }) => target === name)
      : task.container.configs.some((use) => use.name === name),
  );
}

/** Whether a file needs the object, and none declares it. */
function isExternal(stacks: readonly ImportedStack[], kind: Kind, name: string): boolean {
  return (
    stacks.some((stack) => uses(stack, kind, name)) &&
    !stacks.some((stack) => stack[kind].some((own) => own.name === name))
  );
}

/** A stack follows those whose networks or configs it uses. */
function deployCommands(stacks: readonly ImportedStack[]): string[] {
  const seen = new Set<ImportedStack>();
  const visit = (stack: ImportedStack): string[] => {
    if (seen.has(stack)) return [];
    seen.add(stack);
    const providers = stacks.filter((other) =>
      (['networks', 'configs'] as const).some((kind) =>
        other[kind].some(({ name }) => uses(stack, kind, name)),
      ),
    );
    return [
      ...providers.flatMap(visit),
      command('swarmd stack deploy --with-registry-auth -c', fileName(stack.name, 'yml'), stack.name),
    ];
  };
  return stacks.flatMap(visit);
}

function sharedHostnames({ nodes }: Swarm): string[] {
  return [...Map.groupBy(nodes, ({ Description }) => Description?.Hostname)]
    .filter(([hostname, group]) => hostname !== undefined && group.length > 1)
    .map(
      ([hostname]) =>
        `several nodes are named ${hostname}: rename them, and correct the constraints on that name`,
    );
}

function nodeCommand({
  ID = '',
  Description,
  Spec: { Labels, Availability } = {},
}: Swarm['nodes'][number]): string[] {
  const flags = [
    ...pairs('--label-add', Labels),
    ...option('--availability', Availability === 'active' ? undefined : Availability),
  ];
  return flags.length === 0 ? [] : [command('swarmd node update', ...flags, Description?.Hostname ?? ID)];
}

function networkCommand(spec: NetworkSpec): string {
  return command(
    'swarmd network create',
    ...option('--driver', spec.driver),
    ...(['attachable', 'internal', 'ipv6'] as const).filter((flag) => spec[flag]).map((flag) => `--${flag}`),
    ...option('--subnet', spec.subnet),
    ...option('--subnet', spec.subnet6),
    ...option('--gateway', spec.gateway),
    ...option('--config-from', spec.configFrom),
    ...option('--ip-range', spec.ipRange),
    ...pairs('--opt', { ...spec.driverOptions, ...(spec.encrypted === true && { encrypted: 'true' }) }),
    ...pairs('--label', spec.labels),
    spec.name,
  );
}

function payloadCommand(
  kind: 'secret' | 'config',
  name: string,
  labels?: ConfigSpec['labels'],
  templating?: string,
): string {
  return command(
    `swarmd ${kind} create`,
    ...pairs('--label', labels),
    ...option('--template-driver', templating),
    name,
    fileName(name, kind),
  );
}

function command(start: string, ...words: readonly string[]): string {
  return [start, ...words.map(shellWord)].join(' ');
}

function option(flag: string, value = ''): string[] {
  return value === '' ? [] : [flag, value];
}

/** Omits the stack's label, with which `stack rm` would delete an object that no file can create again. */
function pairs(flag: string, values: Readonly<Record<string, string>> = {}): string[] {
  return Object.entries(values).flatMap(([key, value]) =>
    key === STACK_LABEL ? [] : [flag, `${key}=${value}`],
  );
}
