/**
 * Gives a container with several addresses an /etc/hosts in which its host name leads to its own one (ADR 111).
 * A pod of Kubernetes gets one too, with the first line by which programs recognize a pod's file.
 *
 * The engine's file lists the addresses in any order, with the one on the ingress network. This one is mounted over it,
 * and is filled between the container's creation and its start, when its id is known. Containers that join its network
 * namespace get it from the engine. Where it cannot be written or mounted, the engine's file stays.
 */
import { writeFile } from 'node:fs/promises';
import type Dockerode from 'dockerode';
import type { TaskId } from '../../../model/ids.ts';
import { usesNodeKernel } from '../../../model/network/engine-runtimes.ts';
import type { TaskNetworking } from '../../types.ts';
import { type ContainerPlan, declaredAttachments } from './container-options.ts';
import type { DockerEngine } from './engine.ts';
import { targetOf } from './mounts.ts';
import { NodeFiles } from './node-files.ts';

const TARGET = '/etc/hosts';
const DIRECTORY = 'hosts-files';
const SHORT_ID_LENGTH = 12;
const POD_HEADER = '# Kubernetes-managed hosts file.';
const STANDARD_LINES = [
  '127.0.0.1\tlocalhost',
  '::1\tlocalhost ip6-localhost ip6-loopback',
  'fe00::0\tip6-localnet',
  'ff00::0\tip6-mcastprefix',
  'ff02::1\tip6-allnodes',
  'ff02::2\tip6-allrouters',
];

export function isHostsFile(source: string, target: string): boolean {
  return target === TARGET && source.includes(`/${DIRECTORY}/`);
}

/** The file's text. Null if only the engine knows one of the addresses, or if the service mounts its own file. */
export function hostsText(
  { Hostname, Domainname, HostConfig = {} }: Dockerode.ContainerCreateOptions,
  networking: TaskNetworking,
  containerId: string,
): string | null {
  const extra = (HostConfig.ExtraHosts ?? []) as readonly string[];
  const declared = declaredAttachments(networking);
  const isPod = networking.isPod === true;
  const hasOneAddress = declared.length === 1 && networking.attachments.length === 1;
  const isNeeded = networking.isPaired === true || (isPod && hasOneAddress);
  if (!isNeeded || declared.some(({ address }) => address === '')) return null;
  if (extra.some((entry) => entry.endsWith(':host-gateway'))) return null;
  if ([...(HostConfig.Binds ?? []), ...(HostConfig.Mounts ?? [])].map(targetOf).includes(TARGET)) return null;
  const hostname = Hostname || containerId.slice(0, SHORT_ID_LENGTH);
  const names = Domainname ? `${hostname}.${Domainname} ${hostname}` : hostname;
  const own = declared
    .flatMap(({ address, address6 }) => [address, address6 ?? []].flat())
    .filter((address) => !extra.some((entry) => ` ${entry}`.endsWith(` ${hostname}:${address}`)))
    .map((address) => `${names}:${address}`);
  const lines = [...extra, ...own].map((entry) => entry.replace(/^([^:]*):(.*)$/, '$2\t$1'));
  return `${[...(isPod ? [POD_HEADER] : []), ...STANDARD_LINES, ...lines].join('\n')}\n`;
}

type Engine = Pick<DockerEngine, 'host' | 'remapsUsers' | 'usesSelinux' | 'defaultRuntime'>;

/** A plan with the file's mount, and the step that completes the file. */
export interface WithHosts {
  readonly plan: ContainerPlan;
  readonly fill?: (containerId: string) => Promise<void>;
}

export class HostsFiles extends NodeFiles {
  readonly #engine: Engine;

  constructor(engine: Engine, dataDir: string | undefined) {
    super(engine, dataDir, DIRECTORY);
    this.#engine = engine;
  }

  async mount(taskId: TaskId, plan: ContainerPlan, networking: TaskNetworking): Promise<WithHosts> {
    const textFor = (id: string): string | null => hostsText(plan.body, networking, id);
    const draft = textFor('0'.repeat(SHORT_ID_LENGTH));
    const { HostConfig: config = {} } = plan.body;
    if (draft === null || !usesNodeKernel(config.Runtime ?? this.#engine.defaultRuntime)) return { plan };
    const source = await this.write(taskId, draft, 0o644);
    if (source === null) return { plan };
    return {
      plan: this.withMount(plan, source, TARGET, config.ReadonlyRootfs === true),
      // In place and at the same length, which needs no further space.
      fill: (containerId) => writeFile(source, textFor(containerId) ?? draft, { flag: 'r+' }),
    };
  }
}
