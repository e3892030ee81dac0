/** Reads Mesos-DNS names and named VIPs as DC/OS does, from the plain JSON. */
import { isIP } from 'node:net';
import { posix } from 'node:path';
import type { StackSource } from '../../../src/stacks/compose/load-stack.ts';
import { type Destination, type Expected, SOME_PORT } from './expected.ts';

interface Port {
  readonly name?: string;
  readonly protocol?: string | readonly string[];
  readonly port?: number;
  readonly containerPort?: number;
  readonly hostPort?: number;
  readonly labels?: Readonly<Record<string, string>>;
}

/** The fields that matter here, of apps, pods and groups. */
interface Definition {
  readonly id?: string;
  readonly apps?: readonly Definition[];
  readonly pods?: readonly Definition[];
  readonly groups?: readonly Definition[];
  readonly instances?: number;
  readonly scaling?: { readonly instances?: number };
  readonly networks?: readonly { readonly mode?: string }[];
  readonly ipAddress?: object;
  readonly requirePorts?: boolean;
  readonly ports?: readonly number[];
  readonly portDefinitions?: readonly Port[];
  readonly containers?: readonly { readonly endpoints?: readonly Port[] }[];
  readonly container?: {
    readonly portMappings?: readonly Port[];
    readonly docker?: { readonly network?: string; readonly portMappings?: readonly Port[] };
  };
}

type App = Definition & { readonly segments: readonly string[] };

function appsOf(definition: Definition, parent: string): App[] {
  const { id = '', apps, pods, groups } = definition;
  const path = posix.resolve(parent, id);
  if ((apps ?? pods ?? groups) === undefined) return [{ ...definition, segments: path.slice(1).split('/') }];
  return [apps, pods, groups].flatMap((list) => list ?? []).flatMap((one) => appsOf(one, path));
}

const instancesOf = ({ instances, scaling }: App): number => instances ?? scaling?.instances ?? 1;
const labelOf = (segments: readonly string[]): string => segments.join('-').replaceAll('.', '-');

export function expectedOfMarathon(sources: readonly StackSource[]): Expected {
  const apps = sources.flatMap(({ text }) =>
    [JSON.parse(text) as Definition | Definition[]].flat().flatMap((one) => appsOf(one, '/')),
  );
  return {
    workloads: apps.map((app) => ({ key: labelOf(app.segments), replicas: instancesOf(app), namespace: '' })),
    destinations: apps.filter((app) => instancesOf(app) > 0).flatMap(destinationsOf),
  };
}

function modeOf({ networks, container, ipAddress }: App): string {
  const modes: Record<string, string> = { BRIDGE: 'container/bridge', USER: 'container' };
  if (networks?.[0] !== undefined) return networks[0].mode ?? 'container';
  return modes[container?.docker?.network ?? ''] ?? (ipAddress === undefined ? 'host' : 'container');
}

/** The ports, each with the number at which the task listens, or the variable that holds it. */
function portsOf(app: App): (Port & { readonly own: number | string })[] {
  const isOnHost = modeOf(app) === 'host';
  if (app.containers !== undefined)
    return app.containers
      .flatMap(({ endpoints }) => endpoints ?? [])
      .map((one) => ({
        ...one,
        own: (isOnHost ? one.hostPort : one.containerPort) || `ENDPOINT_${one.name?.toUpperCase()}`,
      }));
  if (!isOnHost)
    return (app.container?.portMappings ?? app.container?.docker?.portMappings ?? []).map((one, index) => ({
      ...one,
      own: one.containerPort || one.hostPort || `PORT${index}`,
    }));
  const definitions = app.portDefinitions ?? (app.ports ?? [0]).map((port) => ({ port }));
  return definitions.map((one, index) => ({
    ...one,
    own: (app.requirePorts === true && one.port) || `PORT${index}`,
  }));
}

function destinationsOf(app: App): Destination[] {
  const key = labelOf(app.segments);
  const base = `${labelOf(app.segments.toReversed())}.marathon`;
  const names = [`${base}.mesos`, `${base}.autoip.dcos.thisdcos.directory`];
  const ports = portsOf(app);
  return (ports.length > 0 ? ports : [{ own: SOME_PORT }]).flatMap(({ own, hostPort, protocol, labels }) => {
    const common = { protocol: String(protocol) === 'udp' ? 'udp' : 'tcp', targets: [{ key, port: own }] };
    const vips = Object.entries(labels ?? {}).flatMap(([label, value]) => {
      const [name = '', port] = value.replaceAll('/', '').split(':');
      if (!/^vip/i.test(label) || isIP(name) !== 0) return [];
      return [{ ...common, names: [`${name}.marathon.l4lb.thisdcos.directory`], port: Number(port) }];
    });
    const isMapped = modeOf(app) === 'container/bridge' && (hostPort ?? 0) !== 0 && hostPort !== own;
    return [
      {
        ...common,
        names: [...names, `${base}.containerip.dcos.thisdcos.directory`],
        port: typeof own === 'number' ? own : null,
      },
      ...(isMapped ? [{ ...common, names, port: hostPort ?? 0 }] : []),
      ...vips,
    ];
  });
}
