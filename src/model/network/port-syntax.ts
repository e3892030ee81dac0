/** The short forms of selectors and their ports, which flags, compose files and output share. */
import { ok, refuse, type Result } from '../../base/result.ts';
import type { Labels, PortProtocol } from '../spec.ts';
import type { ExposedPort, SelectorPort } from './selector.ts';

const SELECTOR_PORT = /^(?:([\w-]+)=)?(\d+)(?::([\w-]+))?(?:\/(tcp|udp|sctp))?$/;
const EXPOSED_PORT = /^(?:([\w-]+)=)?(\d+)(?:\/(tcp|udp|sctp))?(,ingress)?$/;

export const PORT_MAX = 65_535;

const isPort = (text: string): boolean => Number(text) >= 1 && Number(text) <= PORT_MAX;

/** `[NAME=]PORT[:TARGET][/PROTOCOL]` */
export function parseSelectorPort(text: string): Result<SelectorPort> {
  const [, name, port = '', target = port, protocol = 'tcp'] = SELECTOR_PORT.exec(text) ?? [];
  const isNumber = /^\d+$/.test(target);
  if (!isPort(port) || (isNumber && !isPort(target)))
    return refuse(
      `"${text}" is not [NAME=]PORT[:TARGET][/udp] with ports of 1 to 65535, such as 80:8080 or 5432:pg`,
    );
  return ok({
    ...(name === undefined ? {} : { name }),
    protocol: protocol as PortProtocol,
    port: Number(port),
    target: isNumber ? Number(target) : target,
  });
}

/** `[NAME=]PORT[/PROTOCOL][,ingress]` */
export function parseExposedPort(text: string): Result<ExposedPort> {
  const [, name, port = '', protocol = 'tcp', ingress] = EXPOSED_PORT.exec(text) ?? [];
  if (!isPort(port))
    return refuse(`"${text}" is not [NAME=]PORT[/udp][,ingress] with a port of 1 to 65535, such as pg=5432`);
  return ok({
    ...(name === undefined ? {} : { name }),
    protocol: protocol as PortProtocol,
    port: Number(port),
    ...(ingress === undefined ? {} : { ingress: true }),
  });
}

/** `KEY=VALUE[,KEY=VALUE...]` */
export function parseSelectorLabels(text: string): Result<Labels> {
  const pairs = text.split(',').map((pair) => /^\s*([^=!\s]+)=(?!=)(.*)$/s.exec(pair));
  if (pairs.includes(null)) return refuse(`"${text}" is not KEY=VALUE[,KEY=VALUE...], such as app=db`);
  return ok(Object.fromEntries(pairs.map((pair) => [pair?.[1] ?? '', pair?.[2] ?? ''])));
}

const prefix = (name: string | undefined): string => (name === undefined ? '' : `${name}=`);
const suffix = (protocol: PortProtocol): string => (protocol === 'tcp' ? '' : `/${protocol}`);

export function selectorPortText({ name, protocol, port, target }: SelectorPort): string {
  return `${prefix(name)}${port}${target === port ? '' : `:${target}`}${suffix(protocol)}`;
}

export function exposedPortText({ name, protocol, port, ingress }: ExposedPort): string {
  return `${prefix(name)}${port}${suffix(protocol)}${ingress === true ? ',ingress' : ''}`;
}

export function selectorLabelsText(labels: Labels): string {
  return Object.entries(labels)
    .map(([key, value]) => `${key}=${value}`)
    .join(',');
}
