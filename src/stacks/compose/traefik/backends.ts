/** Finds the compose service and the port that a router leads to. */
import { ok, refuse, type Result } from '../../../base/result.ts';
import { repositoryOf } from '../../../model/image-reference.ts';
import type { WrittenOption } from '../../../model/routes/parse-options.ts';
import { parseTargetPort } from '../../../model/routes/parse.ts';
import { memberText } from '../yaml/reader.ts';
import {
  isFalse,
  isTrue,
  type Labelled,
  note,
  type Remark,
  type Section,
  sectionsNamed,
  sectionsOf,
  valueOf,
  warning,
} from './labels.ts';
import { portsOf } from './service-keys.ts';

export interface Backend {
  /** The key of the compose service. */
  readonly owner: string;
  readonly port: number;
  readonly options: readonly WrittenOption[];
  readonly remarks: readonly Remark[];
}

/** Traefik takes a missing port from the image, which is not at hand here. These images expose only one. */
const IMAGE_PORTS: ReadonlyMap<string, number> = new Map(
  Object.entries({
    'traefik/whoami': 80,
    'containous/whoami': 80,
    'library/nginx': 80,
    'library/httpd': 80,
    'library/adminer': 8080,
    'library/ghost': 2368,
    'grafana/grafana': 3000,
    'prom/prometheus': 9090,
  }).map(([name, port]) => [`docker.io/${name}`, port]),
);

const TRANSLATED =
  /^loadbalancer\.(?:server\.(?:port|scheme)|sticky\b.*|strategy|responseforwarding\..*|proxyprotocol\b.*|terminationdelay)$/;

/** The backend, or why there is none and what to write. */
export function backendOf(
  router: Section,
  protocol: 'http' | 'tcp',
  holder: Labelled,
  all: readonly Labelled[],
): Result<Backend> {
  const kind = `${protocol}.services` as const;
  const reference = valueOf(router, 'service') ?? '';
  if (reference === 'noop@internal') return refuse('it leads to no service');
  const own = sectionsOf(holder, kind);
  if (reference === '' && own.length > 1)
    return refuse(
      `"${holder.owner}" defines several Traefik services; choose one with the router's label service`,
    );
  const named = reference === '' ? own : sectionsNamed(all, kind, reference);
  const section = named.find(({ owner }) => owner === holder.owner) ?? named[0];
  // Traefik names the service that it makes for a container after the container and its project.
  const implied = (one: Labelled): boolean =>
    !/@(?!docker$|swarm$)/.test(reference) &&
    sectionsOf(one, kind).length === 0 &&
    [`${one.owner}-`, `${one.owner}_`, `${one.owner}@`].some((start) => `${reference}@`.startsWith(start));
  const target =
    section !== undefined || reference === ''
      ? (all.find(({ owner }) => owner === section?.owner) ?? holder)
      : [holder, ...all].find(implied);
  if (target === undefined)
    return refuse(
      `its service "${reference}" is not defined in these files; write the route in x-routes of the service that it leads to`,
    );
  const { options, remarks } = section === undefined ? { options: [], remarks: [] } : balancing(section);
  const foreign = section?.fields.keys().find((field) => /^(?!loadbalancer\.)|\.server\.url$/.test(field));
  if (foreign !== undefined)
    return refuse(`its service has the setting ${foreign}, but a route leads to one service of the stack`);
  if (named.length > 1)
    remarks.push(
      warning(
        router,
        `router "${router.name}": several services share its requests, and only "${target.owner}" gets the route`,
      ),
    );
  const written = section && valueOf(section, 'loadbalancer.server.port');
  const label = `traefik.${kind}.${section?.name ?? router.name}.loadbalancer.server.port`;
  const port = written ? parseTargetPort(written) : impliedPort(target, label, remarks);
  return port.ok ? ok({ owner: target.owner, port: port.value, options, remarks }) : port;
}

function impliedPort(target: Labelled, label: string, remarks: Remark[]): Result<number> {
  const listed = [...portsOf(target.node, 'expose'), ...portsOf(target.node)].map((port) => port.target);
  const ofImage = IMAGE_PORTS.get(repositoryOf(memberText(target.node, 'image') ?? ''));
  const [port = ofImage, ...others] = new Set(listed.sort((a, b) => a - b));
  if (port === undefined) return refuse(`the port of "${target.owner}" is not known; add the label ${label}`);
  if (others.length > 0)
    remarks.push(
      warning(
        target,
        `the route uses port ${port}, the lowest of several; choose one with the label ${label}`,
      ),
    );
  else if (listed.length === 0)
    remarks.push(
      note(target, `the route uses port ${port}, which its image exposes; the label ${label} names another`),
    );
  return ok(port);
}

function balancing(section: Section): { options: WrittenOption[]; remarks: Remark[] } {
  const options: WrittenOption[] = [];
  const remarks: Remark[] = [];
  const about = `Traefik service "${section.name}"`;
  const scheme = valueOf(section, 'loadbalancer.server.scheme')?.toLowerCase() ?? 'http';
  if (scheme !== 'http') options.push(['protocol', scheme]);
  const having = (start: string): string[] =>
    [...section.fields]
      .filter(([field]) => field.startsWith(`loadbalancer.${start}`))
      .map(([field]) => field);
  const isOff = (field: string): boolean =>
    /\.(?:sticky|cookie)$/.test(field) && isFalse(valueOf(section, field));
  if (having('sticky').some((field) => !isOff(field))) options.push(['sticky', 'on']);
  if (having('sticky.cookie.').length > 0)
    remarks.push(note(section, `${about}: the router names its cookie itself`));
  const version = valueOf(section, 'loadbalancer.proxyprotocol.version') ?? '2';
  if (having('proxyprotocol').length > 0) options.push(['proxy-protocol', `v${version}`]);
  if (having('healthcheck').length > 0)
    remarks.push(
      warning(section, `${about}: the router does not probe tasks; give the service a healthcheck`),
    );
  for (const [field, { key, value }] of section.fields) {
    const isDefault = field === 'loadbalancer.passhostheader' && isTrue(value);
    if (!TRANSLATED.test(field) && !isDefault && !field.startsWith('loadbalancer.healthcheck'))
      remarks.push(warning(section, `${about}: routes do not support ${key}, so it is left out`));
  }
  return { options, remarks };
}
