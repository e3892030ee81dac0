/** Translates service ports into published ports, and marathon-lb's `HAPROXY_*` labels into routes. */
import { canHaveHttps } from '../../../model/routes/host-tls.ts';
import { ANY_HOST, isAddressHost, normalizeHost, normalizePath } from '../../../model/routes/normalize.ts';
import type { RouteConfig } from '../../../model/routes/route.ts';
import { routerDefaults } from '../../../model/routes/settings.ts';
import type { PortConfig } from '../../../model/spec.ts';
import type { Field } from '../field.ts';
import type { Port } from './ports.ts';
import type { Workload } from './workload.ts';
import { compact } from '../../../base/compact.ts';

/** Takes the label `HAPROXY_n_NAME` of one port. */
type LabelReader = (name: string) => Field | undefined;

/** What marathon-lb sends for `USE_HSTS`: half a year. */
const HSTS_HEADER = { name: 'Strict-Transport-Security', value: 'max-age=15768000' };

export interface Exposure {
  readonly ports: readonly PortConfig[];
  readonly routes: readonly RouteConfig[];
}

function isTrue(label: Field | undefined): boolean {
  return /^(?:true|t|yes|y|1)$/i.test(label?.text() ?? '');
}

/** @param published the id of the app that has each service port so far, by `80/tcp`. */
export function readExposure({ definition, ports }: Workload, published: Map<string, string>): Exposure {
  const labels = new Map(
    definition.field
      .get('labels')
      ?.entries()
      .filter(([key]) => key.startsWith('HAPROXY_')),
  );
  const take = (key: string): Field | undefined => {
    const label = labels.get(key);
    labels.delete(key);
    return label?.text() === '' ? undefined : label;
  };
  const group = take('HAPROXY_GROUP');
  const groups = new Set(group === undefined ? [] : [group]);
  const exposure = { ports: [] as PortConfig[], routes: [] as RouteConfig[] };
  for (const [index, port] of ports.entries()) {
    const label: LabelReader = (name) => take(`HAPROXY_${index}_${name}`);
    const enabled = label('ENABLED');
    const own = label('GROUP') ?? group;
    if (own !== undefined) groups.add(own);
    const isBalanced = own !== undefined && (enabled === undefined || isTrue(enabled));
    label('MODE');
    const routes = isBalanced ? readRoutes(label, port) : [];
    const written = isBalanced ? label('PORT') : undefined;
    const number = written?.integer(0, 65_535) ?? port.servicePort;
    exposure.routes.push(...routes);
    const isRouters =
      routes.length > 0 && [0, routerDefaults.httpPort, routerDefaults.httpsPort].includes(number);
    if (isRouters || (number === 0 ? !isBalanced : ports.some(({ hostPort }) => hostPort === number)))
      continue;
    if (routes.some(({ allow }) => allow !== undefined)) {
      (written ?? port.field).warn(
        `service port ${number} is not published: only a route can limit its clients`,
      );
      continue;
    }
    for (const protocol of port.protocols) {
      const owner = number === 0 ? undefined : published.get(`${number}/${protocol}`);
      if (owner !== undefined)
        (written ?? port.field).warn(`service port ${number} is not published: ${owner} has it`);
      else {
        published.set(`${number}/${protocol}`, definition.id);
        exposure.ports.push({
          protocol,
          targetPort: port.target,
          publishedPort: number,
          publishMode: 'ingress',
        });
      }
    }
  }
  const isServed = exposure.routes.length + exposure.ports.length > 0;
  for (const one of groups)
    if (isServed && one.text() === 'internal')
      one.warn('the app is served to all clients that reach a node; swarmd has one router');
  for (const [key, label] of labels) {
    if (groups.size === 0)
      label.notApplicable('without HAPROXY_GROUP, marathon-lb does not serve the app either');
    else if (/_(?:AUTH|NETWORK_ALLOWED_ACL)$/.test(key) && isServed)
      throw label.error(
        'the app would be open to all; protect its route with basic_auth or allow in a compose file',
      );
    else label.ignore("swarmd's router has no such setting");
  }
  return exposure;
}

function readRoutes(label: LabelReader, { target }: Port): RouteConfig[] {
  const vhost = label('VHOST');
  const hosts = vhost === undefined ? [] : readHosts(vhost);
  if (vhost === undefined || hosts.length === 0) return [];
  const pathLabel = label('PATH');
  // The label is the argument of HAProxy's `path_beg`, which takes flags and several prefixes.
  const prefixes = (pathLabel?.text() ?? '/').split(/\s+/).filter((one) => one !== '' && one !== '-i');
  const paths = prefixes.map((one) => (pathLabel ?? vhost).parsed(normalizePath(one)));
  const redirects = isTrue(label('REDIRECT_TO_HTTPS'));
  const options = {
    targetPort: target,
    stripPrefix: label('HTTP_BACKEND_PROXYPASS_PATH') === undefined ? undefined : true,
    sticky: isTrue(label('STICKY')) ? true : undefined,
    responseHeaders: isTrue(label('USE_HSTS')) ? [HSTS_HEADER] : undefined,
    allow: label('BACKEND_NETWORK_ALLOWED_ACL')?.text().trim().split(/\s+/),
  };
  label('SSL_CERT')?.ignore(
    "the service port has no TLS, and the cluster chooses the virtual host's certificate",
  );
  return hosts.flatMap((host) =>
    paths.map((path) => compact({ ...schemesOf(host, path, redirects), host, path, ...options })),
  );
}

/** marathon-lb serves both schemes. It selects an HTTPS host by its server name, which an address does not have. */
function schemesOf(host: string, path: string, redirects: boolean): Pick<RouteConfig, 'scheme' | 'alsoHttp'> {
  if (isAddressHost(host) || host === ANY_HOST) return { scheme: 'http' };
  if (redirects) return { scheme: 'https' };
  return canHaveHttps(host, path) ? { scheme: 'https', alsoHttp: true } : { scheme: 'http' };
}

/** Marathon deploys an app whatever the label says, and files often have a placeholder in it. */
function readHosts(vhost: Field): string[] {
  const hosts = new Set<string>();
  for (const text of vhost.text().match(/[^\s,]+/g) ?? []) {
    const host = normalizeHost(text);
    if (host.ok) hosts.add(host.value);
    else vhost.warn(`it gets no route: ${host.reason}`);
  }
  return [...hosts];
}
